"""Forms for the rollback list, and for actions on a run or a group."""

from __future__ import annotations

from django import forms
from django.db.models import Q
from django.http import QueryDict

from apps.accounts.models import Person
from apps.accounts.permissions import get_visibility
from apps.approvals.views import VoteForm
from apps.core.forms import ReasonForm
from apps.core.pickers.form_fields import PickerField, bind_pickers
from apps.incidents.page import restrict_title_match
from apps.rollbacks.models import RollbackQuerySet
from apps.rollbacks.states import RollbackState
from apps.web.pickers import get_picker


class FilterForm(forms.Form):
    """Filters the rollback list. If a value is invalid, no filter is applied."""

    q = forms.CharField(label="Search", required=False, max_length=100)
    state = forms.ChoiceField(label="Status", required=False)
    service = PickerField(label="Service", required=False, empty="All services", by_value=True)

    def __init__(self, data: QueryDict | None, *, person: Person) -> None:
        super().__init__(data)
        labels = {**dict(RollbackState.choices), RollbackState.NEEDS_OPERATOR.value: "Action needed or manual step"}
        self.fields["state"].choices = [("", "All statuses"), *labels.items()]  # type: ignore[attr-defined]
        self.person = person
        bind_pickers(self, service=get_picker("services", person))
        self.fields["q"].widget.attrs["type"] = "search"

    @property
    def is_filtered(self) -> bool:
        return self.is_valid() and any(self.cleaned_data.values())

    def apply(self, rollbacks: RollbackQuerySet) -> RollbackQuerySet:
        if not self.is_valid():
            return rollbacks
        filters = self.cleaned_data
        if filters["state"]:  # a rollback in a group is listed under the group's state
            rollbacks = rollbacks.filter(Q(group=None, state=filters["state"]) | Q(group__state=filters["state"]))
        if filters["service"]:
            rollbacks = rollbacks.filter(service__slug=filters["service"])
        if search_text := filters["q"]:
            matches_search = (
                restrict_title_match(Q(incident__title__icontains=search_text), get_visibility(self.person))
                | Q(approval_request__title__icontains=search_text)
                | Q(target__version__icontains=search_text)
                | Q(service__slug__icontains=search_text)
            )
            rollbacks = rollbacks.filter(matches_search)
        return rollbacks


class PlanVoteForm(VoteForm):
    """An approval or rejection of the plan that was displayed."""

    hash_field = "plan_hash"

    def clean_decision(self) -> str:
        """Approve if no decision was sent at all. An empty one stays invalid."""
        return str(self.cleaned_data["decision"]) if "decision" in self.data else "approve"


class StepDecisionForm(ReasonForm):
    """The option that an operator selected for a stuck step. Marking it as done needs evidence."""

    choice = forms.CharField(required=False, strip=False)
    evidence = forms.CharField(required=False, strip=False)
    if_passing = forms.BooleanField(required=False)  # the page offered "End early"


class StrategyForm(ReasonForm):
    """The recovery strategy and playbook that a user selected on the advice page."""

    strategy = forms.CharField(required=False, strip=False)
    playbook = forms.CharField(required=False, strip=False)


class FlagRestorationForm(forms.Form):
    """Names the incident on whose page Turn back on was selected."""

    incident = forms.UUIDField(required=False)
