"""Who did which part of each change: proposed, agreed, published the playbook, last changed the rule that decided."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import timedelta
from typing import Any

from django.db.models import QuerySet

from apps.approvals.events import RULE_CHANGED, RULE_RETIRED
from apps.approvals.models import Vote
from apps.metrics.selection import Chosen
from apps.rollbacks.models import Rollback
from apps.timeline.entries import moment
from apps.timeline.models import Event

SHIPPED = "The product"
COLUMNS = (
    *("change", "started_at", "environment", "proposed_by", "approved_by", "playbook", "published_by", "rule"),
    *("rule_changed_by", "rule_changed_at", "plan_hash", "state", "remarks"),
)
SHOWN = (
    *("organisation", "number", "state", "approved_at", "incident", "plan", "plan_hash"),
    *("requester__name", "service__slug", "environment__name"),
    *("revision__number", "revision__published_by__name", "revision__playbook__slug"),
    *("question__rule", "question__asked_at", "question__break_glass", "question__beforehand"),
)
LOOSENING = {RULE_CHANGED.name: "changed", RULE_RETIRED.name: "retired"}
SHORTLY = timedelta(days=1)


@dataclass(frozen=True)
class Change:
    """One rollback with the people behind it.

    `rule_change` is the last event of its rule before it was proposed; `shortly_before` are changes of any rule on the
    day before, for a rule that was taken away decided nothing.
    """

    rollback: Rollback
    votes: tuple[Vote, ...]
    rule_change: Event | None
    shortly_before: tuple[Event, ...]

    @property
    def rule(self) -> str:
        """The name of the rule that decided who must agree."""
        return str(self.rollback.question.rule.get("name", ""))

    @property
    def published_by(self) -> str:
        """Who published the revision of the playbook that ran."""
        person = self.rollback.revision.published_by
        return person.name if person else SHIPPED

    @property
    def rule_changed_by(self) -> str:
        """Who last changed the rule that decided; empty where the playbook itself says who must agree."""
        if self.rule_change is None:
            return ""
        return self.rule_change.actor_name if self.rule_change.actor_id else SHIPPED

    @property
    def remarks(self) -> list[str]:
        """Where one person did what two should, in sentences."""
        asked, published = self.rollback.requester_id, self.rollback.revision.published_by_id
        agreed = {vote.person_id: vote.person.name for vote in self.votes}
        ruled = self.rule_change.actor_id if self.rule_change else None
        said = []
        if self.rollback.question.break_glass_id is not None:
            said.append(f"{self.rollback.requester.name} acted alone under break-glass")
        elif not self.votes:
            said.append("Nobody had to approve")
        if published is not None and published == asked:
            said.append(f"{self.rollback.requester.name} proposed it and had published the playbook")
        if published in agreed:
            said.append(f"{agreed[published]} approved and had published the playbook")
        if ruled is not None and ruled == asked:
            said.append(f"{self.rollback.requester.name} proposed it and had last changed the rule")
        if ruled in agreed:
            said.append(f"{agreed[ruled]} approved and had last changed the rule")
        for event in self.shortly_before:
            said.append(f"{event.actor_name} {LOOSENING[event.kind]} the rule “{event.details['name']}” the day before")
        return said


def changes_in(chosen: Chosen) -> QuerySet[Rollback]:
    """Return the rollbacks that were started in a period, newest first."""
    first, end = chosen.bounds
    rows = Rollback.objects.filter(organisation=chosen.organisation, approved_at__gte=first, approved_at__lt=end)
    related = {name.rpartition("__")[0] for name in SHOWN} - {""}
    return rows.select_related(*sorted(related)).only(*SHOWN).order_by("-approved_at", "-pk")


def told(organisation: Any, rollbacks: Iterable[Rollback]) -> list[Change]:
    """Return the people behind each rollback. One query for the rules and one for the votes, however many there are."""
    answered = {one: one.question.beforehand_id or one.question_id for one in rollbacks}
    rules, votes = _history_of_rules(organisation), _approvals(answered.values())
    return [_change(one, tuple(votes[question]), rules) for one, question in answered.items()]


def lines(changes: Iterable[Change]) -> Iterator[dict[str, str]]:
    """Yield the rows of the file."""
    for change in changes:
        said = as_json(change)
        yield {
            **{name: str(said[name] or "") for name in COLUMNS},
            "approved_by": "; ".join(f"{vote['name']} ({vote['role']})" for vote in said["approved_by"]),
            "remarks": "; ".join(said["remarks"]),
        }


def as_json(change: Change) -> dict[str, Any]:
    """Return one change for programs."""
    one = change.rollback
    return {
        "id": str(one.pk),
        "change": one.reference,
        "incident": str(one.incident_id),
        "started_at": moment(one.approved_at),
        "environment": f"{one.service.slug} {one.environment.name}",
        "state": one.state,
        "proposed_by": one.requester.name,
        "approved_by": [
            {"name": vote.person.name, "role": vote.role, "at": moment(vote.cast_at)} for vote in change.votes
        ],
        "playbook": f"{one.revision.playbook.slug} revision {one.revision.number}",
        "published_by": change.published_by,
        "rule": change.rule,
        "rule_changed_by": change.rule_changed_by,
        "rule_changed_at": moment(change.rule_change.occurred_at) if change.rule_change else None,
        "plan_hash": one.plan_hash,
        "remarks": change.remarks,
    }


def _approvals(questions: Iterable[Any]) -> Mapping[Any, Sequence[Vote]]:
    """Return who said yes to each question, in their order."""
    rows = Vote.objects.filter(question__in=list(questions), decision="approve").select_related("person")
    found: dict[Any, list[Vote]] = defaultdict(list)
    for vote in rows.only("question", "role", "cast_at", "person__name").order_by("cast_at"):
        found[vote.question_id].append(vote)
    return found


def _change(one: Rollback, votes: tuple[Vote, ...], rules: Sequence[Event]) -> Change:
    name, asked_at = str(one.question.rule.get("name", "")), one.question.asked_at
    earlier = [event for event in rules if event.occurred_at <= asked_at]
    own = [event for event in earlier if event.details.get("name") == name]
    lately = [event for event in earlier if event.kind in LOOSENING and asked_at - event.occurred_at < SHORTLY]
    return Change(one, votes, own[-1] if own else None, tuple(lately))


def _history_of_rules(organisation: Any) -> list[Event]:
    """Return every event of a rule, oldest first."""
    return list(Event.objects.filter(organisation=organisation, subject_kind="rule").order_by("occurred_at", "seq"))
