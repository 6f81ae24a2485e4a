"""Intentional incompatibilities with released versions, each with its reason."""

import re
from collections.abc import Iterable

from tests.conventions.sources import ROOT

REPLACEMENT_ROW_RE = re.compile(r"^\| [^|`]+ \| `([^`]+)` \|", re.MULTILINE)

ACCEPTED_CHANGES: dict[str, str] = {  # the change as a test reports it: the reason
    "/deployments/<>/rollbacks/ detection:create_failure_rollback was removed": "no page posted to it",
    "/incidents/<>/updates/ status_pages:create_update was removed": "no page posted to it",
    **dict.fromkeys(
        (
            "bin/portal doctor no longer accepts --skip-checks",
            "bin/portal faults no longer accepts --keep",
            "bin/portal person apart was removed",
            "bin/portal prepare no longer accepts --alone",
            "bin/portal prepare no longer accepts --skip-checks",
            "bin/portal reseal was removed",
            "bin/portal restore no longer accepts --aside",
            "bin/portal unfreeze no longer accepts --second",
            "bin/verify-record was removed",
        ),
        "it was deprecated",
    ),
    **dict.fromkeys(
        (
            "celery_tasks: apps.communications.tasks.deliver_due was removed",
            "celery_tasks: apps.rollbacks.tasks.advance_due was removed",
            "celery_tasks: apps.rollbacks.tasks.close_overdue was removed",
        ),
        "only Celery beat sent it, and workers do the same work",
    ),
    **dict.fromkeys(
        (
            "subject_kinds: auditlogcursor (readiness_auditlogcursor) was removed",
            "subject_kinds: heard (communications_heard) was removed",
            "tables: communications_heard was removed",
            "tables: readiness_auditlogcursor was removed",
        ),
        "a migration moves its rows, and no event refers to them",
    ),
    "event_handlers: request missing pages was removed": "a migration does its outstanding work",
    "event_handlers: announce failed verifications was removed": "the response loop finds them from stored state",
    "event_handlers: announce stuck rollouts was removed": "the response loop finds them from stored state",
    "event_handlers: withdraw the advice to undo was removed": "the offer to undo ends with its condition",
    "event_handlers: apply update deadlines was removed": "chat steps no longer set the update deadline",
}


def list_replaced_names() -> list[str]:
    """Return the removed names for which the upgrade notes give a replacement."""
    return REPLACEMENT_ROW_RE.findall((ROOT / "CHANGELOG.md").read_text())


def list_unaccepted(changes: Iterable[str]) -> list[str]:
    """Return the breaking changes that have no documented reason."""
    return [change for change in changes if not ACCEPTED_CHANGES.get(change)]
