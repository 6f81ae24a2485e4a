"""Helpers shared by `groups/test_group_stages.py` and related tests."""

from apps.approvals.requests.ballot import Ballot
from apps.rollbacks import lifecycle, proposals


def approve_single_run(fleet, environment):
    target = environment.deployments.get(version="v1.0.0")
    rollback = proposals.propose(
        *proposals.prepare(
            fleet.incident, by=fleet.rae, revision=fleet.revision, target=target, inputs={}, environment=environment
        )
    )
    for person in (fleet.ava, fleet.cleo):
        lifecycle.vote_on_run(rollback, Ballot("approve", rollback.plan_hash), by=person)
    return rollback
