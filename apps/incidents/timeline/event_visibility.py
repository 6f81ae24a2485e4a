"""Hides the events of an incident that concern a service or an environment which the reader cannot see."""

from __future__ import annotations

from functools import cache

from django.apps import apps
from django.db.models import Model, Q, TextField
from django.db.models.functions import Cast

from apps.accounts.permissions import ENVIRONMENT_LABEL, SERVICE_LABEL, Visibility, filter_by_visibility
from apps.incidents.models import Incident
from apps.timeline.audit_log import get_subject_kind
from apps.timeline.models import EventQuerySet


def filter_events(events: EventQuerySet, visibility: Visibility) -> EventQuerySet:
    """Exclude the events whose subject, such as a run, a release or an alert, is outside `visibility`."""
    if visibility.unrestricted:
        return events
    for model in _list_scoped_models():
        visible = filter_by_visibility(model._default_manager.order_by(), visibility)
        visible_ids = visible.values_list(Cast("pk", TextField()))
        has_other_subject_kind = ~Q(subject_kind=get_subject_kind(model))
        events = events.filter(has_other_subject_kind | Q(subject_id__in=visible_ids))
    return _exclude_hidden_groups(events, visibility)


def _exclude_hidden_groups(events: EventQuerySet, visibility: Visibility) -> EventQuerySet:
    """Exclude the events of rollback groups that have a hidden member, because those events name every member."""
    group_model = apps.get_model("rollbacks", "RollbackGroup")
    run_model = apps.get_model("rollbacks", "Rollback")
    members = run_model._default_manager.exclude(group=None).order_by()
    visible_members = filter_by_visibility(members, visibility)
    hidden_members = members.exclude(pk__in=visible_members.values("pk"))
    hidden_group_ids = hidden_members.values_list(Cast("group", TextField()))  # `subject_id` is text
    return events.exclude(subject_kind=get_subject_kind(group_model), subject_id__in=hidden_group_ids)


@cache
def _list_scoped_models() -> tuple[type[Model], ...]:
    """Return the models whose rows belong to a service or an environment, which need not be their incident's."""
    return tuple(model for model in apps.get_models() if model is not Incident and _is_scoped(model))


def _is_scoped(model: type[Model]) -> bool:
    if model._meta.label_lower in (SERVICE_LABEL, ENVIRONMENT_LABEL):
        return True
    return any(field.is_relation and field.name in ("environment", "rollback") for field in model._meta.local_fields)
