"""Deployments of the past as a list, so that there are versions to go back to from the first day on."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime
from typing import Any

from django import forms
from django.utils import timezone

from apps.accounts.bulk_import.kinds import Asked, Cells, Entry, Judge, Kind
from apps.accounts.bulk_import.table import Column
from apps.accounts.local_times import instant
from apps.accounts.parsing import Unreadable
from apps.accounts.parsing.datetimes import moment_of
from apps.accounts.parsing.name_lists import words_of
from apps.accounts.parsing.whitespace import shown
from apps.accounts.permission_codes import REGISTER_DEPLOYMENTS
from apps.accounts.permissions import may_somewhere
from apps.accounts.pickers.form_fields import PickOne
from apps.accounts.pickers.registry import picker
from apps.accounts.time_zones import zone_of
from apps.deployments import lifecycle, permissions, validation
from apps.deployments.models import Deployment, Environment
from apps.deployments.versions import spellings

COLUMNS = (
    Column("version", ("release", "tag", "release name", "tag name", "versión", "versione", "バージョン"), needed=True),
    Column("deployed_at", (
        "date", "time", "when", "deployed", "released", "released at", "release date", "published at", "created at",
        "created", "finished at", "timestamp", "datum", "zeitpunkt", "fecha", "data", "日付",
    ), needed=True),
    Column("reference", ("id", "deployment", "deployment id", "uid", "provider id")),
    Column("service", ("application", "app", "project", "repository", "dienst", "servicio")),
    Column("environment", ("env", "stage", "target", "umgebung", "entorno", "environnement")),
    Column("commit", ("sha", "commit sha", "git sha", "git commit", "revision", "hash")),
    Column("author", ("by", "who", "deployed by", "released by", "user", "creator", "autor", "auteur")),
    Column("summary", ("notes", "message", "commit message", "title", "description", "beschreibung", "changes")),
    Column("good", ("worked", "successful", "success", "result", "outcome", "status", "state")),
    Column("flags", ("feature flags", "flag")),
)  # fmt: skip
GOOD = frozenset({"yes", "true", "1", "good", "ok", "success", "successful", "succeeded", "ready", "worked", "ja"})
BAD = frozenset({"no", "false", "0", "bad", "failed", "failure", "error", "rolled back", "unfit", "broken", "nein"})


def deployments_judged(asked: Asked) -> Judge:
    """Read which places and deployments are known; return what a row of the list means."""
    places = registered_in(asked.by)
    known: dict[Any, set[str]] = {place.pk: set() for place in places}
    for place, reference, version in Deployment.objects.filter(environment__in=places).values_list(
        "environment_id", "reference", "version"
    ):
        known[place] |= {reference, *spellings(version)}

    def judge(cells: Cells) -> Entry:
        place = _place(cells, places, asked.chosen.get("environment"))
        version = validation.name(cells.get("version", ""), "version", limit=100)
        reference = validation.name(cells.get("reference", "") or version, "reference", limit=200)
        at = _moment(cells.get("deployed_at", ""), asked)
        value = {
            "environment": place, "version": version, "reference": reference, "deployed_at": at,
            "good": _good(cells.get("good", "")), "flags": words_of(cells.get("flags", "")),
            "commit": validation.text(cells.get("commit", ""), "commit", limit=64, required=False),
            "author": validation.text(cells.get("author", ""), "author", limit=200, required=False),
            "summary": " ".join(cells.get("summary", "").split())[:300],
        }  # fmt: skip
        says = f"{version} in {place}, {at.astimezone(zone_of(asked.organisation)):%Y-%m-%d %H:%M %Z}"
        here = "Is registered already." if known[place.pk] & {reference, version} else ""
        return Entry((place.pk, reference), says, value, here)

    return judge


def add_deployments(asked: Asked, found: Sequence[Mapping[str, Any]]) -> str:
    """Register them in their order; the host is asked afterwards which one is live."""
    for one in sorted(found, key=lambda value: value["deployed_at"]):
        said = dict(one)
        lifecycle.register_deployment(said.pop("environment"), by=asked.by, **said)
    places = {one["environment"].pk for one in found}
    Environment.objects.filter(pk__in=places).update(look_at=None)  # as soon as possible
    return "Mark those that worked as good, and they can be rolled back to."


def deployments_kept(asked: Asked) -> Iterator[Mapping[str, str]]:
    """Yield what is registered, the newest first, as the same list."""
    rows = Deployment.objects.filter(environment__in=registered_in(asked.by), found=False)
    for one in rows.select_related("service", "environment").order_by("-deployed_at", "pk"):
        yield {
            **{name: getattr(one, name) for name in ("version", "reference", "commit", "author", "summary")},
            "deployed_at": one.deployed_at.isoformat(),
            "service": one.service.slug,
            "environment": one.environment.name,
            "good": {True: "yes", False: "no"}.get(one.good, "") if one.good is not None else "",
            "flags": "; ".join(one.flags),
        }


def registered_in(by: Any) -> list[Environment]:
    """Return where somebody may register deployments."""
    rows = Environment.objects.visible_to(by).select_related("service").order_by("service__name", "-kind", "name")
    return [place for place in rows if permissions.may_register(by, place)]


def _place(cells: Cells, places: Sequence[Environment], chosen: Any) -> Environment:
    """Return the environment that a row names; what it does not say is as it was chosen for the list."""
    usual = next((place for place in places if str(place.pk) == str(chosen)), None)
    service, name = cells.get("service", "").casefold(), cells.get("environment", "").casefold()
    if not service and not name and usual:
        return usual
    fitting = [
        place
        for place in places
        if (
            service in (place.service.slug, place.service.name.casefold())
            if service
            else not usual or place.service_id == usual.service_id
        )
        and (name in (place.name, place.kind) if name else place.is_production)
    ]
    if len(fitting) == 1:
        return fitting[0]
    said = " ".join(filter(None, (cells.get("service", ""), cells.get("environment", ""))))
    if fitting or not said:
        raise Unreadable(
            "The row does not say where. Choose the environment, or add the columns Service and Environment."
        )
    raise Unreadable(f"“{shown(said)}” is no environment in which you may register deployments.")


def _moment(text: str, asked: Asked) -> datetime:
    """Return the moment; one without a zone is one of the organisation's clocks."""
    at = moment_of(text, asked.order)
    if at.tzinfo is None:
        at, _ = instant(at, zone_of(asked.organisation), timezone.now())
    if at > timezone.now():
        raise Unreadable(f"“{shown(text)}” lies in the future.")
    return validation.moment(at, "deployed_at")


def _good(text: str) -> bool | None:
    """Return whether it worked; other words, as “inactive”, do not tell."""
    word = text.strip().casefold()
    return word in GOOD if word in GOOD | BAD else None


def _choices(person: Any) -> dict[str, forms.Field]:
    where = PickOne(label="Where, if a row does not say", required=False, empty="As the rows say", by_value=True)
    where.picker = picker("environments", person, REGISTER_DEPLOYMENTS)
    return {"environment": where}


DEPLOYMENTS = Kind(
    slug="deployments",
    one="deployment",
    many="deployments",
    lead="What went out before: the tags of a repository, the list of a host, or a table that somebody has kept.",
    place="Services",
    back="deployments:services",
    columns=COLUMNS,
    may=lambda by: may_somewhere(by, REGISTER_DEPLOYMENTS),
    judging=deployments_judged,
    keep=add_deployments,
    kept=deployments_kept,
    most=500,
    at_once=20,
    choices=_choices,
    has_days=True,
)
