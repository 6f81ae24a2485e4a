"""Forms about rules: what a rule says, and what somebody asks the authority preview."""

from __future__ import annotations

from typing import Any

from django import forms

from apps.accounts.models import Person
from apps.accounts.parsing import Unreadable
from apps.accounts.parsing.durations import length_in
from apps.accounts.parsing.form_fields import LengthField
from apps.accounts.parsing.name_lists import lines_of, words_of
from apps.accounts.pickers.form_fields import PickOne, PickSeveral, let_choose
from apps.accounts.pickers.picker import Picker
from apps.accounts.pickers.registry import picker
from apps.approvals.models import Rule
from apps.approvals.permissions import role_names
from apps.approvals.rules.vocabulary import ENVIRONMENT_KINDS, IMPACTS, OF_THE_PROCEDURE, QUESTIONS, SEVERITIES


class Ticks(forms.MultipleChoiceField):
    """Several of many, none of which is needed."""

    def __init__(self, label: str, choices: Any = (), help_text: str = "") -> None:
        super().__init__(
            label=label, choices=choices, help_text=help_text, required=False, widget=forms.CheckboxSelectMultiple
        )


class Minutes(LengthField):
    """Minutes, or nothing."""

    def __init__(self, label: str, help_text: str = "") -> None:
        super().__init__(label=label, help_text=help_text, required=False, min_value=1, max_value=7 * 24 * 60)


class RuleForm(forms.Form):
    """When a rule holds, and who must agree. What makes no sense is refused by `rule_reading`, at its field."""

    name = forms.CharField(max_length=200)
    because = forms.CharField(label="Why there is this rule", max_length=300, required=False)
    kinds = Ticks("What is asked", QUESTIONS.items(), "None ticked: whatever is asked.")
    severities = Ticks("At which severity", [(each, each) for each in SEVERITIES], "None ticked: at any.")
    procedures = PickSeveral(
        label="By which playbook", required=False, by_value=True,
        help_text="None chosen: by any. Such a rule wins over severities.",
    )  # fmt: skip
    where = PickOne(label="Where", required=False, empty="Everywhere")
    environment_kinds = Ticks("In which kind of environment", help_text="None ticked: in any.")
    impacts = Ticks("If", IMPACTS.items(), "One that holds is enough. None ticked: always.")
    all_of = Ticks("All of these must approve", help_text="One vote each.")
    any_of = Ticks("And so many of these")
    needed = forms.IntegerField(label="How many of them", required=False, min_value=1, max_value=20, initial=1)
    due_minutes = Minutes("A vote is due after, minutes", "Then it is overdue, and substitutes can vote.")
    expires_minutes = Minutes("The request expires after, minutes", "Empty: what the playbook says, or 60.")
    ladder = forms.CharField(
        label="Whom to call while nobody decides", required=False, widget=forms.Textarea({"rows": 3}),
        help_text="A line for each rung: minutes, a colon, roles. For example “10: engineering-manager, cto”.",
    )  # fmt: skip
    told_after = Ticks("Who must acknowledge afterwards", help_text="Only where nobody has to approve.")
    told_within_minutes = Minutes("Told within, minutes", "Empty: 60.")

    def __init__(self, person: Person, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        roles = sorted(role_names(person.organisation_id).items(), key=lambda role: role[1])
        for name in ("all_of", "any_of", "told_after"):
            self.fields[name].choices = roles  # type: ignore[attr-defined]
        let_choose(self, where=picker("places", person), procedures=picker("playbooks", person))
        said = (self.initial or {}).get("environment_kinds") or []  # an earlier version took any word
        kinds = dict.fromkeys([*ENVIRONMENT_KINDS, *said])
        self.fields["environment_kinds"].choices = [(each, each) for each in kinds]  # type: ignore[attr-defined]

    def clean_ladder(self) -> list[dict[str, Any]]:
        """Read the lines. What they say is judged by `rule_reading`."""
        lines = [line.partition(":") for line in lines_of(self.cleaned_data["ladder"])]
        try:
            return [{"minutes": length_in("minutes", when), "roles": words_of(roles)} for when, _, roles in lines]
        except Unreadable:
            raise forms.ValidationError("Write each line as minutes, a colon, and roles: “10: cto”.") from None

    def said(self) -> dict[str, Any]:
        """Return what `rule_lifecycle` is told."""
        where = self.cleaned_data["where"]
        service, environment = (where.service.slug, where.name) if hasattr(where, "service") else (where, "")
        return {**self.cleaned_data, "service": getattr(service, "slug", service) or "", "environment": environment}


def initial_of(rule: Rule) -> dict[str, Any]:
    """Return what the form shows of a rule that is there."""
    service = f"service:{rule.service_id}" if rule.service_id else ""
    where = f"environment:{rule.environment_id}" if rule.environment_id else service
    plain = ("name", "because", "kinds", "severities", "procedures", "environment_kinds", "impacts", "due_minutes")
    return {
        **{name: getattr(rule, name) for name in (*plain, "expires_minutes", "told_after", "told_within_minutes")},
        **{name: rule.demand.get(name) for name in ("all_of", "any_of", "needed")},
        "where": where,
        "ladder": "\n".join(f"{rung['minutes']}: {', '.join(rung['roles'])}" for rung in rule.ladder),
    }


class AuthorityForm(forms.Form):
    """What is asked of the preview; everything is in the address, so that it can be kept and sent."""

    kind = forms.ChoiceField(label="What happens", choices=QUESTIONS.items())
    severity = forms.ChoiceField(choices=[(each, each) for each in SEVERITIES])
    procedure = PickOne(label="By", required=False, empty="No playbook in particular", by_value=True)
    environment = PickOne(label="Where", required=False, empty="No place in particular")
    impacts = Ticks("And", [(name, words) for name, words in IMPACTS.items() if name in OF_THE_PROCEDURE])

    def __init__(self, person: Person, environments: Picker, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        let_choose(self, procedure=picker("playbooks", person), environment=environments)
