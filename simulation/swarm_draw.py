"""Chooses the random settings of a seed.

A run with a little of every fault finds few bugs: for example, frequent crashes hide bugs that need a long pause. So
the seed also chooses the *rates* of the faults, and in each run about half of them are zero. This is called swarm
testing; TigerBeetle's simulator VOPR does it too. Each setting has its own random numbers.
"""

from __future__ import annotations

from collections.abc import Sequence
from random import Random

import msgspec

from ..actors.levels import HIGHEST_LEVEL
from ..storage.records.compression import COMPRESSIONS, NO_COMPRESSION
from .moves import MOVES
from .network import NetworkRates, Streams
from .profiles import PROFILES
from .swarm import Shape, Swarm, Times

BEYOND = 0.1
"""The share of seeds with more faults than the cluster must survive."""

NEW_CLUSTER, THREE_BROKERS = 0.8, 0.6
"""The shares of seeds that get the highest cluster level, and three brokers whatever else they draw, as users do."""

SURE = (
    ("crash", "crash_many", "stop_long"),
    ("power_loss", "power_loss_many", "power_loss_all"),
    ("cut", "cut_one_way", "isolate", "island"),
    ("partition_fault_burst", "cascading_leader_crashes"),
)
"""Each run includes at least one fault of each of these groups."""

SPOILING = ("bit_rot", "lost_write", "lying_disk", "older_disk", "wiped_disk")
"""Runs with more faults than the cluster must survive also include one of these."""

INTENSE_ONLY = ("corrupt_last_replica",)
"""Fault sequences that only intense runs use (`moves.intense`)."""

CORRUPTING = frozenset(("corrupt_first_to_restart", "corrupt_last_replica"))
"""Fault sequences that corrupt a log. They need a cluster that survives a damaged disk, and controllers that keep
running when all brokers are down.
"""

NEED_THREE_REPLICAS = frozenset(
    ("failover_with_split_followers", "lagging_follower_failover", "idle_elections", "flapping_leaders")
)
"""Fault sequences that need three replicas."""

OFTEN = {
    "idle_elections": 2,
    "lagging_follower_failover": 4,
    "flapping_leaders": 3,
    "follower_then_leader_crash": 2,
    "stale_metadata": 2,
    "leader_cut_with_clients": 2,
}
"""Fault sequences that rarely trigger a bug. Intense runs choose them more often, by these factors."""

SEQUENCES = (
    "leader_rejoins",
    "leader_cut_with_clients",
    "failover_with_split_followers",
    "follower_then_leader_crash",
    "idle_elections",
    "flapping_leaders",
    "last_replica_power_loss",
    "mass_session_expiry",
    "controller_cut_from_quorum",
    "corrupt_first_to_restart",
    "flapping_disk_full",
    "stale_metadata",
    "lagging_follower_failover",
    "leader_cut_from_followers",
    "crash_in_truncation",
    "delayed_leader_messages",
    "long_follower_outage",
    *INTENSE_ONLY,
)
"""All fault sequences. An intense run uses one or a few of them."""

RELEASED_NAMES = {
    "corrupt_first_to_restart": "rotten_first",
    "stale_metadata": "uninformed",
    "lagging_follower_failover": "uneven",
    "leader_cut_from_followers": "in_company",
    "crash_in_truncation": "second_thoughts",
    "delayed_leader_messages": "old_news",
    "long_follower_outage": "long_absence",
    "leader_rejoins": "comeback",
    "leader_cut_with_clients": "exile",
    "failover_with_split_followers": "orphans",
    "follower_then_leader_crash": "left_behind",
    "idle_elections": "quiet_terms",
    "flapping_leaders": "seesaw",
    "last_replica_power_loss": "last_standing",
    "mass_session_expiry": "blackout",
    "controller_cut_from_quorum": "alone_in_charge",
    "flapping_disk_full": "no_room",
    "partition_fault_burst": "siege",
    "cascading_leader_crashes": "besieged_leaders",
    "broker_cut_from_controllers": "ungoverned",
}
"""The names that these moves had in release 0.2.0. They stay the keys in `--json`, and the names from which their
random numbers follow, so that seeds keep their faults.
"""


def _maybe(random: Random, high: float) -> float:
    """Return zero in half of the cases, and otherwise a random value."""
    value = random.uniform(0, high)
    return value if random.random() < 0.5 else 0.0


def draw(
    seed: int,
    streams: Streams,
    shape: Shape | None = None,
    *,
    clusters: bool = True,
    beyond: bool = False,
    intense: bool = False,
) -> Swarm:
    """Return the random settings of a seed. A given shape replaces the random one.

    Without `clusters`, there are always three nodes that are both brokers and controllers; everything else is random.
    Without `beyond`, no seed has more faults than the cluster must survive.

    `intense` means few partitions on few brokers, constant writes, and frequent fault sequences. Short runs then find
    more bugs, but not those that need large clusters or rare faults.
    """
    further = beyond and streams.random("swarm/beyond").random() < BEYOND
    spans = _spans(streams.random("swarm/spans"))
    weights = _intense_weights(streams) if intense else _weights(streams, (*SURE, SPOILING) if further else SURE)
    if shape is None:
        of = streams.random("swarm/shape")
        shape = _fit(_small(of), weights) if intense else _shape(of, streams.random("swarm/usual"), clusters=clusters)
    return Swarm(
        seed=seed,
        shape=shape,
        network=(_near if intense else _network)(streams.random("swarm/network")),
        times=_times(streams.random("swarm/times")),
        weights=weights,
        beyond=further,
        in_turn=intense and len(weights) == 1,
        fault_every_us=2 * spans["fault_every_us"] if intense else spans["fault_every_us"],
        down_us=spans["down_us"],
        cut_us=spans["cut_us"],
        pause_us=spans["pause_us"],
    )


def draw_aimed(seed: int, streams: Streams, profile: str) -> Swarm:
    """Return the random settings of a run with aimed faults. Three brokers have little load, rare things are frequent,
    and the other faults are rare.
    """
    swarm, random = draw(seed, streams, clusters=False), streams.random("swarm/aimed")
    shape = msgspec.structs.replace(
        swarm.shape,
        combined=random.random() < 0.7,
        topics=random.choice((1, 2)) if profile == "groups" else 1,
        partitions=random.choice((1, 2)),
        segment_bytes=random.choice((1024, 4096)),
        producers=1,
        unsafe_producers=random.choice((0, 0, 1)),
        fetch_bytes=random.choice((1 << 20, 2_000, 500)),
        consumers=1,
        produce_every_ms=PROFILES[profile].produce_every_ms,
        batch_records=6,  # the last phases wait for a number of records
        value_bytes=random.choice((16, 200)),
        rests_ms=random.choice((0, 0, 300, 2_000)),
        level=HIGHEST_LEVEL,
        snapshot_records=random.choice((3, 6, 12)),
    )
    network = _near(streams.random("swarm/network"))
    if PROFILES[profile].brief:  # fast machines, so that much happens in little time
        shape = msgspec.structs.replace(shape, quorum_fetch_timeout_ms=300)
        network = msgspec.structs.replace(network, min_us=100, mean_us=1_000, loss=network.loss / 20, clog=0.0)
        swarm = msgspec.structs.replace(swarm, times=Times(gone_lost=swarm.times.gone_lost))
    return msgspec.structs.replace(
        swarm,
        shape=shape,
        network=network,
        fault_every_us=5 * swarm.fault_every_us,
        down_us=swarm.down_us // 4,
        profile=profile,
    )


def _shape(random: Random, usual: Random, *, clusters: bool) -> Shape:
    combined, controllers, brokers = _cluster(random) if clusters else (True, 3, 3)
    if usual.random() < THREE_BROKERS and brokers != 3:
        controllers, brokers = 3 if combined else controllers, 3
    replication = min(brokers, random.choice((3, 3, 3, 3, 2, 5) if clusters else (3, 3, 3, 2)))
    return Shape(
        controllers=controllers,
        brokers=brokers,
        combined=combined,
        topics=random.choice((1, 1, 2)),
        partitions=random.choice((1, 2, 3, 4)),
        replication=replication,
        min_insync=min(replication, 3 if replication == 5 else random.choice((2, 2, 2, 1))),
        durability="fsync" if random.random() < 0.75 else "os",
        segment_bytes=random.choice((4096, 16384, 65536, 1 << 20)),
        producers=random.randint(1, 4),
        unsafe_producers=random.choice((0, 0, 1, 2)),
        consumers=random.randint(1, 3),
        produce_every_ms=random.choice((20, 40, 80, 150)),
        batch_records=random.randint(1, 6),
        value_bytes=random.choice((16, 40, 200, 900)),
        quorum_fetch_timeout_ms=random.choice((300, 1_500)),
        level=HIGHEST_LEVEL if usual.random() < NEW_CLUSTER else 1,
        compression=usual.choice(list(COMPRESSIONS.values())) if usual.random() < 0.5 else NO_COMPRESSION,
        delivery_timeout_ms=usual.choice((30_000, 30_000, 3_000, 700)),
        unsafe_acks=usual.choice((1, -1)),
        fetch_bytes=usual.choice((1 << 20, 1 << 20, 20_000)),
        first_id=usual.choice((1, 1, 1, 0)),
        racks=usual.choice((0, 0, 2, 3)),
        compiled=usual.random() < 0.8,
    )


def _small(random: Random) -> Shape:
    """Choose a small cluster for an intense run."""
    combined = random.random() < 0.35
    brokers = 3 if combined else random.choice((3, 3, 3, 2, 4))
    replication = min(brokers, random.choice((3, 3, 3, 3, 3, 2)))
    return Shape(
        controllers=3,
        brokers=brokers,
        combined=combined,
        topics=1,
        partitions=random.choice((1, 2, 2)),
        replication=replication,
        min_insync=min(replication, random.choice((2, 2, 2, 1))),
        durability="fsync" if random.random() < 0.6 else "os",
        segment_bytes=random.choice((4096, 16384, 65536)),
        producers=random.randint(1, 2),
        unsafe_producers=random.choice((0, 1, 1, 2)),
        consumers=1,
        produce_every_ms=random.choice((10, 20, 40)),
        batch_records=random.randint(1, 4),
        value_bytes=random.choice((16, 40, 200)),
        rests_ms=random.choice((0, 0, 700, 6000)),
        quorum_fetch_timeout_ms=300,
    )


def _fit(shape: Shape, weights: dict[str, float]) -> Shape:
    """Adapt the cluster of an intense run, so that its fault sequences are possible."""
    corrupting = not CORRUPTING.isdisjoint(weights)
    if corrupting or not NEED_THREE_REPLICAS.isdisjoint(weights):
        shape = msgspec.structs.replace(shape, brokers=max(3, shape.brokers), replication=3)
    return msgspec.structs.replace(shape, combined=False, min_insync=2, durability="fsync") if corrupting else shape


def _cluster(random: Random) -> tuple[bool, int, int]:
    """Choose whether controllers are also brokers, and the numbers of both."""
    if random.random() < 0.5:
        number = random.choice((1, 3, 3, 5))
        return True, number, number
    return False, random.choice((1, 3, 3, 5)), random.choice((1, 2, 3, 3, 4, 5, 6, 7))


def _network(random: Random) -> NetworkRates:
    stream = random.random() < 0.6
    min_us = int(random.uniform(50, random.choice((300, 300, 5_000))))
    return NetworkRates(
        stream=stream,
        min_us=min_us,
        mean_us=min_us + int(random.uniform(100, random.choice((1_000, 1_000, 10_000, 60_000)))),
        far_links=_maybe(random, 0.4),
        far_scale=random.randint(2, 20),
        loss=0.0 if stream else _maybe(random, 0.2),
        duplicate=0.0 if stream else _maybe(random, 0.2),
        old_duplicate=0.0 if stream else _maybe(random, 0.02),
        old_us=int(random.uniform(1e6, 60e6)),
        broadcast_loss=_maybe(random, 0.5),
        clog=_maybe(random, 0.002),
        clog_us=int(random.uniform(50_000, 3_000_000)),
        holds=_maybe(random, 1.0),
        connect_loss=_maybe(random, 1.0),
        connect_us=int(random.uniform(1_000, 300_000)),
        left_over=_maybe(random, 1.0),
        high_water=random.choice((0, 0, 256, int(random.uniform(10, 100)))),
    )


def _near(random: Random) -> NetworkRates:
    """Choose the network of an intense run. It is fast, so that more happens in a run. Datagrams are often delivered a
    second time when their content is already outdated.
    """
    rates = _network(random)
    rates = msgspec.structs.replace(
        rates, mean_us=rates.min_us + min(rates.mean_us, 5_000), far_scale=min(rates.far_scale, 5)
    )
    again = random.choice((0.0, random.uniform(0.01, 0.1), random.uniform(0.1, 0.6)))
    late_us = int(random.uniform(0.2e6, random.choice((1e6, 6e6))))
    return rates if rates.stream else msgspec.structs.replace(rates, old_duplicate=again, old_us=late_us)


def _times(random: Random) -> Times:
    min_us = int(random.uniform(50, 500))
    return Times(
        flush_min_us=min_us,
        flush_mean_us=min_us + int(random.uniform(100, random.choice((1_000, 5_000, 20_000)))),
        slow_flush=_maybe(random, 0.01),
        slow_flush_us=int(random.uniform(100_000, 4_000_000)),
        gone_us=int(random.uniform(5_000, 100_000)),
        gone_lost=random.choice((0.0, 0.0, random.uniform(0, 0.5), 1.0)),
        held_for_next_life=_maybe(random, 1.0),
        skew_ms=int(_maybe(random, 600_000)),
        drift_ppm=int(_maybe(random, 10_000)),
        turn_us=int(_maybe(random, 5_000)),
    )


def _weights(streams: Streams, sure: Sequence[Sequence[str]]) -> dict[str, float]:
    """Choose the weight of each move. Each move has its own random numbers, so a new move does not change the weights
    of the others.
    """
    weights = {}
    for name in MOVES:
        if name in INTENSE_ONLY:
            continue
        random = streams.random(f"swarm/move/{RELEASED_NAMES.get(name, name)}")
        if random.random() < 0.5:
            weights[name] = random.uniform(0.2, 1.0)
    for group in sure:
        if not any(name in weights for name in group):
            stream = RELEASED_NAMES.get(group[0], group[0])
            weights[streams.random(f"swarm/sure/{stream}").choice(group)] = 1.0
    return weights


def _intense_weights(streams: Streams) -> dict[str, float]:
    """Choose the moves of an intense run: only one fault sequence, or a few sequences together with some other moves.

    A sequence takes seconds. It is rarely completed if other faults begin in the meantime.
    """
    random = streams.random("swarm/plots")
    if random.random() < 0.7:
        return {random.choices(SEQUENCES, [OFTEN.get(name, 1) for name in SEQUENCES])[0]: 1.0}
    sequences = random.sample(SEQUENCES, random.choice((2, 3, 4)))
    others = {name: weight / 4 for name, weight in _weights(streams, SURE).items() if name not in SEQUENCES}
    share = sum(others.values())
    return {**others, **{name: 4 * share / len(sequences) for name in sequences}}


def _spans(random: Random) -> dict[str, int]:
    return {
        "fault_every_us": int(random.uniform(0.5e6, 2e6)),
        "down_us": int(random.uniform(0.1e6, 6e6)),
        "cut_us": int(random.uniform(0.5e6, 8e6)),
        "pause_us": int(random.uniform(0.2e6, 9e6)),
    }
