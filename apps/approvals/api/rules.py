"""REST API for approval rules and the approver preview. It uses the same functions as the pages."""

from __future__ import annotations

from dataclasses import replace
from typing import Annotated, Literal

from ninja import Query, Router, Status
from pydantic import Field

from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import filter_visible_to, may_in_any_scope
from apps.approvals import approver_preview, defaults, rule_lifecycle
from apps.approvals.api.rule_schemas import EligibleApproversResponse, RuleChangeResponse, RuleResponse, RuleSerializer
from apps.approvals.break_glass.rule import BreakGlassRule
from apps.approvals.break_glass.settings import set_rule
from apps.approvals.models import Rule
from apps.approvals.requests.handlers import get_predictor
from apps.approvals.rules.matching import EnvironmentLike
from apps.approvals.rules.scopes import EnvironmentModel
from apps.approvals.rules.self_approval import SELF_APPROVAL_NAME, SELF_APPROVAL_REASON, find_self_approver_id
from apps.approvals.rules.vocabulary import ENVIRONMENT_KINDS, REQUEST_KINDS, SEVERITIES
from apps.web import rest_api
from apps.web.edits import with_edit_lock
from apps.web.requests import Request

router = Router(tags=["rules"])
RULE_QUERYSET = Rule.objects.select_related("organisation", "service", "environment__service")
Impact = Literal["restore", "destructive", "data_loss", "externally_visible", "many_users", "privacy"]
Severity = Annotated[str, rest_api.OneOf(SEVERITIES, any_case=True)]
RequestKind = Annotated[str, rest_api.OneOf(REQUEST_KINDS)]
EnvironmentKind = Annotated[str, rest_api.OneOf(ENVIRONMENT_KINDS, any_case=True)]


class NewRuleEscalationLevel(rest_api.Body):
    """An escalation level: the roles to notify if a request is still open after this many minutes."""

    minutes: rest_api.Minutes
    roles: list[str]


class NewRule(rest_api.Body):
    """A rule's conditions and required approvers. An empty condition matches everything."""

    name: str = Field(min_length=1, max_length=200)
    reason: str = Field("", max_length=300)
    kinds: list[RequestKind] = Field(
        default=[], max_length=50, description="The request types that the rule applies to."
    )
    severities: list[Severity] = Field(default=[], max_length=4)
    playbooks: list[str] = Field(default=[], max_length=50, description="Slugs of published playbooks.")
    environment_kinds: list[EnvironmentKind] = Field(default=[], max_length=50)
    service: str | None = None
    environment: str | None = Field(None, description="The name of an environment of `service`.")
    impacts: list[Impact] = Field(default=[], max_length=6)
    all_of: list[str] = Field(
        default=[], max_length=50, description="Role slugs, one per approval. Repeat a role for more of its members."
    )
    any_of: list[str] = Field(default=[], max_length=50)
    needed: int = Field(1, description="Number of approvals required from the `any_of` roles.")
    due_minutes: rest_api.Minutes | None = None
    expires_minutes: rest_api.Minutes | None = None
    escalation_policy: list[NewRuleEscalationLevel] = Field(default=[], max_length=20)
    notify_afterwards: list[str] = Field(default=[], max_length=50)
    acknowledgement_minutes: rest_api.Minutes = 60


class ApprovalDefaultsAdoption(rest_api.Body):
    """Confirms the adoption, which cannot be reversed. A rule can limit the approvers again."""

    confirm: Literal[True]


class RuleListing(rest_api.Listing):
    """Filters for the list of rules."""

    active: bool | None = None


class EligibleApproversQuery(rest_api.Body):
    """The situation to preview. `service` and `environment` are names; `playbook` is a playbook's slug."""

    kind: RequestKind = "rollback.start"
    severity: Severity = "P1"
    playbook: str | None = None
    service: str | None = None
    environment: str | None = None
    impact: Impact | None = None


@router.get("/rules", response=rest_api.Page[RuleResponse], summary="List approval rules")
def list_rules(request: Request, listing: Query[RuleListing]) -> rest_api.Page[RuleResponse]:
    """Oldest first, including retired rules.

    `conflicts` lists overlapping rules that require different approvers. While a team of one needs no approval, the
    last rule is “Self-approval”. It cannot be edited, and retiring it disables break-glass.
    """
    may_in_any_scope(rest_api.get_actor(request), SEE_INTERNAL).raise_if_denied()
    rules = list(filter_visible_to(RULE_QUERYSET, rest_api.get_actor(request)).order_by("id"))
    if self_approval := _find_self_approval(request):
        rules.append(self_approval)
    matching_rules = [rule for rule in rules if listing.active in (None, rule.active)]
    return rest_api.paginate_list(request, matching_rules, render=_build_serializer(request).serialize)


@router.post(
    "/rules", response={201: RuleResponse, 202: rest_api.PendingChangesResponse}, summary="Create an approval rule"
)
@rest_api.idempotent
def create_rule(request: Request, body: NewRule) -> Status[RuleResponse | rest_api.PendingChangesResponse]:
    """Open approval requests whose required approvers change as a result are withdrawn.

    Returns 202 if the rule waives approval or leads to fewer or different approvers. Another user must approve that.
    """
    rest_api.require_scope(request, rest_api.ADMIN)
    rule = rule_lifecycle.create_rule(
        request.organisation, by=rest_api.require_person(request), rule_input=body.model_dump()
    )
    if rule is None:  # the rule is not created until another user approves it
        pending_changes = rest_api.PendingChangeSummary.list_for(request.organisation)
        return Status(202, rest_api.PendingChangesResponse(waits_for=pending_changes))
    return Status(201, _build_serializer(request).serialize(rule))


@router.get("/rules/{id}", response=RuleResponse, summary="Get an approval rule")
def get_rule(request: Request, id: str) -> RuleResponse:
    """Also returns retired rules."""
    may_in_any_scope(rest_api.get_actor(request), SEE_INTERNAL).raise_if_denied()
    return _build_serializer(request).serialize(_get_rule(request, id))


@router.post("/rules/{id}/changes", response={201: RuleChangeResponse}, summary="Update an approval rule")
@rest_api.idempotent
@with_edit_lock
def create_rule_change(request: Request, id: str, body: NewRule) -> Status[RuleChangeResponse]:
    """The body replaces the whole rule. Another user must approve a waiver, or fewer or different approvers."""
    rest_api.require_scope(request, rest_api.ADMIN)
    rule = rest_api.get_or_404(RULE_QUERYSET, request, pk=id)
    rule = rule_lifecycle.change_rule(rule, by=rest_api.require_person(request), rule_input=body.model_dump())
    return Status(201, _build_serializer(request).serialize_change(rule))


@router.post("/rules/{id}/retirement", response={201: RuleChangeResponse}, summary="Retire an approval rule")
@rest_api.idempotent
def create_rule_retirement(request: Request, id: str) -> Status[RuleChangeResponse]:
    """The rule no longer applies. If that leads to fewer or different approvers, another user must approve first."""
    rest_api.require_scope(request, rest_api.ADMIN)
    rule = _get_rule(request, id)
    if rule.pk == request.organisation.pk:  # self-approval
        set_rule(request.organisation, BreakGlassRule(), by=rest_api.require_person(request))
        rule.active = False
    else:
        rule = rule_lifecycle.retire_rule(rule, by=rest_api.require_person(request))
    return Status(201, _build_serializer(request).serialize_change(rule))


@router.post(
    "/approval-defaults/adoption",
    response={201: rest_api.PendingChangesResponse, 202: rest_api.PendingChangesResponse},
    summary="Adopt the recommended approval defaults",
)
@rest_api.idempotent
def adopt_approval_defaults(
    request: Request, body: ApprovalDefaultsAdoption
) -> Status[rest_api.PendingChangesResponse]:
    """Any other approver can then approve a playbook with the default approvers, and default rules wait for a member.

    Returns 202 if another user must approve, and 409 if these defaults already apply, as in a new organisation.
    """
    rest_api.require_scope(request, rest_api.ADMIN)
    pending = defaults.adopt_defaults(request.organisation, by=rest_api.require_person(request))
    if pending is None:
        return Status(201, rest_api.PendingChangesResponse(waits_for=[]))
    summary = rest_api.PendingChangeSummary(title=pending.title, approvers=pending.approvers, html_url=pending.url)
    return Status(202, rest_api.PendingChangesResponse(waits_for=[summary]))


@router.get(
    "/eligible-approvers",
    response=EligibleApproversResponse,
    summary="Preview eligible approvers and their contact details",
)
def get_eligible_approvers(request: Request, query: Query[EligibleApproversQuery]) -> EligibleApproversResponse:
    """Returns the deciding rule and the reason, the candidates for each required approval, and any gaps."""
    may_in_any_scope(rest_api.get_actor(request), SEE_INTERNAL).raise_if_denied()
    environment = _resolve_environment(request, query.service or "", query.environment or "")
    impacts = [query.impact] if query.impact else []
    params = {**query.model_dump(), "impacts": impacts}
    preview_query = approver_preview.parse_query(request.organisation, params, environment)
    preview_query = replace(preview_query, viewer=rest_api.get_actor(request))
    preview = approver_preview.build_preview(request.organisation, preview_query, get_predictor(preview_query.kind))
    return EligibleApproversResponse.from_preview(preview)


def _find_self_approval(request: Request) -> Rule | None:
    """Return self-approval as an unsaved rule while it applies. Released clients look for it among the rules."""
    organisation = request.organisation
    if not organisation.break_glass_allowed or find_self_approver_id(organisation.pk) is None:
        return None
    return Rule(
        pk=organisation.pk,
        organisation=organisation,
        name=SELF_APPROVAL_NAME,
        reason=SELF_APPROVAL_REASON,
        created_at=organisation.created_at,
    )


def _get_rule(request: Request, rule_id: str) -> Rule:
    self_approval = _find_self_approval(request) if rule_id == str(request.organisation.pk) else None
    return self_approval or rest_api.get_or_404(RULE_QUERYSET, request, pk=rule_id)


def _build_serializer(request: Request) -> RuleSerializer:
    active_rules = RULE_QUERYSET.filter(organisation=request.organisation, active=True)
    return RuleSerializer(request.organisation.pk, active_rules)


def _resolve_environment(request: Request, service_slug: str, environment_name: str) -> EnvironmentLike | None:
    """Look up an environment by its current or former service slug and name. Return None if neither is given."""
    if not service_slug and not environment_name:
        return None
    environments = EnvironmentModel.objects.select_related("service")
    environment: EnvironmentLike = rest_api.resolve_reference(
        environments, request, "environment", service__slug__or_former=service_slug, name__or_former=environment_name
    )
    return environment
