"""REST API for dry runs of a playbook revision against an environment or an incident."""

from __future__ import annotations

from typing import Annotated, Any

from ninja import Field, Query, Router

from apps.core.exceptions import InvalidInputError
from apps.deployments.services import resolve_environment, resolve_service
from apps.incidents.api import SelectedEnvironment, resolve_selected_environment
from apps.incidents.models import Incident
from apps.playbooks import permissions
from apps.playbooks.definition import SEVERITIES, Definition, InputKind
from apps.playbooks.library import get_definition
from apps.playbooks.lookups import get_revision_or_404
from apps.rollbacks.advice import dry_run
from apps.rollbacks.api.schemas.dry_runs import DryRunResponse
from apps.web import rest_api
from apps.web.requests import Request

router = Router(tags=["playbooks"])


class DryRunQuery(SelectedEnvironment):
    """The incident, or else the service and environment, to use for the dry run."""

    incident: str = Field(
        "", description="ID of a past or open incident. Required without `service` and `environment`."
    )
    severity: Annotated[str, rest_api.OneOf(SEVERITIES)] = Field(
        dry_run.DEFAULT_SEVERITY, description="The severity to assume without an incident."
    )
    target: str = Field("", max_length=200, description="A release's ID, reference or version. Optional.")
    input: list[str] = Field([], description="`name=value`, repeated for each input and for each entry of a list.")


@router.get(
    "/playbooks/{slug}/revisions/{number}/dry-run", response=DryRunResponse, summary="Dry-run a playbook revision"
)
def get_dry_run(request: Request, slug: str, number: str, query: Query[DryRunQuery]) -> DryRunResponse:
    """Returns the plan for an environment, or for an incident with what actually happened, and the `issues` found.

    If no complete plan can be built, `plan` is null and `steps` are resolved as far as possible. An incident's dry run
    without any `input` uses sample values. Reads from providers; changes nothing. Provider checks that come from a
    draft or an input are reported as not run; use POST to run them.
    """
    return _simulate(request, slug, number, query, runs_custom_reads=False)


@router.post(
    "/playbooks/{slug}/revisions/{number}/dry-run",
    response=DryRunResponse,
    summary="Dry-run a revision with its provider checks",
)
def create_dry_run(request: Request, slug: str, number: str, query: Query[DryRunQuery]) -> DryRunResponse:
    """Like GET, and also runs the provider checks that come from a draft or an input, if you may query connections.

    Each of these checks is audit-logged.
    """
    rest_api.require_scope(request, rest_api.WRITE, rest_api.ADMIN)
    return _simulate(request, slug, number, query, runs_custom_reads=True)


def _simulate(
    request: Request, slug: str, number: str, query: DryRunQuery, *, runs_custom_reads: bool
) -> DryRunResponse:
    """Dry-run a playbook revision against the query's incident or, without one, in the query's environment.

    `runs_custom_reads` allows provider checks that a user defined in a draft or an input. GET requests pass False.
    """
    actor = rest_api.require_person(request)
    revision = get_revision_or_404(request, slug, number)
    permissions.may_edit(actor, revision).raise_if_denied()
    inputs = _parse_inputs(get_definition(revision), query.input)

    if not query.incident:
        if not query.service or not query.environment:
            raise InvalidInputError("Specify an incident, or a service and an environment.", field="incident")
        service = resolve_service(request, query.service)
        environment = resolve_environment(request, service, query.environment)
        simulation = dry_run.simulate_in(
            revision,
            environment,
            by=actor,
            severity=query.severity,
            target=query.target,
            inputs=inputs,
            runs_custom_reads=runs_custom_reads,
        )
        return DryRunResponse.from_dry_run(simulation)

    incidents = Incident.objects.select_related("environment__service", "environment__live", "service")
    incident = rest_api.resolve_reference(incidents, request, "incident", pk=query.incident)
    environment = resolve_selected_environment(request, incident, query.service, query.environment)
    simulation = dry_run.simulate_playbook(
        revision,
        incident,
        by=actor,
        environment=environment,
        target=query.target,
        inputs=inputs or None,  # None selects sample values
        runs_custom_reads=runs_custom_reads,
    )
    return DryRunResponse.from_dry_run(simulation)


def _parse_inputs(definition: Definition, assignments: list[str]) -> dict[str, Any]:
    """Parse `name=value` pairs. Raises `InvalidInputError` for a name that the playbook does not declare."""
    kinds = {spec.name: spec.kind for spec in definition.inputs}
    inputs: dict[str, Any] = {}
    for assignment in assignments:
        name, separator, value = assignment.partition("=")
        if not separator or name not in kinds:
            raise InvalidInputError("input: expected name=value for an input of the playbook.", field="input")
        if kinds[name] is InputKind.LIST:
            inputs.setdefault(name, []).append(value)
        else:
            inputs[name] = value
    return inputs
