"""The options of `up` and `run` that describe a cluster without a cluster file."""

import argparse
from pathlib import Path
from typing import TYPE_CHECKING

from ...cluster.config.shipped import CONFIGS
from .arguments import Parser, WrongUsage, positive

if TYPE_CHECKING:
    from ...cluster.config.settings import ClusterConfig


def add_cluster_options(parser: Parser) -> None:
    parser.add_argument("--brokers", type=positive, metavar="N", help="the number of brokers (default: 3)")
    parser.add_argument(
        "--kafka",
        type=positive,
        metavar="PORT",
        help="the port for Kafka clients; node N gets PORT + N - 1 (default: free ports)",
    )
    parser.add_argument(
        "--topic",
        action="append",
        default=[],
        metavar="NAME:PARTITIONS",
        help="create this topic if it does not exist; may be repeated",
    )
    parser.add_argument(
        "--like",
        choices=("kafka", "barnabas"),
        help="with `kafka`, take the defaults and bounds of Apache Kafka, so that tests fail as they would there",
    )
    parser.add_argument("--registry", action="store_true", help="add a schema registry, as one more node")
    parser.add_argument(
        "--registry-port", type=positive, metavar="PORT", help="the same, at this port (default: a free port)"
    )
    parser.add_argument(
        "--metrics",
        type=positive,
        metavar="PORT",
        help="serve metrics for Prometheus and health checks; node N gets PORT + N - 1",
    )
    parser.add_argument(
        "--secure",
        action=argparse.BooleanOptionalAction,
        help="encrypt all connections, demand logins, and deny what no ACL allows; --no-secure opens a secure cluster",
    )
    parser.add_argument("--chaos", action="store_true", help="allow all faults, and connect the nodes through a proxy")


def named_config(arguments: argparse.Namespace) -> "ClusterConfig":
    """Return the cluster that CONFIG or --brokers describes, or the default one. A file comes before a shipped name."""
    from ...cluster.config.loading import MAX_BROKERS, default_config_path, load, local

    name: str | None = arguments.config
    if arguments.brokers is not None:
        if name is not None:
            raise WrongUsage("a cluster file lists its brokers: give either the file or --brokers")
        if arguments.brokers > MAX_BROKERS:
            raise WrongUsage(f"--brokers is {arguments.brokers}, expected at most {MAX_BROKERS}")
        return local(arguments.brokers)
    if name is None:
        return load(default_config_path(), arguments.like)
    return load(default_config_path(name) if is_shipped(name) else name, arguments.like, secure=arguments.secure)


def is_shipped(name: str | None) -> bool:
    """Whether CONFIG is the name of a cluster file that comes with Barnabas, and not a path."""
    if name is None:
        return False
    path = Path(name)
    return name == path.stem and (not path.exists() or (path.is_dir() and (CONFIGS / f"{name}.toml").is_file()))


def with_options(config: "ClusterConfig", arguments: argparse.Namespace) -> "ClusterConfig":
    """Apply --kafka, --topic, --like, --registry, --metrics, --secure and --chaos."""
    from ...cluster.config.broker_configs import with_like
    from ...cluster.config.overrides import (
        for_chaos,
        with_kafka_ports,
        with_metrics,
        with_registry,
        with_secure,
        with_topics,
    )

    if arguments.secure is not None:
        config = with_secure(config, secure=arguments.secure)
    if arguments.like is not None:
        config = with_like(config, arguments.like)
    if arguments.topic:
        config = with_topics(config, arguments.topic)
    if arguments.kafka is not None:
        config = with_kafka_ports(config, arguments.kafka)
    if arguments.registry or arguments.registry_port is not None:
        config = with_registry(config, arguments.registry_port)
    if arguments.metrics is not None:
        config = with_metrics(config, arguments.metrics)
    return for_chaos(config) if arguments.chaos else config
