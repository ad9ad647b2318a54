"""Aimed runs: faults follow the sites of their profile, and a schedule repeats them without aiming."""

import re

import pytest

from barnabas.cli.main import parser
from barnabas.simulation.profiles import IN_TURN, PROFILES, profile_of
from barnabas.simulation.run import Options, replay, simulate
from barnabas.simulation.schedule import Schedule


def test_ten_seeds_in_a_row_have_each_profile_and_five_full_runs():
    assert sorted(map(profile_of, range(4711, 4721))) == sorted([*IN_TURN, *[""] * 5])


@pytest.mark.long
@pytest.mark.parametrize("profile", PROFILES)
def test_a_fault_follows_each_site_that_is_aimed_at(profile):
    assert parser().parse_args(["simulate", "--profile", profile]).profile == profile
    assert any(re.search(PROFILES[profile].sites, site) for seed in (1, 2, 3) for site in aimed_sites(seed, profile))


def aimed_sites(seed, profile):
    report = simulate(seed, 4, Options(profile=profile, weights={}, settle=False))
    assert report.violations == []
    notes = [line.split(maxsplit=2) for line in report.log]
    aims = [(float(time), *what.split(": ", 1)) for time, kind, what in notes if kind == "aim"]
    for aimed, host, _ in aims:
        soon = [what for time, kind, what in notes if kind != "aim" and 0 < float(time) - aimed <= 0.011]
        assert aimed > 3.98 or any(what.removeprefix("isolate ").startswith(host) for what in soon)
    return [site for _, _, site in aims]


def test_the_schedule_of_an_aimed_run_plays_the_same_run():
    report = simulate(2, 4, Options(profile="replication", settle=False))
    again = replay(Schedule.load(report.schedule.dump()), Options(settle=False))
    assert again.trace == report.trace
    assert again.log == [line for line in report.log if line.split()[1] != "aim"] != report.log
