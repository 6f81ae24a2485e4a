"""Checks every engine invariant against the evidence recorded during a campaign."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from tests.faults.checks.audit_log import v10_audit_log_is_intact
from tests.faults.checks.content import v3_matches_approved_plan
from tests.faults.checks.disclosure import v12_no_secret_leaks, v14_notifications_sent_once
from tests.faults.checks.effects import (
    v1_at_most_once,
    v5_steps_in_order,
    v6_one_run_at_a_time,
    v13_no_effects_after_cancellation,
)
from tests.faults.checks.groups import (
    v19_group_approved_as_a_whole,
    v20_stages_in_order,
    v21_environments_reserved,
    v22_group_never_stuck,
)
from tests.faults.checks.liveness_and_durability import (
    list_needless_escalations,
    v8_never_stuck,
    v9_acknowledged_writes_persist,
)
from tests.faults.checks.messages import v28_claimed_messages_arrive, v29_events_consumed_once
from tests.faults.checks.requests import (
    v2_intent_before_request,
    v4_no_requests_during_freeze,
    v15_no_untracked_requests,
)
from tests.faults.checks.step_approvals import v17_step_approved_before_request
from tests.faults.checks.toggles import v18_no_toggle_left_on
from tests.faults.checks.truth import v7_reported_outcome_is_accurate
from tests.faults.checks.versions import v16_only_current_code
from tests.faults.checks.viewers import v11_viewers_receive_every_event
from tests.faults.evidence import Evidence, Violation

__all__ = ["CHECKS", "Violation", "find_violations", "list_needless_escalations"]

CHECKS: tuple[Callable[[Evidence], Iterable[Violation]], ...] = (
    v1_at_most_once,
    v2_intent_before_request,
    v3_matches_approved_plan,
    v4_no_requests_during_freeze,
    v5_steps_in_order,
    v6_one_run_at_a_time,
    v7_reported_outcome_is_accurate,
    v8_never_stuck,
    v9_acknowledged_writes_persist,
    v10_audit_log_is_intact,
    v11_viewers_receive_every_event,
    v12_no_secret_leaks,
    v13_no_effects_after_cancellation,
    v14_notifications_sent_once,
    v15_no_untracked_requests,
    v16_only_current_code,
    v17_step_approved_before_request,
    v18_no_toggle_left_on,
    v19_group_approved_as_a_whole,
    v20_stages_in_order,
    v21_environments_reserved,
    v22_group_never_stuck,
    v28_claimed_messages_arrive,
    v29_events_consumed_once,
)


def find_violations(evidence: Evidence) -> list[Violation]:
    """Return all invariant violations in the evidence, in check order."""
    return [violation for check in CHECKS for violation in check(evidence)]
