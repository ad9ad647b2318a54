"""`topic alter|configs`: change the partitions and configs of a topic."""

import argparse

from .common.arguments import WrongUsage, admin_of
from .common.configs import given, show


def run_alter(arguments: argparse.Namespace) -> int:
    configs, taken_back = given(arguments.config), list(arguments.delete_config)
    if arguments.partitions is None and not configs and not taken_back:
        raise WrongUsage("give --partitions, --config or --delete-config: there is nothing to alter")
    topic: str = arguments.topic
    with admin_of(arguments) as admin:
        if configs or taken_back:
            admin.alter_configs(topic, configs, taken_back, timeout=arguments.timeout)
            print(f"altered the configs of topic {topic}")
        if arguments.partitions is not None:
            admin.add_partitions(topic, arguments.partitions, timeout=arguments.timeout)
            print(f"topic {topic} has {arguments.partitions} partitions")
    return 0


def run_configs(arguments: argparse.Namespace) -> int:
    with admin_of(arguments) as admin:
        entries = admin.describe_configs(arguments.topic, timeout=arguments.timeout)
    show(entries, arguments)
    return 0
