"""Tell the chat that a run has begun, and how it has ended unless its own steps have said so.

A run that has failed is told to whoever leads the incident and whoever asked for it, by every way that they have.
"""

from __future__ import annotations

from collections.abc import Callable
from datetime import timedelta
from itertools import takewhile
from typing import Any
from uuid import UUID

from django.db.models import Exists, OuterRef, QuerySet
from django.db.models.functions import Now

from apps.accounts.models import Person
from apps.communications.models import Notice
from apps.communications.notifications.direct_messages import call
from apps.communications.notifications.personal_messages import Ways
from apps.communications.notifications.personal_messages import tell as tell_alone
from apps.communications.notifications.run_messages import ended_text, started_text
from apps.communications.notifications.scoped_channels import connections_of
from apps.deployments.connection_roles import ONLY_TELL
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.states import RollbackState, StepState

FRESH = timedelta(minutes=10)  # what is older is no news any more
RELATED = ("question", "incident__commander", "target", "environment__live", "requester")
LOOKED_AT: dict[str, set[UUID]] = {}  # the fresh runs, by what was told of them; each process looks at each once


def tell() -> int:
    """Tell of every run that has begun or ended lately, each once. Returns how many messages are new."""
    runs = Rollback.objects.all()
    has_begun = Exists(Step.objects.filter(rollback=OuterRef("pk"), started_at__isnull=False))
    ended = runs.filter(state__in=[RollbackState.SUCCEEDED, RollbackState.FAILED], finished_at__gt=Now() - FRESH)
    begun = runs.filter(has_begun, approved_at__gt=Now() - FRESH)
    return _tell_of_new(begun, "started", started_text) + _tell_of_new(ended, "ended", ended_text)


def _tell_of_new(fresh: QuerySet[Rollback], what: str, words: Callable[[Rollback], str]) -> int:
    """Read whole only those runs that this process has not dealt with: a row carries all that has been seen of it."""
    found = set(fresh.values_list("pk", flat=True))
    new = found - LOOKED_AT.get(what, set())
    made = _tell(list(Rollback.objects.filter(pk__in=new).select_related(*RELATED)), what, words) if new else 0
    LOOKED_AT[what] = found
    return made


def _tell(runs: list[Rollback], what: str, words: Callable[[Rollback], str]) -> int:
    reasons = {run: f"{what}:{run.pk}" for run in runs}
    places = {run.incident.environment_id: run.incident for run in runs}
    chats = {place: connections_of("chat", one, one.organisation_id) for place, one in places.items()}
    about = Notice.objects.filter(organisation__in={run.organisation_id for run in runs}, reason__in=reasons.values())
    told = set(about.values_list("reason", "connection"))
    made = 0
    for run, reason in reasons.items():
        people = _concerned(run) if what == "ended" else []
        left = [chat for chat in chats[run.incident.environment_id] if (reason, chat.pk) not in told]
        if not (left or people) or (what == "ended" and _has_said_it(run)):
            continue
        text = words(run)
        why: dict[str, Any] = {"reason": reason, "incident": run.incident}
        made += sum(call(chat, people, text, **why) for chat in left)
        if people:
            ways, page = Ways(people, run.incident, run.organisation_id), run.incident.get_absolute_url()
            made += tell_alone(ways, text, subject=text.splitlines()[0], leads_to=page, **why)
    return made


def _concerned(run: Rollback) -> list[Person]:
    """Return who has to know at once that a run has failed; nobody in every other case."""
    people = [run.incident.commander, run.requester] if run.state == RollbackState.FAILED else []
    return list(dict.fromkeys(one for one in people if one and one.active))


def _has_said_it(run: Rollback) -> bool:
    """Say whether the run itself has told the chat of its end: by a message with nothing but messages after it."""
    if run.state != RollbackState.SUCCEEDED:
        return False
    done = run.steps.filter(state=StepState.SUCCEEDED).order_by("-position").values_list("role", flat=True)
    return "chat" in takewhile(ONLY_TELL.__contains__, done)
