"""Anchors the audit log: regularly, and immediately when a run ends. Only this app knows those event kinds."""

from apps.core.periodic_tasks import periodic_task
from apps.rollbacks import events
from apps.timeline.anchors import TICK_SECONDS, write_due_anchors

URGENT_KINDS = [kind.name for kind in (*events.TERMINAL_EVENTS, *events.GROUP_TERMINAL_EVENTS)]


@periodic_task("anchor the audit log", interval_seconds=TICK_SECONDS)
def anchor_audit_logs() -> int:
    return write_due_anchors(URGENT_KINDS)
