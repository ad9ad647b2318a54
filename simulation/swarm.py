"""The random settings of a seed: the size of the cluster, the properties of its network and disks, and the probability
of each fault.

`swarm_draw` chooses them. `describe` is printed before the run starts.
"""

from __future__ import annotations

import msgspec

from .network import NetworkRates

Settings = dict[str, int | float | str | bool]  # of one workload


class Shape(msgspec.Struct, frozen=True):
    """The size of the cluster, and the load of its clients."""

    controllers: int = 3
    brokers: int = 3
    combined: bool = True  # each controller also is a broker
    topics: int = 1
    partitions: int = 2
    replication: int = 3
    min_insync: int = 2
    durability: str = "fsync"
    segment_bytes: int = 65536
    producers: int = 3
    unsafe_producers: int = 1  # with acks 0 or 1: their records may be lost
    consumers: int = 2
    produce_every_ms: int = 40
    batch_records: int = 3
    value_bytes: int = 40
    # for this time, half of the partitions get no writes, then others; 0: all partitions always get writes
    rests_ms: int = 0
    quorum_fetch_timeout_ms: int = 1_500  # with a shorter one, the same faults lead to more elections
    first_id: int = 1  # of the brokers, and of the controllers
    level: int = 1  # of the new cluster
    snapshot_records: int = 60  # between two snapshots of the metadata; few, so that most runs load snapshots
    compression: int = 0  # the codec of the producers, by its number in a batch
    delivery_timeout_ms: int = 30_000  # of native producers; with a short one they give records up, and go on
    unsafe_acks: int = 1  # of every other unsafe producer; with -1 it is not idempotent, so it may repeat records
    fetch_bytes: int = 1 << 20  # the limit of an answer to a native consumer
    racks: int = 0  # the brokers take them in turn
    compiled: bool = True  # False: brokers do without the C extension, which must not change the run


class Times(msgspec.Struct, frozen=True):
    """The durations of flushes and turns, the delay until a disconnect is detected, and the errors of clocks."""

    flush_min_us: int = 100
    flush_mean_us: int = 500
    slow_flush: float = 0.0  # probability of a flush that takes up to `slow_flush_us`
    slow_flush_us: int = 2_000_000
    gone_us: int = 25_000  # the mean delay until a node notices that a peer has died
    gone_lost: float = 0.0  # probability that it gets no such notice
    held_for_next_life: float = 0.0  # probability that a message for a dead process reaches its successor
    skew_ms: int = 0  # the largest initial difference between wall clocks
    drift_ppm: int = 0  # the largest difference between the speeds of monotonic clocks
    turn_us: int = 0  # the duration of a server's turn; 0: a turn has only the inputs that wait at its start


class Swarm(msgspec.Struct, frozen=True):
    """All settings that a seed chooses before the run."""

    seed: int
    shape: Shape
    network: NetworkRates
    times: Times
    weights: dict[str, float]  # move -> how often it is chosen; other moves are not used
    fault_every_us: int  # mean time between faults
    down_us: int  # mean time until a process is restarted
    cut_us: int  # mean duration of a network partition
    pause_us: int  # longest pause
    workloads: dict[str, Settings] = {}  # additional workloads with their settings
    beyond: bool = False  # the run has more faults than the cluster must survive
    in_turn: bool = False  # a move begins only after the previous one has ended
    profile: str = ""  # of a run with aimed faults (`profiles`)

    def describe(self) -> str:
        """Describe the settings in a few lines."""
        shape, network, times = self.shape, self.network, self.times
        total = sum(self.weights.values())
        faults = ", ".join(f"{name} {100 * weight / total:.0f}%" for name, weight in sorted(self.weights.items()))
        kind = (
            "stream"
            if network.stream
            else (
                f"datagrams: lost {network.loss:.1%}, doubled {network.duplicate:.1%}, "
                f"old copies {network.old_duplicate:.2%} up to {network.old_us / 1e6:.0f} s"
            )
        )
        return "\n".join(
            (
                f"seed {self.seed}{', beyond what must be survived' if self.beyond else ''}"
                f"{f', aimed at {self.profile}' if self.profile else ''}",
                f"  cluster   {shape.controllers} controllers, {shape.brokers} brokers"
                f"{' (the same nodes)' if shape.combined else ''}; {shape.topics} topics x {shape.partitions}"
                f" partitions, replication {shape.replication}, min.insync {shape.min_insync},"
                f" durability {shape.durability}, segments of {shape.segment_bytes} B, level {shape.level}",
                f"  clients   {shape.producers} producers (+{shape.unsafe_producers} unsafe),"
                f" {shape.consumers} consumers, {shape.batch_records} records every {shape.produce_every_ms} ms,"
                f" codec {shape.compression}, delivery within {shape.delivery_timeout_ms} ms",
                f"  network   {kind}; delay {network.min_us}-{network.mean_us} µs, far links {network.far_links:.0%};"
                f" broadcasts lost {network.broadcast_loss:.0%}, clog {network.clog:.2%},"
                f" cuts hold {network.holds:.0%}",
                f"            new connections deaf {network.connect_loss:.0%} up to {network.connect_us / 1000:.0f} ms,"
                f" broken ones leave something {network.left_over:.0%},"
                f" high-water mark {network.high_water or 'none'}",
                f"  disks     flush {times.flush_min_us}-{times.flush_mean_us} µs, slow {times.slow_flush:.1%}"
                f" up to {times.slow_flush_us / 1e6:.1f} s; hints of death after {times.gone_us / 1000:.0f} ms,"
                f" lost {times.gone_lost:.0%}; held for the next life {times.held_for_next_life:.0%}",
                f"  clocks    apart by up to {times.skew_ms} ms, {times.drift_ppm} ppm; turns of {times.turn_us} µs",
                f"  faults    one every {self.fault_every_us / 1e6:.1f} s: {faults}",
                f"            down {self.down_us / 1e6:.1f} s, cut {self.cut_us / 1e6:.1f} s, paused up to"
                f" {self.pause_us / 1e6:.1f} s",
                *(f"  workload  {name}: {_words(settings)}" for name, settings in sorted(self.workloads.items())),
            )
        )


def _words(settings: Settings) -> str:
    return ", ".join(f"{name} {value}" for name, value in settings.items())
