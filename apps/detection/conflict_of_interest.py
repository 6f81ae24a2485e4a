"""Who brought about what a signal proposes: they agree to it only beside somebody who did not (`Question.involved`)."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import timedelta
from uuid import UUID

from django.db.models import Q

from apps.accounts.models import Token
from apps.approvals.models import Vote
from apps.deployments import events as of_places
from apps.deployments.models import Environment
from apps.detection.measurement import reports_counted
from apps.detection.models import Watch
from apps.detection.trigger import GAP, Seen
from apps.playbooks.definition.guidance import Trigger
from apps.playbooks.models import Revision
from apps.providers import events as of_connections
from apps.timeline.clock import database_now
from apps.timeline.models import Event

LATELY = timedelta(days=1)  # whoever has changed what is measured since then may have caused what it shows
CHANGES = (of_places.ENVIRONMENT_CREATED, of_places.ENVIRONMENT_CHANGED)
CONNECTED = (of_connections.CREATED, of_connections.CREDENTIALS_REPLACED)


def causes_of(watch: Watch, trigger: Trigger, seen: Seen) -> dict[str, str]:
    """Return who caused that a trigger is met: person id → by what, as in “You reported it”."""
    begun = (seen.since or seen.at) - GAP  # it was looked at a moment before it was written down
    reported = reports_counted(watch.environment, trigger, begun).values_list("taken_by", flat=True)
    found = _first({"reported it": reported, "changed what is measured": _changers(watch.environment, trigger)})
    return {**who_set_up(watch), **found}


def who_set_up(watch: Watch) -> dict[str, str]:
    """Return who alone decided what is watched, and what is done then."""
    revision = watch.playbook.published
    return _first(
        {
            "published its playbook alone": _alone(revision) if revision else [],
            "turned on its automatic proposal": [watch.person_id],
        }
    )


def maker_of(token: Token) -> UUID | None:
    """Return who answers for what a program sends: its person, or whoever made the token of a service."""
    made = Event.objects.filter(organisation_id=token.organisation_id, subject_kind="token", subject_id=str(token.pk))
    return token.person_id or made.filter(kind="token.created").values_list("actor_id", flat=True).first()


def _first(found: dict[str, Iterable[UUID | None]]) -> dict[str, str]:
    causes: dict[str, str] = {}
    for deed, people in found.items():
        for person in people:
            if person:
                causes.setdefault(str(person), deed)
    return causes


def _changers(environment: Environment, trigger: Trigger) -> Iterable[UUID | None]:
    """Return who has changed the place or the connection that a trigger measures; users' reports come from neither."""
    if trigger.signal in {"critical_reports", "user_reports"}:
        return []
    about = Q(subject_kind="environment", subject_id=str(environment.pk), kind__in=[one.name for one in CHANGES])
    if source := environment.connections.filter(role=trigger.use.partition(".")[0]).first():
        kinds = [one.name for one in CONNECTED]
        about |= Q(subject_kind="connection", subject_id=str(source.connection_id), kind__in=kinds)
    lately = Event.objects.filter(about, organisation_id=environment.organisation_id)
    return lately.filter(recorded_at__gt=database_now() - LATELY).values_list("actor", flat=True)


def _alone(revision: Revision) -> Iterable[UUID | None]:
    """Return who published a revision to which nobody else has agreed."""
    agreed = Vote.objects.filter(
        organisation_id=revision.organisation_id, question__subject_kind="revision", decision="approve",
        question__subject_id=str(revision.pk), question__state="granted",
    )  # fmt: skip
    return [] if agreed.exists() else [revision.published_by_id]
