"""A broker forgets producers after `producer.id.expiration.ms`, which can be altered while the broker runs."""

from __future__ import annotations

from barnabas.actors.broker.producer_expiration import ProducerExpiration
from barnabas.actors.kernel import Millis
from barnabas.actors.metadata.broker_configs import ALL_BROKERS, PRODUCER_EXPIRATION
from barnabas.actors.metadata.controller_channel import ControllerChannel
from barnabas.actors.metadata.follower import MetadataFollower
from barnabas.actors.metadata.image import MetadataImage
from support.logs import P0, batch
from support.serving import Serving


def test_producers_are_forgotten_after_the_time_that_is_configured_now() -> None:
    serving, image = Serving(), MetadataImage()
    log, ctx = serving.replica.log, serving.ctx
    expiration = ProducerExpiration(
        1, {P0: serving.replica}, MetadataFollower("cluster", ControllerChannel({1: "c1"}), image)
    )

    def known_after(ms: int) -> bool:
        ctx._now = Millis(ctx.now + ms)
        expiration.tick(ctx)
        return bool(log.producers.states)

    expiration.tick(ctx)
    log.append(batch("a", pid=7, epoch=0, sequence=0), 0, ctx.wall)
    assert known_after(0)
    assert known_after(86_399_999)
    assert not known_after(1)
    log.append(batch("b", pid=7, epoch=0, sequence=1), 0, ctx.wall)
    image.broker_configs = {ALL_BROKERS: {PRODUCER_EXPIRATION: "1000"}}
    assert known_after(0)
    assert known_after(999)
    assert not known_after(1)


def test_a_value_that_is_set_while_brokers_run_counts_before_the_cluster_file() -> None:
    image = MetadataImage()
    assert image.broker_config(PRODUCER_EXPIRATION, 1) == "86400000"
    image.static_configs = {PRODUCER_EXPIRATION: "5000"}
    assert image.broker_config(PRODUCER_EXPIRATION, 1) == "5000"
    image.broker_configs = {ALL_BROKERS: {PRODUCER_EXPIRATION: "1000"}}
    assert image.broker_config(PRODUCER_EXPIRATION, 1) == "1000"
