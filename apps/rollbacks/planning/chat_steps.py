"""Finds the chat steps, whose text is internal, that would post in a channel that stakeholders or customers read."""

from __future__ import annotations

from collections.abc import Sequence

from apps.notifications.audiences import REMEDY, explain_withholding
from apps.notifications.scoped_channels import CHAT_ROLE
from apps.playbooks.definition import OnFailure
from apps.providers.models import Connection
from apps.rollbacks.models import Finding
from apps.rollbacks.planning.plan_types import StepSpec
from apps.rollbacks.states import StepKind
from rollback_portal.sdk.aliases import match_keys

FINDING_CODE = "external_chat"


def explain_withheld_step(spec: StepSpec) -> str:
    """Return why the step's message may not be posted, or "" if it may or the step is not a chat message."""
    if spec["kind"] != StepKind.ACTION or spec.get("role") != CHAT_ROLE:
        return ""
    chat = Connection.objects.get(pk=spec["connection"]["id"])
    parameters = match_keys(spec.get("preview") or spec["parameters"], {"channel"})  # the preview has no placeholders
    return explain_withholding(chat, str(parameters.get("channel") or ""))


def list_withheld_step_findings(steps: Sequence[StepSpec]) -> list[Finding]:
    """Return a warning for each required chat step at which the run would stop."""
    return [
        {
            "level": "warning",
            "code": FINDING_CODE,
            "text": f"The run will stop for a decision at step {spec['position']}. {reason} {REMEDY}",
        }
        for spec in steps
        if spec["on_failure"] != OnFailure.CONTINUE and (reason := explain_withheld_step(spec))
    ]
