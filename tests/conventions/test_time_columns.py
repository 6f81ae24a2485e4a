"""Every time column has a rule for a backward clock jump."""

from django.apps import apps
from django.db.models import DateTimeField

from apps.portal.database.time_columns import TIME_COLUMNS


def test_every_time_column_has_exactly_one_rule() -> None:
    stored = [
        f"{model._meta.label}.{field.name}"
        for model in apps.get_models()
        for field in model._meta.local_concrete_fields
        if isinstance(getattr(field, "base_field", field), DateTimeField) and not model._meta.proxy
    ]
    listed = [
        f"{label}.{name}"
        for label, rules in TIME_COLUMNS.items()
        for names in (rules.past, rules.timers, rules.leases, rules.polls, rules.unchanged, *rules.expiries)
        for name in names.split()
    ]

    assert "deployments.Environment.live_since" in stored
    assert set(stored) == set(listed), "Update apps/portal/database/time_columns.py."
    assert len(listed) == len(set(listed))
