"""A leader takes in all results of one answer before it asks the controller again."""

from types import SimpleNamespace

from barnabas.actors.broker.isr_maintenance import IsrMaintenance
from barnabas.actors.errors import ErrorCode
from barnabas.actors.kernel import Millis
from barnabas.actors.messages.brokers import AlteredPartition, IsrChange, PartitionsAltered
from barnabas.actors.replication.isr_proposals import IsrProposals
from barnabas.actors.replication.replica import Replica
from support.logs import new_log, state
from support.recording import Recording


def test_a_refused_proposal_is_not_sent_again_with_one_that_an_earlier_result_causes():
    """The controller could accept the copy, and the leader would commit without the new member."""
    ctx, asked, replicas = Recording(), [], {}
    proposals = IsrProposals(1, SimpleNamespace(ask=lambda message, ctx: asked.append(message)))
    for index in range(2):
        before = state(index=index)
        replica = replicas[before.partition] = Replica(before.partition, "orders", new_log(), 0, 2, 1 << 20)
        replica.lead(1, before, Millis(0))
        replica.leading.proposal = IsrChange(before.partition, 0, 0, [(1, 7), (2, 7), (3, 7)])
        proposals.propose(replica.leading.proposal)
    accepted, refused = replicas
    following = IsrChange(accepted, 0, 1, [(1, 7), (2, 7), (3, 7)], (0, 0))

    def changed(replica, leading, ctx):
        proposals.propose(following)
        maintenance.propose(ctx)

    maintenance = IsrMaintenance(replicas, proposals, None, SimpleNamespace(broker_epoch=7), None, changed)
    maintenance.propose(ctx)
    results = [
        AlteredPartition(accepted, ErrorCode.NONE, 0, 1, [1, 2, 3], 2),
        AlteredPartition(refused, ErrorCode.INELIGIBLE_REPLICA, 0, 0, [1, 2], 2),
    ]
    maintenance.on_altered(PartitionsAltered(asked[0].id, ErrorCode.NONE, results), ctx)
    assert [request.changes for request in asked[1:]] == [[following]]
