"""Which controller gets the requests of a broker."""

from barnabas.actors.messages.brokers import AlterPartition, ReserveProducerIds
from barnabas.actors.metadata.controller_channel import ControllerChannel
from support.recording import Recording

REQUESTS = (ReserveProducerIds(1, 7, 0), AlterPartition(1, 7, 0, []))


def test_each_kind_of_request_reaches_every_controller_until_the_active_one_is_known() -> None:
    channel, ctx = ControllerChannel({2: "c2", 1: "c1"}), Recording()
    for active in (-1, 9, 2, 2):
        channel.active = active
        for request in REQUESTS:
            channel.ask(request, ctx)
    for request in REQUESTS:
        assert [to for to, sent in ctx.sent if sent == request] == ["c1/controller", *["c2/controller"] * 3]
