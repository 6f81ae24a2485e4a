"""The emergency rule's form, which set-up and Approval rules share, and its confirmation by a colleague."""

from __future__ import annotations

from copy import copy
from functools import partial

from django import forms
from django.contrib import messages
from django.http import HttpResponse, QueryDict
from django.shortcuts import redirect, render
from django.views.decorators.http import require_http_methods, require_POST

from apps.accounts.authentication import require_recent_sign_in
from apps.accounts.models import Person
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.approvals.break_glass import rule_review
from apps.approvals.break_glass.rule import RECOMMENDED_RULE, BreakGlassRule, load_rule
from apps.approvals.break_glass.settings import choose_rule, is_rule_chosen, list_pending_rules, may_widen, set_rule
from apps.approvals.rules.removed_approvers import works_alone
from apps.approvals.rules.self_approval import may_self_approve
from apps.core.editing.edit_form import EditForm
from apps.core.exceptions import ApplicationError
from apps.core.forms import add_form_error, clean_or_raise
from apps.web.edits import with_edit_lock
from apps.web.lockout import warn_of_lockout
from apps.web.requests import Request


class EmergencyRuleForm(EditForm):
    """With `recommend`, an organisation that has not chosen yet starts from the recommended rule."""

    field_groups = {"Emergency rule": ("allowed", "covers_fix", "covers_data_loss")}

    allowed = forms.ChoiceField(
        label="Who can roll back",
        choices=[("yes", "Any responder, alone"), ("no", "Always two people")],
        widget=forms.RadioSelect,
        error_messages={"required": "Choose an answer."},
    )
    covers_fix = forms.BooleanField(label="and deploy the fix", required=False)
    covers_data_loss = forms.BooleanField(label="and run steps that lose data", required=False)

    def __init__(self, person: Person, data: QueryDict | None, *, recommend: bool) -> None:
        self.rule = load_rule(person.organisation_id)
        self.may_widen = may_widen(person)
        self.is_alone = works_alone(person)
        is_recommended = recommend and self.may_widen and not is_rule_chosen(person.organisation)
        options = self.rule if self.rule.enabled else RECOMMENDED_RULE
        initial = {
            "allowed": "yes" if self.rule.enabled or is_recommended else "no",
            "covers_fix": options.covers_fix,
            "covers_data_loss": options.covers_data_loss,
        }
        super().__init__(data, initial=initial)
        for name in ("covers_fix", "covers_data_loss"):
            # Only the widget, so that an outdated page is refused instead of having its input ignored.
            self.fields[name].widget.attrs["disabled"] = not (self.may_widen or initial[name])

    def get_rule(self) -> BreakGlassRule:
        if self.cleaned_data["allowed"] == "no":
            return BreakGlassRule()
        return BreakGlassRule(True, self.cleaned_data["covers_fix"], self.cleaned_data["covers_data_loss"])


class RuleConfirmationForm(forms.Form):
    baseline_number = forms.IntegerField()


@require_http_methods(["GET", "POST"])
def edit_rule(request: Request) -> HttpResponse:
    return handle_emergency_rule_form(request, "approvals/emergency_rule.html", success_url="rules:rules")


@with_edit_lock
def handle_emergency_rule_form(
    request: Request, template_name: str, *, success_url: str, recommend: bool = False
) -> HttpResponse:
    """Show the form in a page that includes `approvals/_emergency_rule_fields.html`, or save it."""
    may(request.person, ADMINISTER).raise_if_denied()
    is_post = request.method == "POST"
    if is_post:
        require_recent_sign_in(request, next_url=request.path)
    data = request.POST if is_post else None
    form = EmergencyRuleForm(request.person, data, recommend=recommend)
    if is_post and form.is_valid():
        if warning := _warn_of_narrowing(request, form):
            return warning
        try:
            pending_change = choose_rule(request.organisation, form.get_rule(), by=request.person)
        except ApplicationError as error:
            add_form_error(form, error)
        else:
            if not pending_change:  # the next page shows a pending one
                messages.success(request, "Emergency rule saved.")
            return redirect(success_url)
    context = {"form": form, "pending_changes": list_pending_rules(request.organisation)}
    return render(request, template_name, context, status=422 if is_post else 200)


@require_POST
def confirm_rule(request: Request) -> HttpResponse:
    rule_review.confirm_rule(by=request.person, **clean_or_raise(RuleConfirmationForm(request.POST)))
    messages.success(request, "Emergency rule reviewed.")
    return redirect("rules:rules")


def build_rule_context(person: Person) -> dict[str, object]:
    """Return the context of `approvals/_emergency_rule.html`."""
    rule = load_rule(person.organisation_id)
    review = rule_review.find_rule_review(person)
    return {
        "emergency_rule": rule,
        "is_self_approver": rule.enabled and may_self_approve(person),
        "rule_review": review,
        "upgrade_paragraphs": rule_review.describe_upgrade(rule) if review and review.follows_upgrade else [],
    }


def _warn_of_narrowing(request: Request, form: EmergencyRuleForm) -> HttpResponse | None:
    """Try only what the answer takes away, because that applies without waiting for what it adds."""
    narrowed = BreakGlassRule.from_parts(form.rule.parts & form.get_rule().parts)
    if narrowed == form.rule:
        return None
    return warn_of_lockout(
        request,
        partial(set_rule, copy(request.organisation), narrowed, by=request.person),  # it modifies the instance
        action="Narrow break-glass" if narrowed.enabled else "Always require two people",
        cancel_url=request.path,
    )
