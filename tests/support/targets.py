"""Shortcuts for tests of the default rollback target."""

from apps.incidents.causes import get_present_failure
from apps.releases.targets import list_targets
from apps.rollbacks.planning import TargetPolicy, choose_target


def get_default_target(environment, before=None, *, query_host=True, allow_unverified=True):
    """Return the default for an issue that began at `before`, or raise the refusal."""
    policy = TargetPolicy.UNREVIEWED if allow_unverified else TargetPolicy.AUTOMATIC
    candidates = list_targets(environment, before, query_host=query_host, allow_unverified=allow_unverified)
    return choose_target(environment, policy=policy, candidates=candidates).require_deployment()


def find_form_target(incident):
    return choose_target(incident.environment, get_present_failure(incident)).target


def may_be_default(incident, deployment):
    """Return whether an earlier rollback or the cause leaves the deployment as a possible default."""
    targets = [row for row in list_targets(incident.environment, query_host=False) if row.deployment == deployment]
    choice = choose_target(incident.environment, get_present_failure(incident), candidates=targets)
    choice.__dict__["candidate"] = targets[0]  # whether or not it is eligible
    return choice.refusal is None
