"""Tools that read. They select fields from the REST API's responses. Their docstrings are written for the model."""

from __future__ import annotations

import copy
from typing import Annotated, Literal
from urllib.parse import urlencode

from django.conf import settings
from django.http import QueryDict
from django.urls import reverse
from django.utils import timezone
from pydantic import Field

from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may
from apps.assistants import references
from apps.assistants.references import Arguments, EnvironmentArguments, IncidentArguments, PlanArguments
from apps.assistants.results import PAGE_SIZE, Fields, select_fields
from apps.core.exceptions import InvalidInputError
from apps.deployments.models import Deployment, Environment
from apps.incidents import api
from apps.incidents.api import serialize_incident, serialize_summary
from apps.incidents.models import Incident
from apps.incidents.permissions import RULE_FIELDS, can_see_internal
from apps.incidents.timeline import build_timeline_item, get_audience, get_visible_events
from apps.playbooks.definition import EffectKind
from apps.playbooks.models import Revision
from apps.playbooks.permissions import may_edit
from apps.readiness.api import get_environment_readiness
from apps.readiness.links import get_readiness_url
from apps.releases.api import DeploymentListing, get_deployment, list_deployments
from apps.releases.targets import get_by_identifier
from apps.rollbacks import api as rollback_api
from apps.rollbacks import proposals
from apps.rollbacks.advice import build_unsaved_incident, simulate_playbook
from apps.rollbacks.api import DryRunResponse, RollbackBase
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes import find_code_changes, request_comparison
from apps.rollbacks.permissions import may_propose
from apps.rollbacks.planning import TargetPolicy, choose_target
from apps.rollbacks.states import ComparisonStatus
from apps.timeline.entries import MAX_SEQ
from apps.timeline.event_kinds import list_verbose_kinds
from apps.web import rest_api
from apps.web.requests import Request
from apps.web.search import ResultKind, SearchParameters, get_search_results

INCIDENT_FIELDS = ("reference", "title", "severity", "state", "service", "environment", "started_at", "html_url")
INCIDENT_DETAILS = ("summary", "resolved_at", "externally_visible", "commander", "environments", "suspects")
EVENT_FIELDS = ("occurred_at", "kind", "text")
RELEASE_FIELDS = ("version", "reference", "commit", "deployed_at", "live", "target_status", "summary")
RELEASE_DETAILS = ("author", "verification", "flags", "migrations", "migrations_reported", "env_changes", "losses")
ROLLBACK_FIELDS = ("reference", "state", "outdated", "service", "environment", "planned_effects", "html_url")
ROLLBACK_DETAILS = ("effect_results", "previous", "playbook", "requester", "reason", "losses", "risks", "findings")
APPROVAL_FIELDS = ("required", "given", "expires_at", "needs_confirmation", "via_assistant", "is_automatic")
STEP_FIELDS = ("position", "name", "state", "message")
DRY_RUN_FIELDS = (
    "error",
    "previous",
    "planned_effects",
    "approvers",
    "expected_seconds",
    "issues",
    "findings",
    "steps",
)


class PageArguments(Arguments):
    after: str = Field("", description="The `next` value of the previous page.")


class IncidentListArguments(PageArguments):
    state: Literal["active", "resolved", "all"] = "active"
    service: str = Field("", description="Only incidents that affect the service with this name or slug.")


class TimelineArguments(IncidentArguments):
    before: int = Field(0, ge=0, le=MAX_SEQ, description="The `next` value of the previous page.")


class SearchArguments(Arguments):
    query: str = Field(min_length=1, description="Words, a reference, a version or a commit.")
    kind: Annotated[str, rest_api.OneOf(ResultKind)] | None = Field(None, description="Only results of this kind.")


class ReleaseListArguments(PageArguments, EnvironmentArguments):
    pass


class ComparisonArguments(EnvironmentArguments):
    current: str = Field("", description="The version or commit to replace. Defaults to the live release.")
    target: str = Field("", description="The version or commit to restore. Defaults to the latest eligible release.")


class DryRunArguments(PlanArguments, EnvironmentArguments):
    pass


class RollbackArguments(Arguments):
    rollback: str = Field(description="A reference, such as RB-7.")


def list_incidents(request: Request, arguments: IncidentListArguments) -> Fields:
    """List incidents, newest first. By default, only those that are not resolved. P0 is the most severe."""
    state = None if arguments.state == "all" else arguments.state
    service = references.resolve_service(request, arguments.service).slug if arguments.service else None
    listing = api.IncidentListing.model_validate({"state": state, "service": service})
    page = api.list_incidents(_with_cursor(request, arguments.after), listing)
    return {"incidents": [select_fields(item, INCIDENT_FIELDS) for item in page.items], "next": page.next}


def get_incident(request: Request, arguments: IncidentArguments) -> Fields:
    """Read an incident: its summary, affected environments, error rate, suspected releases and latest rollbacks."""
    incident = references.resolve_incident(request, arguments.incident)
    response = serialize_incident(request, incident)
    fields = select_fields(response, (*INCIDENT_FIELDS, *INCIDENT_DETAILS, "error_percent"))
    if can_see_internal(request.person, incident):
        listing = rollback_api.RollbackListing.model_validate({"incident": str(incident.pk)})
        page = rollback_api.list_rollbacks(_with_cursor(request, ""), listing)
        fields["needs_confirmation"] = incident.needs_confirmation
        fields["rollbacks"] = [_select_with_target(item, ROLLBACK_FIELDS) for item in page.items]
    return fields


def get_timeline(request: Request, arguments: TimelineArguments) -> Fields:
    """Read an incident's alerts, notes, updates, decisions and rollback progress, newest first."""
    incident = references.resolve_incident(request, arguments.incident)
    audience = get_audience(request.person, incident)
    events = get_visible_events(incident.pk, audience).exclude(kind__in=list_verbose_kinds())
    page_events, next_cursor = events.read_page_before(arguments.before, PAGE_SIZE)
    return {
        "events": [select_fields(build_timeline_item(event), EVENT_FIELDS) for event in page_events],
        "next": next_cursor,
        "html_url": serialize_summary(request, incident).html_url,
    }


def search(request: Request, arguments: SearchArguments) -> Fields:
    """Find incidents (also by their notes and post-mortems), rollbacks, services, releases, playbooks and users."""
    parameters = SearchParameters.model_validate({"q": arguments.query, "kind": arguments.kind})
    return dict(get_search_results(request, parameters))


def list_releases(request: Request, arguments: ReleaseListArguments) -> Fields:
    """List an environment's releases, newest first, with which one is live and which are eligible rollback targets."""
    environment = references.resolve_environment(request, arguments.service, arguments.environment)
    filters = {"service": str(environment.service_id), "environment": str(environment.pk)}
    listing = DeploymentListing.model_validate(filters)
    page = list_deployments(_with_cursor(request, arguments.after), listing)
    releases = [select_fields(item, RELEASE_FIELDS) for item in page.items]
    return {**_describe_environment(environment), "releases": releases, "next": page.next}


def compare_releases(request: Request, arguments: ComparisonArguments) -> Fields:
    """Show two releases, and the commits that replacing one with the other removes and adds.

    If commits_status is loading, call again in a few seconds. Flags and migrations are each release's own; for the
    data loss of a whole rollback, use dry_run_rollback.
    """
    environment = references.resolve_environment(request, arguments.service, arguments.environment)
    may(request.person, SEE_INTERNAL, environment).raise_if_denied()
    if identifier := arguments.target.strip():
        target = get_by_identifier(environment, identifier, query_host=False)
    else:
        target = choose_target(environment, policy=TargetPolicy.UNREVIEWED).require_deployment()
    current = environment.rollback_source(target)
    if identifier := arguments.current.strip():
        current = get_by_identifier(environment, identifier, query_host=False)
    if current is None:
        raise InvalidInputError("The live release is unknown. Specify current.")
    may_fetch = bool(may_propose(request.person, environment))  # as on the proposal form
    changes = find_code_changes(current, target, is_queued=may_fetch)
    if may_fetch and changes.status == ComparisonStatus.LOADING:
        request_comparison(current, target)
    return {
        **_describe_environment(environment),
        "current": _describe_release(request, current),
        "target": _describe_release(request, target),
        "commits_status": changes.status,
        "commits_summary": changes.summary,
        "commits": changes.ranges,
    }


def get_readiness(request: Request, arguments: EnvironmentArguments) -> Fields:
    """Read whether an environment could be rolled back, as of checked_at, and how to fix each failing check."""
    environment = references.resolve_environment(request, arguments.service, arguments.environment)
    response = get_environment_readiness(request, environment.service.slug, environment.name)
    url = settings.BASE_URL + get_readiness_url(environment)
    return {**_describe_environment(environment), **dict(response), "html_url": url}


def dry_run_rollback(request: Request, arguments: DryRunArguments) -> Fields:
    """Preview a rollback's steps, blockers, data loss and approvers. Reads from providers and changes nothing.

    Assumes the environment's most severe open incident, if it has one. Users who may edit playbooks get more detail.
    """
    person = request.person
    environment = references.resolve_environment(request, arguments.service, arguments.environment)
    may(person, SEE_INTERNAL, environment).raise_if_denied()
    if not may_edit(person):
        may_propose(person, environment).raise_if_denied()
    # Simulating a saved incident would replay its past, so use an unsaved one with the same severity and impact.
    incident = build_unsaved_incident(environment, by=person, now=timezone.now())
    source_incident = proposals.select_incident([environment], by=person)  # a new one if none is open
    for field in (*RULE_FIELDS, "fallback_severity", "started_at"):
        setattr(incident, field, getattr(source_incident, field))
    revision = references.resolve_revision(incident, arguments.playbook)
    subject: Fields = {**_describe_environment(environment), "playbook": revision.playbook.slug}
    if not may_edit(person):
        return subject | _preview_proposal(request, incident, revision, arguments)
    simulation = simulate_playbook(revision, incident, by=person, target=arguments.target, inputs=arguments.inputs)
    return {
        **subject,
        "losses": simulation.plan["losses"] if simulation.plan else None,
        "risks": simulation.plan.get("risks", []) if simulation.plan else None,
        **_select_with_target(DryRunResponse.from_dry_run(simulation), DRY_RUN_FIELDS),
    }


def _preview_proposal(request: Request, incident: Incident, revision: Revision, arguments: PlanArguments) -> Fields:
    """Return the plan that a proposal would have. Unlike a playbook's dry run, it needs only permission to propose."""
    proposal_input, draft = references.prepare_proposal(request, incident, incident.environment, revision, arguments)
    return {
        "previous": proposal_input.previous.version if proposal_input.previous else None,
        **({"target": proposal_input.target.version} if draft.effects.release else {}),
        "planned_effects": [{"kind": effect.kind, "summary": effect.summary} for effect in draft.effects],
        "approvers": draft.policy_decision.explanation,
        "losses": draft.losses,
        "risks": draft.risks,
        "findings": draft.findings,
        "steps": [{"position": step["position"], "name": step["name"]} for step in draft.steps],
    }


def _select_with_target(response: RollbackBase | DryRunResponse, names: tuple[str, ...]) -> Fields:
    """Return the named fields, and the target if the plan switches the release."""
    has_target = any(effect.kind == EffectKind.RELEASE for effect in response.planned_effects)
    return select_fields(response, (*names, "target") if has_target else names)


def get_rollback(request: Request, arguments: RollbackArguments) -> Fields:
    """Read a rollback's state, effects, data loss, risks, approvals and steps."""
    rollback = references.get_by_reference(request, Rollback.objects.all(), "RB", arguments.rollback)
    return describe_rollback(request, rollback)


def describe_rollback(request: Request, rollback: Rollback) -> Fields:
    response = rollback_api.get_rollback(request, str(rollback.pk))
    return {
        **_select_with_target(response, ROLLBACK_FIELDS + ROLLBACK_DETAILS),
        "approvals": {"state": rollback.approval_request.state, **select_fields(response.approvals, APPROVAL_FIELDS)},
        "steps": [select_fields(step, STEP_FIELDS) for step in response.steps],
    }


def _describe_release(request: Request, deployment: Deployment) -> Fields:
    response = get_deployment(request, str(deployment.pk))
    return select_fields(response, RELEASE_FIELDS + RELEASE_DETAILS)


def _describe_environment(environment: Environment) -> Fields:
    slug = environment.service.slug
    url = settings.BASE_URL + reverse("releases:service", args=[slug])
    return {"service": slug, "environment": environment.name, "html_url": url}


def _with_cursor(request: Request, after: str) -> Request:
    """Return a copy of the request with the query string from which the REST API reads its pagination."""
    page_request = copy.copy(request)
    page_request.GET = QueryDict(urlencode({"after": after, "limit": PAGE_SIZE}))
    return page_request
