"""Scenarios: faults in a fixed order, each for one situation that random faults seldom reach."""
