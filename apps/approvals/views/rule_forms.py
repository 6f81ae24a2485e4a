"""Forms for editing a rule and for the approver preview."""

from __future__ import annotations

from collections.abc import Iterable

from django import forms
from django.http import QueryDict

from apps.accounts.models import Person
from apps.approvals.models import Rule
from apps.approvals.permissions import get_role_names
from apps.approvals.rules.slots import EscalationTerms, describe_repeated_roles, merge_roles
from apps.approvals.rules.vocabulary import ENVIRONMENT_KINDS, IMPACTS, REQUEST_KINDS, SEVERITIES
from apps.core.editing.edit_form import EditForm
from apps.core.parsing import ParseError
from apps.core.parsing.durations import parse_duration
from apps.core.parsing.form_fields import DurationField
from apps.core.parsing.name_lists import parse_identifiers, split_lines
from apps.core.pickers.form_fields import MultiplePickerField, PickerField, bind_pickers
from apps.core.pickers.picker import Picker
from apps.people.roles import RoleCheckboxes, find_unused_roles
from apps.web.pickers import get_picker


class CheckboxListField(forms.MultipleChoiceField):
    """An optional multiple choice field rendered as checkboxes."""

    def __init__(self, label: str, choices: Iterable[tuple[str, str]] = (), help_text: str = "") -> None:
        super().__init__(
            label=label, choices=choices, help_text=help_text, required=False, widget=forms.CheckboxSelectMultiple
        )


class MinutesField(DurationField):
    """An optional duration in minutes."""

    def __init__(self, label: str, help_text: str = "") -> None:
        super().__init__(label=label, help_text=help_text, required=False, min_value=1, max_value=7 * 24 * 60)


class RuleForm(forms.Form):
    """A rule's conditions and approvers. `rules.validation` reports inconsistent input on the relevant field."""

    fields_by_error_field = {"playbooks": "procedures", "notify_afterwards": "acknowledgement_roles"}

    name = forms.CharField(max_length=200)
    reason = forms.CharField(label="Reason", max_length=300, required=False)
    kinds = CheckboxListField("Request types", REQUEST_KINDS.items(), "Leave empty to match all request types.")
    severities = CheckboxListField(
        "Severities", [(severity, severity) for severity in SEVERITIES], "Leave empty to match all severities."
    )
    procedures = MultiplePickerField(
        label="Playbooks",
        required=False,
        by_value=True,
        help_text="Leave empty to match all playbooks. Playbook rules take precedence over severity rules.",
    )
    scope = PickerField(label="Service or environment", required=False, empty="All services")
    environment_kinds = CheckboxListField("Environment types", help_text="Leave empty to match all environment types.")
    impacts = CheckboxListField(
        "Impact conditions",
        IMPACTS.items(),
        "The rule applies if any selected condition is met. Leave empty to always apply.",
    )
    all_of = CheckboxListField(
        "Required approvers (all of)", help_text="One approval is required from each selected role."
    )
    any_of = CheckboxListField("Required approvers (any of)")
    needed = forms.IntegerField(
        label="Approvals required from “any of” roles",
        required=False,
        min_value=1,
        max_value=20,
        initial=1,
        help_text="From different users, who can have the same role.",
    )
    due_minutes = MinutesField(
        "Due after (minutes)", "After this time, the request is overdue and backup approvers can approve."
    )
    expires_minutes = MinutesField(
        "Expires after (minutes)", "Defaults to the playbook's setting, or 60 if it has none."
    )
    escalation_policy = forms.CharField(
        label="Escalation policy",
        required=False,
        widget=forms.Textarea({"rows": 3}),
        help_text="One level per line, in the format “minutes: roles”. Example: “10: engineering-manager, cto”.",
    )
    acknowledgement_roles = CheckboxListField(
        "Roles that must acknowledge", help_text="Applies only when no approval is required."
    )
    acknowledgement_minutes = MinutesField("Acknowledgement deadline (minutes)", "Defaults to 60.")

    def __init__(self, person: Person, data: QueryDict | None, initial: dict[str, object] | None = None) -> None:
        super().__init__(data, initial=initial)
        names_by_role = get_role_names(person.organisation_id)
        slugs_by_name = sorted(names_by_role, key=lambda slug: names_by_role[slug])
        role_choices = [(slug, names_by_role[slug]) for slug in slugs_by_name]
        unused_roles = find_unused_roles(person.organisation_id)
        for name in ("all_of", "any_of", "acknowledgement_roles"):
            self.fields[name].widget = RoleCheckboxes(unused_roles)
            self.fields[name].choices = role_choices  # type: ignore[attr-defined]
        if repeated := describe_repeated_roles(self.initial.get("all_of") or (), names_by_role):
            self.fields["all_of"].help_text = repeated
        service_or_environment_picker = get_picker("places", person)
        bind_pickers(self, scope=service_or_environment_picker, procedures=get_picker("playbooks", person))

        # Keep the rule's custom environment kinds selectable, which earlier versions allowed.
        stored_kinds = self.initial.get("environment_kinds") or []
        kinds = dict.fromkeys([*ENVIRONMENT_KINDS, *stored_kinds])
        self.fields["environment_kinds"].choices = [(kind, kind) for kind in kinds]  # type: ignore[attr-defined]

    def clean_all_of(self) -> list[str]:
        """Keep the repeats of a role that is still selected, because a checkbox cannot express them."""
        selected = self.cleaned_data["all_of"]
        return merge_roles(selected, [role for role in self.initial.get("all_of") or () if role in selected])

    def clean_escalation_policy(self) -> list[EscalationTerms]:
        """Parse the escalation levels, one per line. `rules.validation` checks their content."""
        split_levels = [line.partition(":") for line in split_lines(self.cleaned_data["escalation_policy"])]
        try:
            return [
                {"minutes": parse_duration("minutes", delay), "roles": parse_identifiers(roles)}
                for delay, _, roles in split_levels
            ]
        except ParseError:
            raise forms.ValidationError(
                "Use the format “minutes: roles” on each line, for example “10: cto”."
            ) from None

    def get_rule_input(self) -> dict[str, object]:
        """Return the cleaned data in the format that `create_rule` and `change_rule` accept."""
        scope = self.cleaned_data["scope"]  # an environment, a service or None
        service_slug = ""
        environment_name = ""
        if hasattr(scope, "service"):  # only an environment has a service
            service_slug = scope.service.slug
            environment_name = scope.name
        elif scope:
            service_slug = scope.slug
        renamed_fields = {key: self.cleaned_data[field] for key, field in self.fields_by_error_field.items()}
        return {**self.cleaned_data, **renamed_fields, "service": service_slug, "environment": environment_name}


class EditRuleForm(EditForm, RuleForm):
    """Edits a rule."""


def get_rule_initial(rule: Rule) -> dict[str, object]:
    scope_value = ""
    if rule.environment_id:
        scope_value = f"environment:{rule.environment_id}"
    elif rule.service_id:
        scope_value = f"service:{rule.service_id}"
    escalation_lines = [f"{level['minutes']}: {', '.join(level['roles'])}" for level in rule.escalation_policy]
    return {
        "name": rule.name,
        "reason": rule.reason,
        "kinds": rule.kinds,
        "severities": rule.severities,
        "procedures": rule.procedures,
        "environment_kinds": rule.environment_kinds,
        "impacts": rule.impacts,
        "due_minutes": rule.due_minutes,
        "expires_minutes": rule.expires_minutes,
        "acknowledgement_roles": rule.acknowledgement_roles,
        "acknowledgement_minutes": rule.acknowledgement_minutes,
        "all_of": rule.required_approvers.get("all_of"),
        "any_of": rule.required_approvers.get("any_of"),
        "needed": rule.required_approvers.get("needed"),
        "scope": scope_value,
        "escalation_policy": "\n".join(escalation_lines),
    }


class ApproverPreviewForm(forms.Form):
    """The query of the approver preview. It is submitted in the URL, so it can be bookmarked and shared."""

    kind = forms.ChoiceField(label="Request type", choices=REQUEST_KINDS.items())
    severity = forms.ChoiceField(choices=[(severity, severity) for severity in SEVERITIES])
    procedure = PickerField(label="Playbook", required=False, empty="Default playbook", by_value=True)
    environment = PickerField(label="Environment", required=False, empty="No specific environment")
    impacts = CheckboxListField("Impact conditions", list(IMPACTS.items()))

    def __init__(self, person: Person, environments: Picker, data: QueryDict | None, initial: dict[str, str]) -> None:
        super().__init__(data, initial=initial)
        bind_pickers(self, procedure=get_picker("playbooks", person), environment=environments)
