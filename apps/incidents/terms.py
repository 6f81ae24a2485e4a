"""The words an organisation has for its incidents: what each severity means, and the clients it would tell by name."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any

from django.db import transaction

from apps.accounts.models import Organisation
from apps.accounts.parsing.whitespace import one_line, shown
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.approvals.rules.vocabulary import severity_code
from apps.deployments import validation
from apps.incidents import events
from apps.incidents.models import Client, Severity, SeverityMeaning
from apps.incidents.plain_text import plain
from apps.timeline.audit_log import record
from apps.timeline.exceptions import Unacceptable

MOST_CLIENTS = 1000
LONGEST_RESPONSE = 10_080  # minutes; a week
USUAL = {  # where nobody has written down anything else
    Severity.P0: "nothing works for anybody",
    Severity.P1: "something important fails for many",
    Severity.P2: "something fails for some",
    Severity.P3: "a flaw that can wait",
}


def meanings(organisation_id: Any) -> list[SeverityMeaning]:
    """Return what each severity means here, the worst first; the usual words where none were written."""
    written = {one.severity: one for one in SeverityMeaning.objects.filter(organisation_id=organisation_id)}
    return [
        written.get(severity) or SeverityMeaning(severity=severity, meaning=words) for severity, words in USUAL.items()
    ]


def choices(organisation_id: Any) -> list[tuple[str, str]]:
    """Return the severities as a form offers them: “P1 – High, answer within 15 min: a major feature fails.”"""
    return [(one.severity, in_words(one)) for one in meanings(organisation_id)]


def in_words(one: SeverityMeaning) -> str:
    """Say what a severity means, in one line: the time to answer first, since a narrow field cuts the end off."""
    answer = f"answer within {_span(one.respond_minutes)}" if one.respond_minutes else ""
    called = ", ".join(filter(None, (one.name, answer)))
    return f"{one.severity} – {': '.join(filter(None, (called, one.meaning or USUAL[Severity(one.severity)])))}"


def severity_named(organisation_id: Any, text: str) -> str:
    """Return P0 to P3 for its code or for what the organisation calls it. Raises Unacceptable for any other word."""
    if code := severity_code(text):
        return code
    named = [one for one in meanings(organisation_id) if one.name]
    found = [one.severity for one in named if _compared(one.name) == _compared(text)]
    if len(found) == 1:
        return found[0]
    if found:
        several = " and ".join(found)
        raise Unacceptable(f"“{shown(text)}” is the name of {several}. Write one of them.", field="severity")
    names = "".join(f", {one.severity} “{one.name}”" for one in named)
    called = f" Here they are called{names[1:]}." if names else " Other names count once you give them to severities."
    raise Unacceptable(f"The severity is one of P0, P1, P2 or P3.{called}", field="severity")


def severities_like(organisation_id: Any, text: str | None) -> str | None:
    """Return what a filter of incidents looks for; a word that means none stays, and fits nothing."""
    try:
        return severity_named(organisation_id, text) if text else text
    except Unacceptable:
        return text


@transaction.atomic
def define_severity(
    organisation: Organisation,
    *,
    by: Any,
    severity: str,
    name: str = "",
    meaning: str = "",
    respond_minutes: int | None = None,
) -> SeverityMeaning:
    """Write down what a severity means here; the same again changes nothing. Raises Forbidden or Unacceptable."""
    may(by, ADMINISTER).or_refuse()
    severity = severity_named(organisation.pk, severity)
    if respond_minutes is not None and not 1 <= respond_minutes <= LONGEST_RESPONSE:
        raise Unacceptable("Give the time to answer in minutes, at most a week.", field="respond_minutes")
    said = {
        "name": validation.text(name, "name", limit=40, required=False),
        "meaning": " ".join(plain(meaning, "meaning", limit=300, required=False).split()),
        "respond_minutes": respond_minutes,
    }
    found, _ = SeverityMeaning.objects.select_for_update().get_or_create(organisation=organisation, severity=severity)
    if any(getattr(found, field) != value for field, value in said.items()):
        for field, value in said.items():
            setattr(found, field, value)
        found.save()
        words = in_words(found).partition(" – ")[2]
        record(events.SEVERITIES_DEFINED, found, by=by, severity=severity, meaning=words)
    return found


def clients(organisation_id: Any) -> list[Client]:
    """Return the clients that are named now, by name."""
    return list(Client.objects.filter(organisation_id=organisation_id, retired=False))


@transaction.atomic
def name_clients(organisation: Organisation, *, by: Any, names: Sequence[str]) -> list[Client]:
    """Name whom the organisation serves: the whole list. Who is named no more stays in old incidents.

    Acme and acme are one client, under the name that is given first. Raises Forbidden or Unacceptable.
    """
    may(by, ADMINISTER).or_refuse()
    if len(names) > MOST_CLIENTS:
        raise Unacceptable(f"At most {MOST_CLIENTS} clients can be named.", field="names")
    spelled = [one_line(validation.name(name, "names", limit=120)) for name in names]
    Organisation.objects.select_for_update(no_key=True).get(pk=organisation.pk)
    wanted = {name.casefold(): name for name in reversed(spelled)}.values()
    _respell(organisation, wanted)
    before = {client.name for client in clients(organisation.pk)}
    new, gone = [name for name in wanted if name not in before], sorted(before - set(wanted))
    Client.objects.filter(organisation=organisation, name__in=gone).update(retired=True)
    for name in new:
        Client.objects.update_or_create(organisation=organisation, name=name, defaults={"retired": False})
    if new or gone:
        changes = [f"{verb} {_several(some)}" for verb, some in (("added", new), ("took away", gone)) if some]
        record(events.CLIENTS_NAMED, organisation, by=by, changes=" and ".join(changes))
    return clients(organisation.pk)


def _respell(organisation: Organisation, names: Iterable[str]) -> None:
    """Give known clients the capitals they are named with now; their incidents and notifications stay with them."""
    taken = set(Client.objects.filter(organisation=organisation).values_list("name", flat=True))
    new = {name.casefold(): name for name in names if name not in taken}
    for client in clients(organisation.pk):
        if client.name.casefold() in new:
            client.name = new.pop(client.name.casefold())
            client.save(update_fields=["name"])


def _compared(name: str) -> str:
    """Return a name as it is compared: SEV-1, Sev 1 and sev1 are one."""
    return one_line(name).casefold().replace(" ", "").replace("-", "")


def _several(names: Sequence[str]) -> str:
    more = len(names) - 5
    return ", ".join(names[:5]) + (f" and {more} more" if more > 0 else "")


def _span(minutes: int) -> str:
    return f"{minutes // 60} h" if minutes >= 120 and minutes % 60 == 0 else f"{minutes} min"
