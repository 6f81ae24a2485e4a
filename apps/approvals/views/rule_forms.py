"""Forms for editing a rule and for the approver preview."""

from __future__ import annotations

from typing import Any

from django import forms

from apps.accounts.models import Person
from apps.accounts.parsing import ParseError
from apps.accounts.parsing.durations import parse_duration
from apps.accounts.parsing.form_fields import DurationField
from apps.accounts.parsing.name_lists import parse_identifiers, split_lines
from apps.accounts.pickers.form_fields import MultiplePickerField, PickerField, bind_pickers
from apps.accounts.pickers.picker import Picker
from apps.accounts.pickers.registry import get_picker
from apps.approvals.models import Rule
from apps.approvals.permissions import get_role_names
from apps.approvals.rules.vocabulary import ENVIRONMENT_KINDS, IMPACTS, PROCEDURE_IMPACTS, REQUEST_KINDS, SEVERITIES


class CheckboxListField(forms.MultipleChoiceField):
    """An optional multiple choice field rendered as checkboxes."""

    def __init__(self, label: str, choices: Any = (), help_text: str = "") -> None:
        super().__init__(
            label=label, choices=choices, help_text=help_text, required=False, widget=forms.CheckboxSelectMultiple
        )


class MinutesField(DurationField):
    """An optional duration in minutes."""

    def __init__(self, label: str, help_text: str = "") -> None:
        super().__init__(label=label, help_text=help_text, required=False, min_value=1, max_value=7 * 24 * 60)


class RuleForm(forms.Form):
    """A rule's conditions and approvers. `rules.validation` reports inconsistent input on the relevant field."""

    name = forms.CharField(max_length=200)
    because = forms.CharField(label="Why there is this rule", max_length=300, required=False)
    kinds = CheckboxListField("What is asked", REQUEST_KINDS.items(), "None ticked: whatever is asked.")
    severities = CheckboxListField(
        "At which severity", [(severity, severity) for severity in SEVERITIES], "None ticked: at any."
    )
    procedures = MultiplePickerField(
        label="By which playbook",
        required=False,
        by_value=True,
        help_text="None chosen: by any. Such a rule wins over severities.",
    )
    where = PickerField(label="Where", required=False, empty="Everywhere")
    environment_kinds = CheckboxListField("In which kind of environment", help_text="None ticked: in any.")
    impacts = CheckboxListField("If", IMPACTS.items(), "One that holds is enough. None ticked: always.")
    all_of = CheckboxListField("All of these must approve", help_text="One vote each.")
    any_of = CheckboxListField("And so many of these")
    needed = forms.IntegerField(label="How many of them", required=False, min_value=1, max_value=20, initial=1)
    due_minutes = MinutesField("A vote is due after, minutes", "Then it is overdue, and substitutes can vote.")
    expires_minutes = MinutesField("The request expires after, minutes", "Empty: what the playbook says, or 60.")
    ladder = forms.CharField(
        label="Whom to call while nobody decides",
        required=False,
        widget=forms.Textarea({"rows": 3}),
        help_text="A line for each rung: minutes, a colon, roles. For example “10: engineering-manager, cto”.",
    )
    told_after = CheckboxListField("Who must acknowledge afterwards", help_text="Only where nobody has to approve.")
    told_within_minutes = MinutesField("Told within, minutes", "Empty: 60.")

    def __init__(self, person: Person, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        role_choices = sorted(get_role_names(person.organisation_id).items(), key=lambda role: role[1])
        for name in ("all_of", "any_of", "told_after"):
            self.fields[name].choices = role_choices  # type: ignore[attr-defined]
        bind_pickers(self, where=get_picker("places", person), procedures=get_picker("playbooks", person))
        stored_kinds = (self.initial or {}).get("environment_kinds") or []  # earlier versions allowed any kind
        kinds = dict.fromkeys([*ENVIRONMENT_KINDS, *stored_kinds])
        self.fields["environment_kinds"].choices = [(kind, kind) for kind in kinds]  # type: ignore[attr-defined]

    def clean_ladder(self) -> list[dict[str, Any]]:
        """Parse the escalation levels, one per line. `rules.validation` checks their content."""
        lines = [line.partition(":") for line in split_lines(self.cleaned_data["ladder"])]
        try:
            return [
                {"minutes": parse_duration("minutes", delay), "roles": parse_identifiers(roles)}
                for delay, _, roles in lines
            ]
        except ParseError:
            raise forms.ValidationError("Write each line as minutes, a colon, and roles: “10: cto”.") from None

    def get_rule_input(self) -> dict[str, Any]:
        """Return the input for `rule_lifecycle`."""
        scope = self.cleaned_data["where"]
        service, environment = (scope.service.slug, scope.name) if hasattr(scope, "service") else (scope, "")
        return {**self.cleaned_data, "service": getattr(service, "slug", service) or "", "environment": environment}


def get_rule_initial(rule: Rule) -> dict[str, Any]:
    """Return the form's initial data for an existing rule."""
    service_value = f"service:{rule.service_id}" if rule.service_id else ""
    scope_value = f"environment:{rule.environment_id}" if rule.environment_id else service_value
    field_names = (
        "name",
        "because",
        "kinds",
        "severities",
        "procedures",
        "environment_kinds",
        "impacts",
        "due_minutes",
    )
    return {
        **{
            name: getattr(rule, name) for name in (*field_names, "expires_minutes", "told_after", "told_within_minutes")
        },
        **{name: rule.demand.get(name) for name in ("all_of", "any_of", "needed")},
        "where": scope_value,
        "ladder": "\n".join(f"{level['minutes']}: {', '.join(level['roles'])}" for level in rule.ladder),
    }


class ApproverPreviewForm(forms.Form):
    """The query of the approver preview. It is submitted in the URL, so it can be bookmarked and shared."""

    kind = forms.ChoiceField(label="What happens", choices=REQUEST_KINDS.items())
    severity = forms.ChoiceField(choices=[(severity, severity) for severity in SEVERITIES])
    procedure = PickerField(label="By", required=False, empty="No playbook in particular", by_value=True)
    environment = PickerField(label="Where", required=False, empty="No place in particular")
    impacts = CheckboxListField("And", [(name, label) for name, label in IMPACTS.items() if name in PROCEDURE_IMPACTS])

    def __init__(self, person: Person, environments: Picker, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        bind_pickers(self, procedure=get_picker("playbooks", person), environment=environments)
