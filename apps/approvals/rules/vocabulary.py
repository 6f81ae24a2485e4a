"""The constants that rules are written in: request kinds, severities, environment kinds and impacts."""

from __future__ import annotations

from collections.abc import Iterable
from enum import StrEnum

START_KIND = "rollback.start"
REDEPLOY_KIND = "deployment.redeploy"
REQUEST_KINDS: dict[str, str] = {
    START_KIND: "Start a rollback",
    "rollback.step": "Start a rollback step",
    "rollback.skip": "Skip a step",
    "rollback.adopt": "Mark a step as done",
    "rollback.retry": "Retry a step",
    "rollback.resume": "Resume after a long pause",
    "hotfix.gate": "Continue a hotfix",
    "playbook.publish": "Publish a playbook",
    "message.external": "Send a message to customers",
    "freeze.lift": "Lift a freeze",
    REDEPLOY_KIND: "Redeploy after a rollback",
    "control.change": "Weaken an approval control",
}
# The requests about a run. A pre-approval is evaluated as the start that it covers.
RUN_KINDS = frozenset(
    {START_KIND, "rollback.step", "rollback.skip", "rollback.adopt", "rollback.retry", "rollback.resume", "hotfix.gate"}
)

SEVERITIES = ("P0", "P1", "P2", "P3")


class GateApproval(StrEnum):
    """The approval that a run needs because of the deploy gate. Plans and requests store these values."""

    NONE = "none"
    SECOND_USER = "second_user"
    REDEPLOYMENT = "redeployment"  # a second user, and the approvers of the rules for `REDEPLOY_KIND`


def normalise_severity(text: str) -> str:
    """Return P0 to P3, ignoring case, spaces and hyphens, or "" for anything else."""
    code = "".join(text.split()).replace("-", "").upper()
    return code if code in SEVERITIES else ""


DECISIONS = ("approve", "reject")
ENVIRONMENT_KINDS = ("production", "staging", "preview", "development")  # the first is the most protected

RESTORE = "restore"
DESTRUCTIVE = "destructive"
DATA_LOSS = "data_loss"
EXTERNALLY_VISIBLE = "externally_visible"
MANY_USERS = "many_users"
PRIVACY = "privacy"

IMPACTS: dict[str, str] = {
    RESTORE: "a database is restored or modified",
    DESTRUCTIVE: "a step is destructive",
    DATA_LOSS: "data is permanently lost",
    EXTERNALLY_VISIBLE: "the incident is visible to customers",
    MANY_USERS: "more than half of users are affected",
    PRIVACY: "personal data or compliance is at risk",
}

# Impacts of the action itself, which make a rule procedure-specific. The others describe the incident.
PROCEDURE_IMPACTS = frozenset({RESTORE, DESTRUCTIVE, DATA_LOSS})
INCIDENT_IMPACTS = frozenset(IMPACTS) - PROCEDURE_IMPACTS
# Rules on these impacts add approvers and never replace any.
ADDITIVE_IMPACTS = frozenset({PRIVACY})

MANY_USERS_PERCENT = 50


def get_incident_impacts(
    *, externally_visible: bool | None, affected_users_percent: float | None, privacy_at_risk: bool = False
) -> frozenset[str]:
    """Return the impacts that follow from an incident's declared properties."""
    affects_many_users = affected_users_percent is not None and affected_users_percent > MANY_USERS_PERCENT
    flags = {EXTERNALLY_VISIBLE: externally_visible, MANY_USERS: affects_many_users, PRIVACY: privacy_at_risk}
    return frozenset(impact for impact, applies in flags.items() if applies)


def is_additive(impacts: Iterable[str]) -> bool:
    """Return whether a rule with these impacts adds its approvers to those already required."""
    impact_set = frozenset(impacts)
    return bool(impact_set) and impact_set <= ADDITIVE_IMPACTS
