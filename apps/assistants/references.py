"""Arguments that name objects as people do, and their lookup. Hidden, foreign and unknown objects look the same."""

from __future__ import annotations

import re
from typing import TypeVar

from django.db.models import Model, Q, QuerySet
from pydantic import ConfigDict, Field

from apps.core.exceptions import InvalidInputError, NotFoundError
from apps.deployments.models import Environment, Service
from apps.incidents.duplicates import follow_merge, raise_if_merged
from apps.incidents.impact import focus_on_environment
from apps.incidents.models import Incident
from apps.playbooks.library import get_definition
from apps.playbooks.models import Playbook, Revision
from apps.rollbacks import proposals
from apps.rollbacks.api import require_published_revision
from apps.rollbacks.planning import select_only_applicable
from apps.web import rest_api
from apps.web.requests import Request

ModelT = TypeVar("ModelT", bound=Model)
MAX_SUGGESTIONS = 20


class Arguments(rest_api.Body):
    model_config = ConfigDict(coerce_numbers_to_str=True, str_max_length=4000, defer_build=True)


class IncidentArguments(Arguments):
    incident: str = Field(description="A reference, such as INC-12.")


class EnvironmentArguments(Arguments):
    service: str = Field(description="The service's name or slug.")
    environment: str = Field("", description="The environment's name. Defaults to the only production environment.")


class PlanArguments(Arguments):
    target: str = Field("", description="The version or commit to restore. Defaults to the latest eligible release.")
    playbook: str = Field("", description="A playbook's name or slug. Defaults to the only one that applies.")
    inputs: dict[str, object] = Field({}, description="Values for the playbook's inputs, if it has any.")


def get_by_reference(request: Request, rows: QuerySet[ModelT], prefix: str, reference: str) -> ModelT:
    """Return the visible row with this reference (INC-12), number or ID."""
    match = re.fullmatch(rf"(?:{prefix})?[-# ]?([0-9]{{1,9}})", reference, re.IGNORECASE)
    lookup = {"number": match[1]} if match else {"pk": reference}
    try:
        return rest_api.get_or_404(rows, request, **lookup)
    except NotFoundError:
        raise NotFoundError(f"Not found. Use a reference such as {prefix}-12, which search can find.") from None


def resolve_incident(request: Request, reference: str, *, for_write: bool = False) -> Incident:
    """A read of a merged incident follows the merge, and a write is rejected, as in the REST API."""
    incident = get_by_reference(request, Incident.objects.with_related(), "INC", reference)
    if for_write:
        raise_if_merged(incident, request.person)
    return follow_merge(incident, request.person)


def resolve_service(request: Request, name: str) -> Service:
    services = Service.objects.visible_to(request.person)
    return _select_one(services, "slug", Q(slug__or_former=name.lower()), Q(name__iexact=name))


def resolve_environment(request: Request, service_name: str, name: str) -> Environment:
    service = resolve_service(request, service_name)
    environments = service.environments.visible_to(request.person).active()
    if name:
        return _select_one(environments, "name", Q(name__or_former=name), Q(name__iexact=name))
    production_ids = [environment.pk for environment in environments if environment.is_production]
    return _select_one(environments, "name", Q(pk__in=production_ids))


def resolve_revision(incident: Incident, name: str) -> Revision:
    """Return the published revision of the named rollback playbook, or of the only one that applies."""
    if not name:
        return require_published_revision(select_only_applicable(incident))
    playbooks = Playbook.objects.filter(organisation_id=incident.organisation_id, published__isnull=False)
    playbook = _select_one(playbooks, "slug", Q(slug=name.lower()), Q(name__iexact=name))
    revision = require_published_revision(playbook)
    if get_definition(revision).kind != "rollback":
        raise InvalidInputError(f"{playbook.slug} is not a rollback playbook. A person must propose it in the portal.")
    return revision


def prepare_proposal(
    request: Request, incident: Incident, environment: Environment, revision: Revision, arguments: PlanArguments
) -> proposals.PreparedProposal:
    """Resolve the target and build the plan without storing it. Calls providers."""
    target = proposals.select_target(focus_on_environment(incident, environment), revision, arguments.target)
    try:
        return proposals.prepare(
            incident,
            by=request.person,
            revision=revision,
            target=target,
            inputs=arguments.inputs,
            environment=environment,
            runs_custom_reads=False,  # an input must not become a query or a request before a person has read it
        )
    except InvalidInputError as error:
        # A known bad or unavailable target needs a written justification, which an assistant cannot give.
        needs_justification = error.extra.get("field") == "reason"
        if not needs_justification:
            raise
        message = f"{target.version} is known bad or unavailable. Only a person can select it, in the portal."
        raise InvalidInputError(message, code=error.code) from error


def _select_one(rows: QuerySet[ModelT], name_field: str, *conditions: Q) -> ModelT:
    """Return the row of the first condition that has exactly one match. Otherwise, the error lists valid names."""
    for condition in conditions:
        matches = list(rows.filter(condition)[:2])
        if len(matches) == 1:
            return matches[0]
    names = rows.order_by(name_field).values_list(name_field, flat=True)[:MAX_SUGGESTIONS]
    choices = ", ".join(names) or "none"
    message = f"Unknown or ambiguous {rows.model._meta.verbose_name}. Valid names include: {choices}."
    raise InvalidInputError(message, code="unknown_reference")
