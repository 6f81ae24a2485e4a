"""What people press and type in a chat: they answer a question there, judged as on its page, and only where it may.

All of it happens in the transaction that takes the delivery, so it happens once. Whoever pressed is told in a whisper.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any
from uuid import UUID

from django.conf import settings
from django.urls import reverse

from apps.accounts import mfa_policy
from apps.approvals.models import Question
from apps.approvals.requests import lifecycle
from apps.approvals.requests.self_approval import asks_nobody
from apps.approvals.rules.matching import is_production
from apps.communications.chat import accounts
from apps.communications.outbox.formats import conversing
from apps.communications.outbox.outbox import put
from apps.deployments.production.reach import reaches_production
from apps.providers.models import Connection
from apps.timeline.exceptions import YES, Answer, Refused, no
from rollback_portal.sdk.capabilities.chat import Button, Deed, Message

APPROVE, REJECT, READ = "approve", "reject", "read"
DONE = {APPROVE: "You approved: {title}", REJECT: "You rejected: {title}"}
STRANGER = "Your vote was not counted: this chat account is not linked to the portal. Link it: {url}"
GONE = "This request no longer exists. Nothing was counted."


def may_press(question: Question) -> Answer:
    """Answer whether a question may be answered by a button: never for production, nor where more is to be read."""
    if _concerns_production(question):
        return no("Production changes are approved on their own page.")
    if asks_nobody(question):
        return no("Nobody has to approve this. Open its page to start it.")
    if question.losses or question.confirm:
        return no("Data loss must be accepted on its own page.")
    return YES


def _concerns_production(question: Question) -> bool:
    """Say whether it is about production, by whatever name: as it was judged when people were asked."""
    if question.environment is None:
        return True
    decided_by = question.rule.get("decided_by") or {"situation": {"places": []}}
    if places := decided_by["situation"]["places"]:
        return any(is_production(place["kind"]) for place in places)
    return reaches_production(question.environment)


def buttons(question: Question) -> tuple[Button, ...]:
    """Return what stands under a call for votes: the answers where they may be pressed, else the way to its page."""
    if question.state != "open":
        return (Button("See the result", READ, url=address_of(question)),)
    there = Button("Read it first" if may_press(question) else "Open it to vote", READ, url=address_of(question))
    if not may_press(question):
        return (there,)
    value = f"{question.pk}:{question.content_hash}"
    return (
        Button("Approve", APPROVE, value, tone="primary", confirm=f"Approve: {question.title}"),
        Button("Decline", REJECT, value, tone="danger"),
        there,
    )


def address_of(question: Question) -> str:
    """Return the whole address of a question's page."""
    return question.url if question.url.startswith("http") else settings.BASE_URL + question.url


def with_way(text: str) -> Message:
    """Return what one person is told; an address at its end becomes a button, for it may be long."""
    said, _, address = text.rpartition(" ")
    if not address.startswith(("https://", "http://")):
        return Message(text)
    return Message(said, buttons=(Button("Open in the portal", READ, url=address),))


def hear(sender: Any, *, connection: Connection, delivery: str, told: Mapping[str, Any], **_: Any) -> str | None:
    """Take what somebody did in a chat; returns what a typed command is answered."""
    provider = conversing(connection)
    deed = provider.deed_of(told) if provider else None
    if provider is None or deed is None or not deed.user:
        return None
    if deed.command:
        return provider.answer_to(with_way(_introduce(connection, deed)))
    if deed.action in DONE:
        text = _answer(connection, deed)
        put(connection, text, reason=f"pressed:{delivery}"[:120], channel=deed.channel, recipients=[deed.user])
    return None


def _introduce(connection: Connection, deed: Deed) -> str:
    """Say for whom this account answers, or how it can."""
    if person := accounts.whose(connection, deed):
        profile = settings.BASE_URL + reverse("accounts:profile")
        return f"What you press here counts as {person.name}. You can end that on your profile: {profile}"
    return f"This chat account is not linked to the portal. Link it: {accounts.address_for(connection, deed)}"


def _answer(connection: Connection, deed: Deed) -> str:
    """Cast the vote as on the page, by the same function, and return a sentence for who pressed."""
    person = accounts.whose(connection, deed)
    if person is None:
        return STRANGER.format(url=accounts.address_for(connection, deed))
    key, _, content_hash = deed.value.partition(":")
    question = _question(connection, key)
    if question is None:
        return GONE
    if question.state == "open" and not (answer := may_press(question)):
        return f"{answer.because} Nothing was counted: {address_of(question)}"
    try:
        mfa_policy.may_go_on(person).or_refuse()
        note = f"pressed in {connection.name}"
        lifecycle.vote(question, by=person, decision=deed.action, content_hash=content_hash, note=note)
    except Refused as refusal:
        return f"{refusal.message} {address_of(question)}"
    return DONE[deed.action].format(title=question.title)


def _question(connection: Connection, key: str) -> Question | None:
    try:
        pk = UUID(key)
    except ValueError:
        return None
    rows = Question.objects.select_related("environment")
    return rows.filter(pk=pk, organisation_id=connection.organisation_id).first()
