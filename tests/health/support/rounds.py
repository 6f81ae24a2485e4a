"""Stores rounds of synthetic checks and host reports through the writers of their conditions."""

from apps.demo.history.probes import replay_rounds
from apps.deployments.models import Environment
from apps.health.conditions import record_processes
from apps.health.models import ProbeRound
from apps.releases.tracking.conditions import record_data_stores


def save_rounds(rounds):
    """Store one environment's unsaved rounds, oldest first, and return them in the order given."""
    rounds = list(rounds)
    if rounds:
        environment = Environment.objects.get(pk=rounds[0].environment_id)
        for row in rounds:
            row.environment = environment
        replay_rounds(sorted(rounds, key=lambda row: row.at))
    return rounds


def save_round(environment, **fields):
    return save_rounds([ProbeRound(organisation_id=environment.organisation_id, environment=environment, **fields)])[0]


def save_host_report(environment, report):
    """Store a report, which is in the format of `Environment.host_report`."""
    environment.host_report = report
    environment.save(update_fields=["host_report"])
    record_processes(environment)
    record_data_stores(environment)
