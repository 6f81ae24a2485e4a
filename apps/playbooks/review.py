"""Publishing as a question: to the playbook's reviewers, and where a rule of the organisation wants somebody to agree.

A text that asks fewer or other people than the one before needs one more person who could agree to a start.
The draft is in review while the question is open. Whoever rejects it asks for changes, and says which in the note.
"""

from __future__ import annotations

from typing import Any

from django.db.models import QuerySet
from django.urls import reverse

from apps.accounts.models import Role
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.approvals.control_changes import keep
from apps.approvals.models import Question, Vote
from apps.approvals.outdated_questions import hold_rules
from apps.approvals.requests import lifecycle
from apps.approvals.rules.deciders import deciders, deciding_roles
from apps.approvals.rules.evaluation import Own, Ruling, rule_for
from apps.approvals.voters.unfilled_seats import refuse_alone
from apps.playbooks.definition.weaker_approvals import asks_less
from apps.playbooks.library import definition_of
from apps.playbooks.models import Playbook, Revision
from apps.timeline.audit_log import SYSTEM
from apps.timeline.exceptions import Refused

KIND = "playbook.publish"
SECOND_PERSON = "give a second person a role that the rule names."
REVIEWERS = "The reviewers of the playbook"
DUE_MINUTES = 24 * 60
EXPIRES_MINUTES = 7 * 24 * 60


def ask_to_publish(revision: Revision, playbook: Playbook, *, by: Any) -> Question | None:
    """Ask the reviewers, or whom a stricter rule names; returns None where nobody is, or the product itself publishes.

    The caller holds the playbook's row. Raises Refused where it was asked already, or nobody else may agree.
    """
    if by is SYSTEM:
        return None
    hold_rules(playbook.organisation_id)
    less = weaker(revision, playbook)
    ruling = _ruling(revision, playbook, less, by)
    if ruling.nobody:
        return None
    if open_about(revision).exists():
        raise Refused("Somebody has asked for this already; it waits for an answer.", code="already_asked")
    refuse_alone(playbook.organisation_id, ruling.demand, by=by, advice=SECOND_PERSON)
    question = lifecycle.ask(
        organisation=playbook.organisation,
        kind=KIND,
        title=f"Publish revision {revision.number} of {playbook.name}"[:300],
        url=reverse("playbooks:revision", args=[playbook.slug, revision.number]),
        subject=revision,
        requester=by,
        content=content_of(revision),
        rule_reason=revision.comment[:300],
        **ruling.asked(),
    )
    if less:
        keep(question, KIND, {})
    return question


def needs_review(content: str, playbook: Playbook, *, by: Any) -> bool:
    """Say whether others would have to approve this text before it is published."""
    revision = Revision(playbook=playbook, content=content)
    return not _ruling(revision, playbook, weaker(revision, playbook), by).nobody


def _ruling(revision: Revision, playbook: Playbook, less: str, by: Any) -> Ruling:
    demand: dict[str, Any] = {"all_of": reviewers(revision, playbook)}
    if less and deciders(playbook.organisation_id).exclude(pk=by.pk).exists():
        demand |= {"any_of": deciding_roles(playbook.organisation_id), "needed": 1}
    own = Own(REVIEWERS, demand, DUE_MINUTES, EXPIRES_MINUTES, fallback=not any(demand.values()), floor=True)
    return rule_for(playbook.organisation_id, kind=KIND, procedure=playbook.slug, otherwise=own, right=SEE_INTERNAL)


def weaker(revision: Revision, playbook: Playbook) -> str:
    """Say where the draft asks fewer or other people than what was published last, or an empty text."""
    last = playbook.revisions.filter(state="published").order_by("-number").first()
    used = definition_of(last) if last else None
    return asks_less(definition_of(revision), used, deciding_roles(playbook.organisation_id))


def facts(question: Question) -> list[lifecycle.Fact]:
    """Return what those who are asked to agree should know."""
    revision = Revision.objects.select_related("playbook").get(pk=question.subject_id)
    less = weaker(revision, revision.playbook)
    found = [lifecycle.Fact("Why", question.rule_reason)] if question.rule_reason else []
    return [*found, lifecycle.Fact("Who must approve it", f"It loosens a control: {less}.")] if less else found


def reviewers(revision: Revision, playbook: Playbook) -> list[str]:
    """Return the roles that read the draft: those it names, and those of the published one, which it may not drop."""
    texts = [one for one in (revision, playbook.published) if one]
    named = dict.fromkeys(role for text in texts for role in definition_of(text).reviewers)
    known = set(Role.objects.filter(organisation_id=playbook.organisation_id).values_list("slug", flat=True))
    return [role for role in named if role in known]


def content_of(revision: Revision) -> dict[str, Any]:
    """Return what people agree to: this text of this revision, with this comment."""
    return {"revision": str(revision.pk), "content": revision.content_hash, "comment": revision.comment}


def refuse_changed(revision: Revision, question: Question) -> None:
    """Raise Stale where the draft is not what people were asked about."""
    if lifecycle.digest(content_of(revision)) != question.content_hash:
        raise lifecycle.Stale("The draft changed since it was asked about. Nothing was published; ask again.")


def open_about(revision: Revision) -> QuerySet[Question]:
    """Return the open question about a revision, if there is one."""
    asked = Question.objects.filter(organisation_id=revision.organisation_id, kind=KIND, state="open")
    return asked.filter(subject_kind="revision", subject_id=str(revision.pk))


def asked_for_changes(revision: Revision) -> Vote | None:
    """Return the vote that last sent the draft back, unless it was asked about again since."""
    rows = Question.objects.filter(organisation_id=revision.organisation_id, kind=KIND, subject_id=str(revision.pk))
    last = rows.order_by("-asked_at").first()
    if last is None or last.state != "rejected":
        return None
    return last.votes.filter(decision="reject").select_related("person").order_by("-pk").first()


def hold(revision: Revision) -> list[Question]:
    """Lock the open question about a revision. Call it before the playbook is locked, as whoever votes does."""
    return list(open_about(revision).select_for_update())


def withdraw(questions: list[Question], *, by: Any, reason: str) -> None:
    """Take questions back: the draft they are about has changed or is gone."""
    for question in questions:
        lifecycle.void(question, by=by, reason=reason)
