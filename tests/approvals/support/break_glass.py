"""Sets the emergency rule, and lets the waiting period after a removal pass."""

from datetime import timedelta

from django.db import connection
from django.db.models import F

from apps.approvals.break_glass import bypass
from apps.approvals.break_glass.rule import BreakGlassRule
from apps.approvals.break_glass.settings import set_rule
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from tests.db_triggers import constraints_disabled


def enable_break_glass(organisation, *, by=SYSTEM, covers_fix=True, covers_data_loss=True):
    """Set the rule, by default as the server's operator, who needs no approval."""
    return set_rule(organisation, BreakGlassRule(True, covers_fix, covers_data_loss), by=by)


def use_break_glass(approval_request, by, **overrides):
    """Grant the request, accepting its losses and risks. Return the use."""
    fields = {
        "content_hash": approval_request.decision_hash,
        "reason": "No one answers",
        "accepts": [*approval_request.losses, *approval_request.risks],
        "confirm": approval_request.confirmation_text,
    }
    return bypass.start_without_approval(approval_request, by=by, **{**fields, **overrides})


def end_waiting_period():
    """Backdate the changes to users and roles by eight days. The audit log then no longer verifies."""
    with constraints_disabled():
        Event.objects.filter(subject_kind__in=["person", "role"]).update(
            occurred_at=F("occurred_at") - timedelta(days=8)
        )
    with connection.cursor() as cursor:  # inside a test's transaction, the triggers would otherwise stay disabled
        cursor.execute("RESET session_replication_role")
