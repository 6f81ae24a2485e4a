"""Finds the actions and checks that a playbook's connections cannot run.

The editor shows these beside the linter's findings. They need no justification, because such a playbook still runs.
"""

from __future__ import annotations

from collections.abc import Iterator

from django.contrib.postgres.expressions import ArraySubquery
from django.db.models import OuterRef

from apps.accounts.models import Person
from apps.accounts.permissions import filter_by_visibility, get_internal_visibility
from apps.core.array_lookups import match_ids
from apps.deployments.models import Environment, EnvironmentConnection
from apps.playbooks.definition import ActionStep, CheckStep, Definition, OnFailure, can_run_in
from apps.playbooks.linter.findings import Finding, warning
from apps.providers.connections import MAY_HAVE_UNAVAILABLE, list_availability
from apps.providers.models import Connection
from apps.providers.permissions import may_see
from rollback_portal.sdk.aliases import get_standard_name
from rollback_portal.sdk.contract import Availability


def find_unavailable_uses(definition: Definition, viewer: Person) -> dict[str, str]:
    """Return why each "<role>.<name>" is unavailable in a visible environment to which the playbook applies."""
    environments = filter_by_visibility(
        Environment.objects.filter(organisation_id=viewer.organisation_id, archived_at=None),
        get_internal_visibility(viewer),
    )
    rows = environments.values_list("pk", "kind", "service__slug", "service__former_slugs")
    applicable_ids = [
        pk
        for pk, kind, slug, former_slugs in rows
        if definition.applies_to.includes_service(frozenset({slug, *former_slugs})) and can_run_in(definition, kind)
    ]
    # Hundreds of environments share a few connections, so each connection is loaded only once.
    links = EnvironmentConnection.objects.filter(match_ids("environment", applicable_ids), connection=OuterRef("pk"))
    connections = (
        Connection.objects.active_in(viewer.organisation_id)
        .filter(MAY_HAVE_UNAVAILABLE)
        .annotate(linked_roles=ArraySubquery(links.order_by("role").values("role").distinct()))
        .order_by("name")
    )
    applicable = [(role, connection) for connection in connections for role in connection.linked_roles]
    shows_details = bool(applicable and may_see(viewer))
    reasons: dict[str, str] = {}
    for role, connection in applicable:
        for entry in list_availability(connection):
            if entry.status is Availability.UNAVAILABLE:
                reason = f"“{connection.name}”: {entry.reason}" if shows_details else ""
                reasons.setdefault(f"{role}.{entry.name}", reason)
    return reasons


def iter_availability_warnings(definition: Definition, viewer: Person) -> Iterator[Finding]:
    reasons = find_unavailable_uses(definition, viewer)
    for index, step in enumerate(definition.steps):
        use = step.use if isinstance(step, ActionStep) else step.check.use if isinstance(step, CheckStep) else ""
        reason = reasons.get(get_standard_name(use))
        if reason is not None:
            effect = "skipped or done manually" if step.on_failure == OnFailure.CONTINUE else "done manually"
            message = f"Step {index + 1} is unavailable on a connection, and will be {effect} there."
            finding = warning("step_unavailable", f"steps[{index}]", message, reason)
            yield finding.with_location(definition.source_map, {})
