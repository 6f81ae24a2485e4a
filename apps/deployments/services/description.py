"""A service's description: its audience, components and dependencies."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from django.db import transaction

from apps.accounts.baseline_entries import EntryKind, Selector
from apps.accounts.dual_control import record_change
from apps.accounts.permissions import Actor, can_see
from apps.core.exceptions import InvalidInputError
from apps.core.parsing.text import clean_name, clean_text
from apps.deployments import events, permissions, validation
from apps.deployments.models import Dependency, Service, ServiceComponent
from apps.deployments.services.renaming import rename_service
from apps.timeline.audit_log import record_event
from apps.web.pre_approval_tracking import track_pre_approvals

MAX_ITEMS = 50  # per service, for components and dependencies
_URL_RE = re.compile(r"https?://[^\s<>\"]+\Z")


@dataclass(frozen=True)
class DependencySpec:
    """A dependency to store: a service in the portal (`service`), or the name of an external one."""

    purpose: str = ""
    name: str = ""
    service: Service | None = None
    status_url: str = ""

    def __str__(self) -> str:
        """Format the dependency in the syntax that `parse_dependency` accepts."""
        target_name = self.service.name if self.service else self.name
        purpose_prefix = f"{self.purpose}:" if self.purpose else ""
        return " ".join(filter(None, (purpose_prefix, target_name, self.status_url)))


def parse_dependency(line: str, services: Mapping[str, Service]) -> DependencySpec:
    """Parse a line such as “Database: Supabase https://status.supabase.com”.

    A name found in `services` (keyed by lower-case slug or name) refers to that service in the portal.
    """
    tokens = line.split()
    status_url = ""
    if tokens and _URL_RE.match(tokens[-1]):
        status_url = tokens.pop()
    purpose, _, name = " ".join(tokens).rpartition(": ")
    internal_service = services.get(name.strip().casefold())
    return DependencySpec(
        purpose=purpose.strip(),
        name="" if internal_service else name.strip(),
        service=internal_service,
        status_url=status_url,
    )


def list_components(service: Service) -> list[ServiceComponent]:
    """Return the service's active components in display order."""
    return list(service.components.filter(retired=False))


def list_dependencies(service: Service, person: Actor) -> list[Dependency]:
    """Return the service's dependencies, omitting portal services that `person` cannot see."""
    dependencies = service.dependencies.select_related("internal_service")
    return [
        dependency
        for dependency in dependencies
        if dependency.internal_service is None or can_see(person, dependency.internal_service)
    ]


@transaction.atomic
@track_pre_approvals
def change_service(
    service: Service,
    *,
    by: Actor,
    slug: str | None = None,
    name: str | None = None,
    description: str | None = None,
    rto_minutes: int | None = None,
    audience: str | None = None,
    components: Sequence[str] | None = None,
    dependencies: Iterable[DependencySpec] | None = None,
) -> Service:
    """Update the given fields and leave the rest. `components` and `dependencies` replace the whole ordered lists.

    Raises ForbiddenError, InvalidInputError, or ApplicationError if the slug is in use.
    """
    # Changing the unique slug needs FOR UPDATE. Take it now, because upgrading from FOR NO KEY UPDATE could deadlock.
    keeps_slug = slug is None or slug == service.slug
    service = Service.objects.select_for_update(no_key=keeps_slug).get(pk=service.pk)
    permissions.may_manage_services(by).raise_if_denied()
    old_names = service.slug, service.name
    if slug is not None:
        rename_service(service, slug, by=by)

    new_values = {
        "name": None if name is None else clean_name(name, "name", limit=120),
        "description": _clean_optional_text(description, "description", 2000),
        "rto_minutes": None if rto_minutes is None else validation.clean_rto_minutes(rto_minutes),
        "audience": _clean_optional_text(audience, "audience", 200),
    }
    changes = _update_fields(service, new_values)
    if (service.slug, service.name) != old_names:
        selectors = [Selector(EntryKind.NAMES, pk) for pk in service.environments.values_list("pk", flat=True)]
        record_change(service.organisation_id, by, *selectors)

    if components is not None:
        cleaned_names = validation.clean_string_list(components, "components")
        components_changed = _set_components(service, cleaned_names)
        if components_changed:
            component_names = ", ".join(str(component) for component in list_components(service)) or "none"
            changes.append(f"components: {component_names}")
    if dependencies is not None:
        dependencies_changed = _set_dependencies(service, list(dependencies), by)
        if dependencies_changed:
            changes.append("dependencies")
    if changes:
        record_event(events.SERVICE_CHANGED, service, by=by, service=service.name, changes="; ".join(changes))
    return service


def _update_fields(service: Service, new_values: Mapping[str, object]) -> list[str]:
    """Save the values that differ, ignoring None. Return a description of each change for the audit log."""
    changed_fields = [
        field for field, value in new_values.items() if value is not None and value != getattr(service, field)
    ]
    changes = [FIELD_LABELS[field].format(previous=getattr(service, field)) for field in changed_fields]
    for field in changed_fields:
        setattr(service, field, new_values[field])
    service.save(update_fields=changed_fields)
    return changes


FIELD_LABELS = {
    "name": "name (previously {previous})",
    "description": "description",
    "rto_minutes": "RTO",
    "audience": "affected users",
}


def _clean_optional_text(value: str | None, field: str, limit: int) -> str | None:
    return None if value is None else clean_text(value, field, limit=limit, required=False)


def _set_components(service: Service, names: Sequence[str]) -> bool:
    """Set the components and return True if they changed.

    Rows are reused by name, so incidents keep referring to them; omitted ones are retired.
    """
    if len(names) > MAX_ITEMS:
        raise InvalidInputError(f"A service can have at most {MAX_ITEMS} components.", field="components")
    current_names = [str(component) for component in list_components(service)]
    if current_names == list(names):
        return False
    service.components.exclude(name__in=names).update(retired=True)
    for position, name in enumerate(names, start=1):
        ServiceComponent.objects.update_or_create(
            service=service,
            name=name,
            defaults={"organisation_id": service.organisation_id, "position": position, "retired": False},
        )
    return True


def _set_dependencies(service: Service, specs: Sequence[DependencySpec], by: Actor) -> bool:
    """Replace the dependencies that `by` can see, keeping the hidden ones. Return True if they changed."""
    if len(specs) > MAX_ITEMS:
        raise InvalidInputError(f"A service can have at most {MAX_ITEMS} dependencies.", field="dependencies")
    current = list_dependencies(service, by)
    replacements = [_build_dependency(service, spec, position) for position, spec in enumerate(specs, start=1)]
    current_keys = [_get_comparison_key(dependency) for dependency in current]
    replacement_keys = [_get_comparison_key(dependency) for dependency in replacements]
    if current_keys == replacement_keys:
        return False
    Dependency.objects.filter(pk__in=[dependency.pk for dependency in current]).delete()
    Dependency.objects.bulk_create(replacements)
    return True


def _get_comparison_key(dependency: Dependency) -> tuple[object, ...]:
    return dependency.purpose, dependency.internal_service_id, dependency.name, dependency.status_url


def _build_dependency(service: Service, spec: DependencySpec, position: int) -> Dependency:
    if spec.service and spec.service.pk == service.pk:
        raise InvalidInputError(f"{service.name} cannot depend on itself.", field="dependencies")
    if spec.status_url and not _URL_RE.match(spec.status_url):
        raise InvalidInputError("The status page URL must start with http:// or https://.", field="dependencies")
    return Dependency(
        organisation_id=service.organisation_id,
        service=service,
        purpose=clean_text(spec.purpose, "dependencies", limit=60, required=False),
        internal_service=spec.service,
        name="" if spec.service else clean_name(spec.name, "dependencies", limit=120),
        status_url=clean_text(spec.status_url, "dependencies", limit=500, required=False),
        position=position,
    )
