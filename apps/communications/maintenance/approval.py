"""Planned work waits for others where they must agree to words to the outside, and is announced as they read it."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Any
from uuid import UUID

from django.utils import timezone

from apps.accounts.models import Organisation, Person
from apps.approvals.models import Question
from apps.approvals.requests import lifecycle as questions
from apps.approvals.requests.lifecycle import Fact
from apps.approvals.rules.evaluation import Ruling, rule_for
from apps.communications.maintenance.publishing import Announcement, publish, reword
from apps.communications.models import Component, Maintenance, WaitingMaintenance
from apps.communications.time_words import clock
from apps.communications.updates.approval import KIND as TO_THE_OUTSIDE
from apps.deployments.models import ReleaseWindow
from apps.timeline.exceptions import Forbidden, Refused

KIND = "maintenance.announcement"


def ruling_about(parts: Sequence[Component]) -> Ruling | None:
    """Return who must agree before work on these parts is announced, or None where nobody must."""
    ruling = rule_for(parts[0].organisation_id, kind=TO_THE_OUTSIDE, environments=[part.environment for part in parts])
    return None if ruling.nobody else ruling


def ask(
    organisation: Organisation, given: Mapping[str, Any], parts: Sequence[Component], *, by: Any, ruling: Ruling,
    maintenance: Maintenance | None = None, window: ReleaseWindow | None = None,
) -> Question:  # fmt: skip
    """Keep the wording and ask the people of the rule; the same pressed twice is asked once. Raises Forbidden."""
    if not isinstance(by, Person):
        raise Forbidden("Others must approve this, so a person must request that. Use a personal token.")
    content = {
        **{name: _plain(value) for name, value in given.items()},
        "maintenance": _plain(maintenance.pk if maintenance else None),
        "window": _plain(window.pk if window else None),
    }
    waiting = Question.objects.filter(organisation=organisation, kind=KIND, state="open", requester=by)
    if same := waiting.filter(content_hash=questions.digest(content)).first():
        return same
    question = questions.ask(
        organisation=organisation, kind=KIND, title=f"Announce maintenance: {given['title']}"[:300],
        subject=maintenance or organisation, requester=by, content=content, environment=parts[0].environment,
        rule_reason=ruling.because[:300], **ruling.asked(),
    )  # fmt: skip
    WaitingMaintenance.objects.create(
        organisation=organisation, question=question, maintenance=maintenance, author=by, given=content
    )
    return question


def grant(question: Question, by: Any) -> None:
    """Announce exactly what was agreed on, in its author's name. Raises Refused when it no longer fits."""
    kept = WaitingMaintenance.objects.select_related("author", "organisation").get(question=question)
    given = Announcement(
        title=kept.given["title"], text=kept.given["text"], starts_at=datetime.fromisoformat(kept.given["starts_at"]),
        ends_at=datetime.fromisoformat(kept.given["ends_at"]), parts=tuple(UUID(one) for one in kept.given["parts"]),
    )  # fmt: skip
    there = Component.objects.filter(organisation=kept.organisation, pk__in=given.parts).count()
    if given.ends_at <= timezone.now() or there != len(given.parts):
        raise Refused("Its time is over, or a part left the status page. Nothing was announced. Announce it anew.")
    if kept.maintenance_id is None:
        window = ReleaseWindow.objects.filter(pk=kept.given["window"]).first() if kept.given["window"] else None
        publish(kept.organisation, given, by=kept.author, window=window)
        return
    maintenance = Maintenance.objects.select_for_update(of=("self",)).select_related("organisation")
    held = maintenance.get(pk=kept.maintenance_id)
    if held.cancelled_at:
        raise Refused("The maintenance was cancelled meanwhile. Nothing was changed.")
    reword(held, given, by=kept.author)


def facts(question: Question) -> list[Fact]:
    """Return the words and times as the public would read them."""
    kept = WaitingMaintenance.objects.select_related("organisation").get(question=question)
    since, until = (
        clock(kept.organisation, datetime.fromisoformat(kept.given[name])) for name in ("starts_at", "ends_at")
    )
    names = Component.objects.filter(pk__in=kept.given["parts"]).values_list("name", flat=True)
    return [
        Fact("Title", kept.given["title"]),
        Fact("The exact words", kept.given["text"] or "none besides the title"),
        Fact("When", f"{since} to {until}"),
        Fact("Affected", ", ".join(names)),
        Fact("If you approve", "It is published at once on the public status page, and subscribers are mailed."),
    ]


def _plain(value: Any) -> Any:
    if isinstance(value, datetime):
        return value.isoformat()
    if isinstance(value, tuple):
        return [str(one) for one in value]
    return str(value) if isinstance(value, UUID) else value
