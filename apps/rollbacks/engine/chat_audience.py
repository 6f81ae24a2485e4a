"""Keeps a playbook's chat steps, whose text is internal, out of the channels that stakeholders or customers read."""

from __future__ import annotations

from apps.notifications.audiences import REMEDY
from apps.playbooks.definition import OnFailure
from apps.rollbacks.engine.decisions import AskOperator, Decision, Fail, Send
from apps.rollbacks.lease.leased_run import LeasedRun
from apps.rollbacks.planning.chat_steps import explain_withheld_step


def guard_decision(leased_run: LeasedRun, decision: Decision) -> Decision:
    """Return the decision, or one that stops a step which would post in an external channel.

    Steps need their own check because they call the provider directly, without the outbox.
    """
    if not isinstance(decision, Send):
        return decision
    planned_step = leased_run.planned_steps[decision.position]
    reason = explain_withheld_step(planned_step.spec)
    if not reason:
        return decision
    # A failure must not hide an earlier request whose outcome is unknown, or stop a run at a required message.
    has_sent = any(attempt.position == decision.position for attempt in leased_run.attempts)
    if planned_step.spec["on_failure"] == OnFailure.CONTINUE and not has_sent:
        return Fail(decision.position, f"Not sent: {reason} {REMEDY}")
    return AskOperator(
        decision.position, f"Not sent: {reason} Skip the step, or delete the notification rule and retry."
    )
