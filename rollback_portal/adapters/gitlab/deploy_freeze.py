"""Freezes and unfreezes GitLab deployments with a portal-owned freeze period.

During a freeze GitLab sets CI_DEPLOY_FREEZE in every pipeline, and the rules in .gitlab-ci.yml use it to hold
deployments. Periods have no name, so the portal's is identified by its schedule.

Sources: GitLab's OpenAPI document (freeze_periods), docs.gitlab.com “Prevent unintentional releases by setting a deploy
freeze”.
"""

from __future__ import annotations

from functools import partial

from rollback_portal.adapters.gitlab import outcomes
from rollback_portal.adapters.gitlab.client import paginate, send_write
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    Observation,
    ObservedState,
    Outcome,
    ProviderError,
)
from rollback_portal.sdk.outcomes import dig
from rollback_portal.sdk.shared.action_handler import ActionHandler, read_prerequisite
from rollback_portal.sdk.shared.partial_changes import mark_partial

# Covers the whole year in UTC, so it is active on any date until it is deleted.
PORTAL_FREEZE_PERIOD = {"freeze_start": "0 0 1 1 *", "freeze_end": "59 23 31 12 *", "cron_timezone": "UTC"}


def list_periods(access: ConnectionConfig) -> list[object]:
    """Return all freeze periods of the project. Raises ProviderError."""
    periods = list(paginate(access, "/freeze_periods", {}, "The freeze periods", in_full=True))
    if any(not isinstance(dig(period, "freeze_start"), str) for period in periods):
        raise ProviderError("Unexpected response from GitLab: expected a list of freeze periods.")
    return periods


def list_portal_periods(access: ConnectionConfig) -> list[object]:
    """Return the freeze periods that the portal created. Raises ProviderError."""
    return [
        period
        for period in list_periods(access)
        if all(dig(period, name) == value for name, value in PORTAL_FREEZE_PERIOD.items())
    ]


def _observe_frozen(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
    return _observe_freeze(access, want_frozen=True)


def _observe_unfrozen(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
    return _observe_freeze(access, want_frozen=False)


def _observe_freeze(access: ConnectionConfig, *, want_frozen: bool) -> Observation:
    is_frozen = bool(list_portal_periods(access))
    state_label = "frozen" if is_frozen else "not frozen"
    message = f"Project deployments are {state_label} by the portal."
    observed_state = ObservedState.DESIRED if is_frozen == want_frozen else ObservedState.OTHER
    return Observation(observed_state, message, identity={"freeze": "frozen" if is_frozen else "free"})


def _freeze_deployments(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    if read_prerequisite(partial(list_portal_periods, access)):
        return outcomes.build_already_applied("Project deployments are already frozen by the portal.")
    response = send_write(access, attempt, "POST", "/freeze_periods", PORTAL_FREEZE_PERIOD)
    if not response.ok:
        return outcomes.build_failure(access, response, "freeze the project's deployments")
    if dig(response.json(), "freeze_start") != PORTAL_FREEZE_PERIOD["freeze_start"]:
        return outcomes.build_unconfirmed(response, "a freeze period")
    message = "Created a deployment freeze in GitLab. Pipelines that check CI_DEPLOY_FREEZE will not deploy."
    return outcomes.build_success(response, message, evidence={"freeze_period": dig(response.json(), "id")})


def _unfreeze_deployments(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Delete the portal's freeze period, including duplicates created by concurrent freezes."""
    periods = read_prerequisite(partial(list_portal_periods, access))
    if not periods:
        return outcomes.build_already_applied("Project deployments are not frozen by the portal.")
    for deleted_count, period in enumerate(periods):
        response = send_write(access, attempt, "DELETE", f"/freeze_periods/{dig(period, 'id')}")
        if response.status in (204, 404):  # deleted, or already gone
            continue
        if response.ok:  # any other 2xx is not how GitLab confirms a deletion
            return outcomes.build_unconfirmed(response, "confirmation that the freeze was lifted")
        failure = outcomes.build_failure(access, response, "lift the deployment freeze")
        if deleted_count > 0:
            return mark_partial(failure, "Only some of the freeze periods were deleted.")
        return failure
    return outcomes.build_success(response, "Lifted the deployment freeze in GitLab.")


FREEZE_HANDLER = ActionHandler(_observe_frozen, _freeze_deployments)
UNFREEZE_HANDLER = ActionHandler(_observe_unfrozen, _unfreeze_deployments)
