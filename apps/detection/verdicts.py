"""Was the alarm right? Somebody says so afterwards, with one press, and figures can be made of it."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from typing import Any

from django.db import transaction
from django.db.models import Count, Q
from django.utils import timezone

from apps.detection import events
from apps.detection.models import Alarm
from apps.incidents.models import Incident
from apps.incidents.permissions import may_lead
from apps.timeline.audit_log import record
from apps.timeline.exceptions import Missing

WORDS = {True: "right, something was wrong", False: "a false alarm, nothing was wrong"}


@dataclass(frozen=True)
class Verdicts:
    """How many alarms of a time were right and how many false, and how many nobody has judged."""

    right: int
    false: int
    unjudged: int

    @property
    def false_percent(self) -> float | None:
        """Which share of the judged ones was false, 0 to 100; None where nobody judged any."""
        judged = self.right + self.false
        return 100.0 * self.false / judged if judged else None


@transaction.atomic
def judge(incident: Incident, *, by: Any, right: bool) -> Alarm:
    """Say whether the alarm about an incident was right. The last word counts; repeating it changes nothing."""
    may_lead(by, incident).or_refuse()
    alarm = Alarm.objects.select_for_update().filter(incident=incident).first()
    if alarm is None:
        raise Missing("No signal raised an alarm about this incident.")
    if alarm.right is not right:
        alarm.right, alarm.judged_by_id, alarm.judged_at = right, by.pk, timezone.now()
        alarm.save(update_fields=["right", "judged_by", "judged_at"])
        record(events.JUDGED, alarm, by=by, incident=incident, verdict=WORDS[right])
    return alarm


def verdicts(organisation_id: Any, since: datetime, until: datetime) -> Verdicts:
    """Return what became of the alarms that were raised in a time. One query."""
    rows = Alarm.objects.filter(organisation_id=organisation_id, raised_at__gte=since, raised_at__lt=until)
    found = rows.aggregate(
        judged_right=Count("pk", filter=Q(right=True)),
        judged_false=Count("pk", filter=Q(right=False)),
        unjudged=Count("pk", filter=Q(right=None)),
    )
    return Verdicts(found["judged_right"], found["judged_false"], found["unjudged"])
