"""Forms for planning, starting and closing a drill, and for scheduling unattended ones."""

from __future__ import annotations

from typing import Any

from django import forms
from django.http import QueryDict

from apps.accounts.models import Person
from apps.core.editing.edit_form import EditForm
from apps.core.local_times import LocalDateTimeField
from apps.core.pickers.form_fields import AssigneeField, PickerField, bind_pickers
from apps.deployments.models import ROLES
from apps.drills.lifecycle import MAX_TEXT_LENGTH
from apps.drills.models import Outcome
from apps.drills.pickers import get_drill_environments, get_non_production_environments, get_required_roles
from apps.drills.unattended.schedules import MAX_DAYS
from apps.playbooks.models import Playbook
from apps.web.pickers import get_picker, with_search_url
from rollback_portal.text import join_names

MAX_INELIGIBLE_ENVIRONMENTS = 10


class PlanForm(EditForm):
    """The date and the leader of a drill."""

    day = forms.DateField(label="Date", widget=forms.DateInput({"type": "date"}, "%Y-%m-%d"))

    def __init__(self, *args: Any, person: Person, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        leader = self.initial.get("leader")
        self.fields["leader"] = AssigneeField(
            get_picker("drill-leaders", person),
            assigned_ids=[leader.pk] if leader else [],
            label="Leader",
            required=False,
            empty="Unassigned",
            initial=leader.pk if leader else None,
        )


class StartForm(forms.Form):
    """Selects a non-production environment that has every connection the playbook uses.

    `ineligible_environments` lists the first few other environments, each with its missing connections.
    """

    environment = PickerField(label="Environment")

    def __init__(self, data: QueryDict | None = None, *, person: Person, playbook: Playbook) -> None:
        super().__init__(data)
        eligible = get_drill_environments(person, playbook.slug)
        required_roles = get_required_roles(playbook)  # kinds of connection, such as "hosting"
        # The field autocompletes from the endpoint registered under this name, which filters by the playbook's slug.
        picker = with_search_url(name="practice-places", context_key=playbook.slug, picker=eligible)
        bind_pickers(self, environment=picker)

        # List the first few other environments, each with the connections that it lacks.
        eligible_ids = eligible.rows.order_by().values("pk")
        ineligible = get_non_production_environments(person).exclude(pk__in=eligible_ids)
        self.ineligible_environments = []
        for environment in ineligible.prefetch_related("connections")[:MAX_INELIGIBLE_ENVIRONMENTS]:
            missing_roles = required_roles - {binding.role for binding in environment.connections.all()}
            role_names = join_names([ROLES[role] for role in sorted(missing_roles)], "and")
            self.ineligible_environments.append((environment, role_names))


class ScheduleForm(forms.Form):
    """Where and when unattended drills run."""

    environment = PickerField(label="Environment")
    starts_at = LocalDateTimeField(label="First drill", ahead=True)
    every_days = forms.IntegerField(
        label="Interval (days)",
        required=False,
        min_value=1,
        max_value=MAX_DAYS,
        help_text=f"Leave empty for a single drill. A recurring schedule expires after {MAX_DAYS} days.",
    )

    def __init__(self, data: QueryDict | None = None, *, person: Person, playbook: Playbook) -> None:
        super().__init__(data)
        eligible = get_drill_environments(person, playbook.slug)
        bind_pickers(self, environment=with_search_url("practice-places", playbook.slug, eligible))


class CalendarFeedForm(forms.Form):
    """The name of a calendar feed. Creating the feed validates it."""

    name = forms.CharField(required=False, strip=False)


class OutcomeForm(forms.Form):
    """The outcome of a drill and the lessons learned."""

    outcome = forms.ChoiceField(label="Outcome", choices=Outcome.choices, widget=forms.RadioSelect)
    lessons = forms.CharField(
        label="Lessons learned",
        max_length=MAX_TEXT_LENGTH,
        widget=forms.Textarea(attrs={"rows": 5}),
        help_text="Note anything missing or incorrect in the playbook, then update it.",
    )
