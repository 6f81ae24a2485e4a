"""What an organisation says of a service: whom it serves, the parts people know, and what it cannot do without."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from django.db import transaction

from apps.accounts.visibility import sees
from apps.deployments import events, permissions, validation
from apps.deployments.models import Dependency, Part, Service
from apps.timeline.audit_log import record
from apps.timeline.exceptions import Unacceptable

MOST = 50  # parts of one service, and things it depends on
_ADDRESS = re.compile(r"https?://[^\s<>\"]+\Z")


@dataclass(frozen=True)
class Needed:
    """One thing a service depends on: a service from here (`own`), or the name of a foreign one."""

    purpose: str = ""
    name: str = ""
    own: Service | None = None
    status_url: str = ""

    def __str__(self) -> str:
        """Write it as `read_line` reads it."""
        what = self.own.name if self.own else self.name
        return " ".join(filter(None, (f"{self.purpose}:" if self.purpose else "", what, self.status_url)))


def read_line(line: str, services: Mapping[str, Service]) -> Needed:
    """Return what “Database: Supabase https://status.supabase.com” says.

    A name that `services` knows (by slug or name, in small letters) is that service from here.
    """
    words = line.split()
    status_url = words.pop() if words and _ADDRESS.match(words[-1]) else ""
    purpose, colon, name = " ".join(words).rpartition(": ")
    own = services.get(name.strip().casefold())
    return Needed(purpose.strip() if colon else "", "" if own else name.strip(), own, status_url)


def parts_of(service: Service) -> list[Part]:
    """Return the parts that are named now, in their order."""
    return list(service.parts.filter(retired=False))


def dependencies_of(service: Service, person: Any) -> list[Dependency]:
    """Return what a service depends on, without the services from here that `person` does not see."""
    rows = service.dependencies.select_related("own")
    return [one for one in rows if one.own is None or sees(person, one.own)]


@transaction.atomic
def change_service(
    service: Service,
    *,
    by: Any,
    name: str | None = None,
    description: str | None = None,
    rto_minutes: int | None = None,
    audience: str | None = None,
    parts: Sequence[str] | None = None,
    dependencies: Iterable[Needed] | None = None,
) -> Service:
    """Change what is given and leave the rest; `parts` and `dependencies` are whole lists, in their order.

    Raises Forbidden or Unacceptable.
    """
    service = Service.objects.select_for_update(no_key=True).get(pk=service.pk)
    permissions.may_describe(by).or_refuse()
    given: dict[str, Any] = {
        "name": None if name is None else validation.name(name, "name", limit=120),
        "description": _text(description, "description", 2000),
        "rto_minutes": None if rto_minutes is None else validation.minutes_to_recover(rto_minutes),
        "audience": _text(audience, "audience", 200),
    }
    changed = [field for field, value in given.items() if value is not None and value != getattr(service, field)]
    for field in changed:
        setattr(service, field, given[field])
    service.save(update_fields=changed)
    words = [WORDS[field] for field in changed]
    if parts is not None and _name_parts(service, validation.words(parts, "parts")):
        words.append(f"its parts: {', '.join(str(part) for part in parts_of(service)) or 'none'}")
    if dependencies is not None and _set_dependencies(service, list(dependencies), by):
        words.append("what it depends on")
    if words:
        record(events.SERVICE_CHANGED, service, by=by, service=service.name, changes="; ".join(words))
    return service


WORDS = {
    "name": "its name",
    "description": "its description",
    "rto_minutes": "its time to recover",
    "audience": "who feels it",
}


def _text(value: str | None, field: str, limit: int) -> str | None:
    return None if value is None else validation.text(value, field, limit=limit, required=False)


def _name_parts(service: Service, names: Sequence[str]) -> bool:
    """Keep the parts that are named again, so that incidents go on pointing at them, and retire the others."""
    if len(names) > MOST:
        raise Unacceptable(f"A service has at most {MOST} parts here.", field="parts")
    if [str(part) for part in parts_of(service)] == list(names):
        return False
    service.parts.exclude(name__in=names).update(retired=True)
    for position, name in enumerate(names, start=1):
        Part.objects.update_or_create(
            service=service, name=name,
            defaults={"organisation_id": service.organisation_id, "position": position, "retired": False},
        )  # fmt: skip
    return True


def _set_dependencies(service: Service, needed: Sequence[Needed], by: Any) -> bool:
    """Replace what `by` sees of the list; a service that they do not see stays on it."""
    if len(needed) > MOST:
        raise Unacceptable(f"A service depends on at most {MOST} things here.", field="dependencies")
    before = dependencies_of(service, by)
    rows = [_dependency(service, each, position) for position, each in enumerate(needed, start=1)]
    if [_said(one) for one in before] == [_said(one) for one in rows]:
        return False
    Dependency.objects.filter(pk__in=[one.pk for one in before]).delete()
    Dependency.objects.bulk_create(rows)
    return True


def _said(one: Dependency) -> tuple[Any, ...]:
    return one.purpose, one.own_id, one.name, one.status_url


def _dependency(service: Service, needed: Needed, position: int) -> Dependency:
    if needed.own and needed.own.pk == service.pk:
        raise Unacceptable(f"{service.name} cannot depend on itself.", field="dependencies")
    if needed.status_url and not _ADDRESS.match(needed.status_url):
        raise Unacceptable("Where it tells how it does is an address with http or https.", field="dependencies")
    return Dependency(
        organisation_id=service.organisation_id,
        service=service,
        purpose=validation.text(needed.purpose, "dependencies", limit=60, required=False),
        own=needed.own,
        name="" if needed.own else validation.name(needed.name, "dependencies", limit=120),
        status_url=validation.text(needed.status_url, "dependencies", limit=500, required=False),
        position=position,
    )
