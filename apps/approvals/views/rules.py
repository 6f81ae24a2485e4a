"""Views for approval rules: list, conflicts, create, edit, retire, and a preview of eligible approvers."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from uuid import UUID

from django.contrib import messages
from django.db.models import Q
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.urls import reverse
from django.views.decorators.http import require_GET, require_POST

from apps.accounts.authentication import require_recent_sign_in
from apps.accounts.dual_control import list_pending_changes
from apps.accounts.permission_codes import ADMINISTER, SEE_INTERNAL
from apps.accounts.permissions import filter_visible_to, may, may_in_any_scope
from apps.approvals import rule_lifecycle
from apps.approvals.approver_preview import build_preview, parse_query
from apps.approvals.baseline.descriptions import group_changes
from apps.approvals.baseline.review import list_reviewable
from apps.approvals.break_glass.rule import RECOMMENDED_RULE, load_rule, may_use
from apps.approvals.break_glass.settings import may_enable_alone, set_rule
from apps.approvals.defaults import adopt_defaults, describe_adoption, list_unstaffed_rules
from apps.approvals.models import Rule
from apps.approvals.permissions import get_role_names
from apps.approvals.requests.handlers import get_predictor
from apps.approvals.rules.descriptions import describe_conditions
from apps.approvals.rules.overlaps import find_overlaps
from apps.approvals.rules.removed_approvers import enforce_removal_cooldown, works_alone
from apps.approvals.rules.self_approval import explain_self_approval_cooldown
from apps.approvals.rules.slots import describe_requirement
from apps.approvals.rules.vocabulary import START_KIND
from apps.approvals.views.emergency_rule import build_rule_context
from apps.approvals.views.rule_forms import ApproverPreviewForm, EditRuleForm, RuleForm, get_rule_initial
from apps.approvals.voters.requesters import get_duplicate_ids
from apps.core.exceptions import ApplicationError
from apps.core.forms import capture_form_errors
from apps.people.sign_in import get_next_url
from apps.timeline.audit_log import SYSTEM
from apps.web import rest_api
from apps.web.edits import with_edit_lock
from apps.web.lockout import warn_of_lockout
from apps.web.pickers import get_picker
from apps.web.requests import Request
from rollback_portal.text import join_names

APPROVAL_REQUIRED_MESSAGE = (
    "The rules have not changed yet. This change waives approval, or reduces or replaces required approvers, so "
    "another user must approve it first."
)
IS_RETIRED = Q(active=False, awaited_role="")
CURRENT_RULES = Rule.objects.exclude(IS_RETIRED).select_related("organisation", "service", "environment__service")


@require_GET
def list_rules(request: Request) -> HttpResponse:
    """Show who would approve the selected run, followed by the rules."""
    may_in_any_scope(request.person, SEE_INTERNAL).raise_if_denied()
    rules = list(filter_visible_to(CURRENT_RULES, request.person))
    role_labels = get_role_names(request.organisation.pk)
    overlaps = find_overlaps([rule for rule in rules if rule.active])
    conflicting_ids = {rule.pk for overlap in overlaps if overlap.is_tie for rule in (overlap.rule_a, overlap.rule_b)}
    form = _build_check_form(request)
    context = {
        "form": form,
        **(_check_approvers(request, form) if form.is_valid() else {}),
        "rules": [_build_rule_row(rule, role_labels, rule.pk in conflicting_ids) for rule in rules],
        **build_rule_context(request.person),
        "overlaps": overlaps,
        "has_conflicts": bool(conflicting_ids),
        "retired_rules": filter_visible_to(Rule.objects.filter(IS_RETIRED), request.person),
        "may_administer": may(request.person, ADMINISTER),
        "cooldown_notice": explain_self_approval_cooldown(request.organisation.pk),
        "may_work_alone": may_enable_alone(request.person),
        "pending_changes": list_pending_changes(request.organisation, *rules),
    }
    if may(request.person, SEE_INTERNAL):
        unreviewed_groups = group_changes(request.organisation.pk, list_reviewable(request.organisation))
        context["waiting"] = {"url": reverse("rules:unreviewed_changes"), "count": len(unreviewed_groups)}
    if context["may_administer"] and request.organisation.has_legacy_approval_defaults:
        context["adoption_effects"] = describe_adoption(list_unstaffed_rules(request.organisation))
    return render(request, "approvals/rules.html", context, status=422 if form.errors else 200)


@require_GET
def new_rule(request: Request) -> HttpResponse:
    may(request.person, ADMINISTER).raise_if_denied()
    return _render_form(request, RuleForm(request.person, None))


@require_POST
def create_rule(request: Request) -> HttpResponse:
    may(request.person, ADMINISTER).raise_if_denied()
    require_recent_sign_in(request, next_url=reverse("rules:new"))
    form = RuleForm(request.person, request.POST)
    if form.is_valid():
        with capture_form_errors(form):
            save = partial(rule_lifecycle.create_rule, request.organisation, rule_input=form.get_rule_input())
            if warning := _warn_of_lockout(request, save, "Create the rule"):
                return warning
            rule = save(by=request.person)
            # `rule` is None while its creation awaits a second approval.
            message = f"Rule “{rule.name}” created." if rule else APPROVAL_REQUIRED_MESSAGE
            return _redirect_with_success(request, message)
    return _render_form(request, form, status=422)


@require_GET
def edit_rule(request: Request, pk: UUID) -> HttpResponse:
    may(request.person, ADMINISTER).raise_if_denied()
    rule = rest_api.get_or_404(CURRENT_RULES, request, pk=pk)
    return _render_form(request, EditRuleForm(request.person, None, initial=get_rule_initial(rule)), rule)


@require_POST
@with_edit_lock
def update_rule(request: Request, pk: UUID) -> HttpResponse:
    may(request.person, ADMINISTER).raise_if_denied()
    rule = rest_api.get_or_404(CURRENT_RULES, request, pk=pk)
    require_recent_sign_in(request, next_url=reverse("rules:rule", args=[rule.pk]))
    form = EditRuleForm(request.person, request.POST, initial=get_rule_initial(rule))
    if form.is_valid():
        with capture_form_errors(form):
            save = partial(rule_lifecycle.change_rule, rule, rule_input=form.get_rule_input())
            if warning := _warn_of_lockout(request, save, "Update the rule"):
                return warning
            rule = save(by=request.person)
            if list_pending_changes(rule):
                return _redirect_with_success(request, APPROVAL_REQUIRED_MESSAGE)
            return _redirect_with_success(request, f"Rule “{rule.name}” updated.")
    return _render_form(request, form, rule, status=422)


@require_POST
def retire_rule(request: Request, pk: UUID) -> HttpResponse:
    may(request.person, ADMINISTER).raise_if_denied()
    rule = rest_api.get_or_404(CURRENT_RULES, request, pk=pk)
    require_recent_sign_in(request, next_url=reverse("rules:rule", args=[rule.pk]))
    save = partial(rule_lifecycle.retire_rule, rule)
    if warning := _warn_of_lockout(request, save, "Retire the rule"):
        return warning
    rule = save(by=request.person)
    if rule.active or rule.awaited_role:  # retiring it is waiting for a second approval
        return _redirect_with_success(request, APPROVAL_REQUIRED_MESSAGE)
    return _redirect_with_success(request, f"Rule “{rule.name}” retired.")


@require_POST
def enable_solo_mode(request: Request) -> HttpResponse:
    """Enable break-glass for a team of one, which then needs no approval."""
    may(request.person, ADMINISTER).raise_if_denied()
    next_url = get_next_url(request, default=reverse("rules:rules"))
    require_recent_sign_in(request, next_url=next_url)
    if not works_alone(request.person):
        enforce_removal_cooldown(request.person)
        raise ApplicationError(
            "Self-approval is only for a team of one. Nothing was changed. Enable break-glass under Approval rules.",
            code="not_alone",
        )
    if not load_rule(request.organisation.pk).enabled:
        set_rule(request.organisation, RECOMMENDED_RULE, by=request.person)
    messages.success(request, "Break-glass enabled. You need no approval until a colleague joins.")
    return redirect(next_url)


@require_POST
def adopt_recommended_defaults(request: Request) -> HttpResponse:
    may(request.person, ADMINISTER).raise_if_denied()
    require_recent_sign_in(request, next_url=reverse("rules:rules"))
    pending_change = adopt_defaults(request.organisation, by=request.person)
    return _redirect_with_success(request, pending_change.message if pending_change else "Defaults adopted.")


def _build_check_form(request: Request) -> ApproverPreviewForm:
    """Bind the query string. The default is a P1 rollback in the picker's first environment, production first."""
    environments = get_picker("environments", request.person)
    options = environments.plain_choices or environments.suggestions  # all of them, or a shortlist if there are many
    option = min(options, key=lambda option: not option.instance.is_production, default=None)
    defaults = {"kind": START_KIND, "severity": "P1", "environment": option.value if option else ""}
    query = request.GET.copy()
    for name, value in defaults.items():
        query.setdefault(name, value)
    return ApproverPreviewForm(request.person, environments, query, initial=defaults)


def _check_approvers(request: Request, form: ApproverPreviewForm) -> dict[str, object]:
    params = {**form.cleaned_data, "playbook": form.cleaned_data["procedure"]}
    query = parse_query(request.organisation, params, form.cleaned_data["environment"])
    query = replace(query, viewer=request.person, uses_default_playbook=True)
    preview = build_preview(request.organisation, query, get_predictor(query.kind))
    slots = [slot for approval in preview.requests for slot in approval.slots]
    candidates = [candidate for slot in slots for candidate in (*slot.candidates, *slot.substitutes)]
    blocked = {person for approval in preview.requests for person in approval.blocking_requesters}
    break_glass = None
    if preview.run and slots and request.organisation.break_glass_allowed:
        break_glass = may_use(request.person, preview.run.action)
    return {
        "preview": preview,
        "needs_approval": bool(slots),
        "lacks_approver": any(slot.gap for slot in slots),
        "contacts": list(dict.fromkeys([*candidates, *preview.acknowledgers])),
        "blocking_names": join_names(sorted({person.name for person in blocked}), "or"),
        "has_blocking_duplicates": any(get_duplicate_ids(request.person, person.pk) for person in blocked),
        "may_use_break_glass": bool(break_glass),
        "break_glass_refusal": "" if break_glass is None else break_glass.reason,
    }


def _build_rule_row(rule: Rule, role_labels: dict[str, str], has_conflict: bool) -> dict[str, object]:
    notified_roles = [role_labels.get(role, role) for role in rule.acknowledgement_roles]
    return {
        "rule": rule,
        "conditions": describe_conditions(rule),
        "approvers": describe_requirement(rule.required_approvers, role_labels),
        "notified_roles": notified_roles,
        "awaited_role": role_labels.get(rule.awaited_role, ""),
        "has_conflict": has_conflict,
    }


def _warn_of_lockout(request: Request, save: Callable[..., object], action: str) -> HttpResponse | None:
    """Try the change as SYSTEM, so that it takes effect as it would after any second approval."""
    return warn_of_lockout(request, partial(save, by=SYSTEM), action=action, cancel_url=reverse("rules:rules"))


def _render_form(request: Request, form: RuleForm, rule: Rule | None = None, status: int = 200) -> HttpResponse:
    return render(request, "approvals/rule.html", {"form": form, "rule": rule}, status=status)


def _redirect_with_success(request: Request, message: str) -> HttpResponse:
    messages.success(request, message)
    return redirect("rules:rules")
