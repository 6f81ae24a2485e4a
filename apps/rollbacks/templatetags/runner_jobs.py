"""Links a runner's jobs to their runs, which the providers app cannot import."""

import re
from collections.abc import Sequence

from django import template

from apps.providers.runners import JobSummary
from apps.rollbacks.models import Attempt

register = template.Library()
UUID_PATTERN = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")


@register.filter
def with_attempts(summaries: Sequence[JobSummary]) -> list[tuple[JobSummary, Attempt | None]]:
    """Pair each job with the attempt that queued it. One query."""
    # Jobs queued outside a rollback, such as for a notification, may have an attempt ID that is not a UUID.
    attempt_ids = [summary.job.attempt_id for summary in summaries if UUID_PATTERN.fullmatch(summary.job.attempt_id)]
    attempts = {
        str(attempt.pk): attempt for attempt in Attempt.objects.filter(pk__in=attempt_ids).select_related("rollback")
    }
    return [(summary, attempts.get(summary.job.attempt_id)) for summary in summaries]
