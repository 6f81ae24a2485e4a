"""Chooses the release that a rollback restores by default."""

from __future__ import annotations

from apps.core.exceptions import InvalidInputError
from apps.deployments.models import Deployment
from apps.incidents.models import Incident
from apps.rollbacks.planning.recent_changes import SuggestedAction, suggest_for_changes
from apps.rollbacks.planning.schema_obstacles import describe_shared_obstacle


def may_be_default(incident: Incident, target: Deployment) -> bool:
    """Return False if the evidence says that the target would not help. A user can still select it."""
    return _matches_cause(incident, target) and not describe_shared_obstacle(incident.environment, target)


def _matches_cause(incident: Incident, target: Deployment) -> bool:
    """Return False if the target would change the code, although the configuration is the likely cause."""
    live = incident.environment.live
    if live is None or target == live or target.has_same_release(live):
        return True
    # A restored build runs with the configuration of the deployment that it replaced.
    has_later_configuration = live.configuration and live.went_live_at != live.served_at
    if not live.is_configuration_change and not has_later_configuration:
        return True
    return suggest_for_changes(incident).action != SuggestedAction.RESTORE_CONFIGURATION


def require_matching_default(incident: Incident, target: Deployment) -> None:
    """Raise `InvalidInputError` unless `may_be_default`."""
    if reason := describe_shared_obstacle(incident.environment, target):
        message = f"{reason} Deploy a fix, or repair the cause and select a target explicitly."
        raise InvalidInputError(message, field="target", code="no_known_good_target")
    if not _matches_cause(incident, target):
        raise InvalidInputError(
            "The configuration is the likely cause, and no earlier one is known to be good and available. "
            "Correct the configuration, or select a target.",
            field="target",
            code="no_known_good_target",
        )
