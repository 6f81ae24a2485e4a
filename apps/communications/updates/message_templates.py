"""Ready texts: the messages of playbooks, filled with what is known of the incident."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Any

from django.conf import settings
from django.utils import timezone

from apps.deployments.models import Deployment, EnvironmentConnection
from apps.incidents import affected
from apps.incidents.models import Incident
from apps.incidents.page.chart import measured as seen_from_outside
from apps.incidents.page.situation import suspects_of, way_back
from apps.playbooks.definition.placeholders import names_in, substitute
from apps.playbooks.definition.playbook import Definition
from apps.playbooks.library import definition_of, read
from apps.playbooks.models import Playbook
from apps.providers import registry
from apps.providers.connections.credentials import KeysMissing, SealBroken, access
from apps.rollbacks.models import Rollback
from apps.timeline.exceptions import Unacceptable
from apps.timeline.models import Visibility
from rollback_portal.sdk.check_support import unreadable
from rollback_portal.sdk.contract import Call, CheckResult


@dataclass(frozen=True)
class ReadyText:
    """A message of a playbook, filled. `cadence_minutes` is how often its playbook promises word.

    `problem` is why something that it speaks of could not be measured; its name then stands in the text as a gap.
    """

    name: str
    audience: str
    text: str
    cadence_minutes: int | None
    channel: str = ""  # of the team's chat, where it is for the team
    problem: str = ""


def ready_texts(incident: Incident) -> list[ReadyText]:
    """Return the messages that fit an incident: of the playbooks of its runs, the newest first, else of all published.

    What has to be measured is a gap in them; `ready_text` measures it.
    """
    runs = incident.rollbacks.select_related("revision", "target", "previous")
    newest = runs.order_by("revision_id", "-proposed_at").distinct("revision_id")  # an earlier one adds no text
    texts: dict[str, ReadyText] = {}
    for run in sorted(newest, key=lambda one: one.proposed_at, reverse=True):
        # Going forward again brings no texts, and takes none of the rollback's away.
        _add(texts, definition_of(run.revision), _values(incident, run))
    if not texts:
        values = _values(incident, None)
        for definition in _published(incident):
            _add(texts, definition, values)
    return list(texts.values())


def _add(texts: dict[str, ReadyText], definition: Definition, values: dict[str, Any]) -> None:
    """Add the messages of a playbook; of two with the same name the first stays."""
    values = {**_of_playbook(definition), **values}  # what was filled in for the run wins over its usual value
    for message in definition.messages:
        texts.setdefault(
            message.name,
            ReadyText(
                message.name, message.audience.value, _fill(message.text, values), definition.update_cadence_minutes,
                _fill(message.channel, values) if message.audience == Visibility.INTERNAL else "",
            ),
        )  # fmt: skip


def ready_text(incident: Incident, name: str) -> ReadyText:
    """Return the ready text called `name`, with what is measured now. Raises Unacceptable, naming those there are.

    Call it outside any transaction: it asks providers.
    """
    texts = ready_texts(incident)
    for text in texts:
        if text.name.casefold() == name.strip().casefold():
            return _measured(text, incident)
    known = ", ".join(f"“{text.name}”" for text in texts) or "none"
    raise Unacceptable(f"There is no template of that name here. There are: {known}.", field="template")


def _measured(text: ReadyText, incident: Incident) -> ReadyText:
    gap = f"[[{ERROR_RATE}]]"
    if gap not in text.text:
        return text
    found = error_rate(incident)
    return replace(text, text=text.text.replace(gap, found.words or gap), problem=found.problem)


def _published(incident: Incident) -> Iterator[Definition]:
    rows = Playbook.objects.filter(organisation_id=incident.organisation_id, published__isnull=False)
    for _, definition in read(rows.order_by("slug")):
        if definition.fits.is_for(incident.service.slug):
            yield definition


def _values(incident: Incident, rollback: Rollback | None) -> dict[str, Any]:
    release, target = _releases(incident, rollback)
    url = settings.BASE_URL
    values = {
        "incident.title": incident.title,
        "incident.severity": incident.severity,
        "incident.number": incident.reference,
        "incident.affected": affected.in_words(incident),
        "incident.url": url + incident.status_url,
        "service.slug": incident.service.slug,
        "service.name": incident.service.name,
        "environment.name": incident.environment.name,
        "environment.url": incident.environment.public_url,
        "time.now": f"{timezone.localtime():%H:%M %Z}",
    }
    for prefix, deployment in (("release", release), ("previous", release), ("target", target)):
        if deployment:
            values |= {f"{prefix}.{name}": getattr(deployment, name) for name in ("version", "reference", "commit")}
    if rollback:
        values |= {f"inputs.{name}": value for name, value in rollback.inputs.items()}
    return values


def _releases(incident: Incident, rollback: Rollback | None) -> tuple[Deployment | None, Deployment | None]:
    if rollback:
        return rollback.previous, rollback.target
    suspected = suspects_of(incident)
    release = suspected[0].deployment if suspected else None
    back = way_back(incident, release)
    return release, back.deployment if back else None


def _of_playbook(definition: Definition) -> dict[str, Any]:
    inputs = {f"inputs.{one.name}": one.default for one in definition.inputs if one.default}
    cadence = definition.update_cadence_minutes
    return {"playbook.name": definition.name, "playbook.update_cadence_minutes": cadence, **inputs}


def _fill(text: str, values: dict[str, Any]) -> str:
    """Fill what is known. What is not stays as [[its name]], and nothing is told before somebody has filled it in."""
    known = {name: values.get(name) or f"[[{name}]]" for name in names_in(text)}
    return str(substitute(text, known)).strip()


ERROR_RATE = "now.error_rate"


WATCHING = ("errors", "metrics")  # connection roles


OF_WHAT = {"error_rate": "%", "failed_sessions": "% of sessions"}  # the checks that tell it, and how it is then said


ASKED = {"window_minutes": 5, "above": -1}  # a limit has to be given, and every share is above this one


@dataclass(frozen=True)
class Measured:
    """What was measured, in words; empty where nothing was, and then `problem` says why."""

    words: str = ""
    problem: str = ""


def error_rate(incident: Incident) -> Measured:
    """Return the share that fails now. Calls providers: never in a transaction.

    Where nothing is connected that could tell it, what the portal's own probe has just seen counts.
    """
    problems = []
    uses = incident.environment.connections.filter(role__in=WATCHING).select_related("connection").order_by("role")
    for use in uses:
        provider = registry.provider(use.connection.provider)
        if check := next((one.name for one in provider.checks if one.name in OF_WHAT), ""):
            told = _asked(use, check)
            if told.value is not None:
                return Measured(f"{told.value:.3g} {OF_WHAT[check]}")
            problems.append(f"{provider.name}: {told.message}")
    if problems:
        return Measured(problem=f"The error rate cannot be read now. {' '.join(problems)}")
    probe = seen_from_outside(incident)
    if probe.now_percent is None or probe.stale:
        return Measured(problem="The error rate cannot be read: nothing is connected that measures it.")
    return Measured(f"{probe.now_percent:.3g} %")


def _asked(use: EnvironmentConnection, check: str) -> CheckResult:
    try:
        opened = access(use.connection)
    except (SealBroken, KeysMissing) as broken:
        return unreadable(str(broken))
    return registry.provider(use.connection.provider).examine(opened, Call(check, ASKED))
