"""How a message is put to a channel: a message or an answer in its thread, a mail, an entry of a status page. Pure."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

from apps.communications.models import Way
from apps.incidents.states import IncidentState
from apps.providers import registry
from apps.providers.models import Connection
from apps.timeline.models import Visibility
from rollback_portal.sdk.capabilities.chat import Conversing
from rollback_portal.sdk.contract import Call, Provider

STATUS_WORDS = {  # what Statuspage and Cachet call our phases
    IncidentState.INVESTIGATING: "investigating",
    IncidentState.IDENTIFIED: "identified",
    IncidentState.ROLLING_BACK: "identified",
    IncidentState.MONITORING: "monitoring",
    IncidentState.RESOLVED: "resolved",
}

LONGEST_PAGE = 200  # characters; the rest is read where the link leads


@dataclass(frozen=True)
class Words:
    """One message. `phase` is how the incident stood; `thread` names what it goes on with there, if anything."""

    text: str
    subject: str = ""
    title: str = ""
    phase: str = ""
    thread: str = ""
    audience: str = ""
    recipients: tuple[str, ...] = ()
    leaving: tuple[str, ...] = ()  # for each recipient the address where they end these mails
    details: Mapping[str, Any] | None = None  # for programs


def _chat(words: Words) -> Call:
    if words.thread:
        return Call("reply", {"thread": words.thread, "text": words.text})
    return Call("post", {"text": words.text})


def _mail(words: Words) -> Call:
    mail = {"to": list(words.recipients), "subject": words.subject or words.title, "text": words.text}
    return Call("send", {**mail, "unsubscribe": list(words.leaving)} if words.leaving else mail)


def _status(words: Words) -> Call:
    status = STATUS_WORDS.get(IncidentState(words.phase), "") if words.phase else ""
    if not words.thread:
        return Call("create", {"name": words.title, "body": words.text, "status": status or "investigating"})
    if status == "resolved":
        return Call("resolve", {"incident": words.thread, "body": words.text})
    return Call("update", {"incident": words.thread, "body": words.text, "status": status or "investigating"})


def _paging(words: Words) -> Call:
    """Wake whoever is on call; an update is written on the incident there instead, and the last one resolves it."""
    if not words.phase:
        return Call("trigger", {"summary": (words.subject or words.title or words.text)[:LONGEST_PAGE]})
    if words.audience != Visibility.INTERNAL:
        told = {"incident": words.thread, "message": words.text, "subject": words.subject or words.title}
        return Call("status_update", told)
    if words.phase == IncidentState.RESOLVED:
        return Call("resolve", {"incident": words.thread, "resolution": words.text})
    return Call("note", {"incident": words.thread, "content": words.text})


def by_telephone(way: str, words: Words, report_to: str) -> Call:
    """Return how one person is texted or called. A call only says what waits: nobody can note an address by ear."""
    number = words.recipients[0]
    if way == Way.CALL:
        text = f"This is the Rollback Portal. {words.subject[:LONGEST_PAGE]}. Please open the portal now."
    else:
        text = f"{words.subject[:LONGEST_PAGE]}\n{words.text.rsplit(maxsplit=1)[-1]}"
    told = {"to": [number], "text": text, **({"report_to": report_to} if report_to else {})}
    return Call(str(way), told, part=number)


def _program(words: Words) -> Call:
    return Call("request", {"method": "POST", "path": "/", "json": {**(words.details or {}), "text": words.text}})


def _issue(words: Words) -> Call:
    return Call("create_issue", {"title": words.subject or words.title, "description": words.text})


SPOKEN: dict[str, Callable[[Words], Call]] = {"chat": _chat, "mail": _mail, "status": _status, "paging": _paging}
HTTP, TRACKER = "http", "tracker"


def conversing(connection: Connection) -> Conversing | None:
    """Return the provider where people talk through this connection, or None where they do not."""
    try:
        provider = registry.provider(connection.provider)
    except registry.UnknownProvider:
        return None
    return provider if isinstance(provider, Conversing) else None


def way_of(provider: Provider) -> Callable[[Words], Call] | None:
    """Return how this provider is told something, or None where it cannot be."""
    if provider.slug == HTTP:
        return _program
    return next((SPOKEN[role] for role in provider.roles if role in SPOKEN), None)


def sends_mails(slug: str) -> bool:
    """Say whether this provider mails people; the one for any HTTP address only takes what programs read."""
    try:
        return slug != HTTP and "mail" in registry.provider(slug).roles
    except KeyError:
        return False


def way_to_track(provider: Provider) -> Callable[[Words], Call] | None:
    """Return how an issue is made there, or None. No route leads to a tracker: it gets tasks, and no news."""
    return _issue if TRACKER in provider.roles else None


def can_be_told(slug: str) -> bool:
    """Say whether connections to this provider can carry messages."""
    try:
        return way_of(registry.provider(slug)) is not None
    except KeyError:
        return False
