"""What an alert means here is the organisation's own rule. Without a rule it means nothing."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from django.db import transaction
from django.utils import timezone

from apps.accounts.models import Organisation
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.deployments.models import Environment
from apps.detection import events
from apps.detection.models import AlertRule
from apps.incidents.terms import severity_named
from apps.providers.models import Connection
from apps.timeline.audit_log import record
from apps.timeline.exceptions import Unacceptable
from rollback_portal.sdk.alerts import LONGEST_LABEL, plain

MOST_LABELS = 10


@transaction.atomic
def make_rule(
    organisation: Organisation, *, by: Any, environment: Environment, severity: str,
    connection: Connection | None = None, labels: Mapping[str, str] | None = None, externally_visible: bool = False,
) -> AlertRule:  # fmt: skip
    """Let alerts with these labels declare an incident in an environment. Raises Forbidden or Unacceptable."""
    may(by, ADMINISTER).or_refuse()
    severity = severity_named(organisation.pk, severity)
    kept = {plain(name): plain(value) for name, value in (labels or {}).items()}
    if len(kept) > MOST_LABELS or not all(name and value for name, value in kept.items()):
        raise Unacceptable(
            f"Give at most {MOST_LABELS} labels, each with a value of at most {LONGEST_LABEL} characters.",
            field="labels",
        )
    if connection is None and not kept:
        raise Unacceptable("Say from where the alerts come, or which labels they have.", field="labels")
    rule = AlertRule.objects.create(
        organisation=organisation, connection=connection, labels=kept, environment=environment, severity=severity,
        externally_visible=externally_visible, created_by_id=by.pk,
    )  # fmt: skip
    record(events.RULE_MADE, rule, by=by, says=says(rule))
    return rule


@transaction.atomic
def retire_rule(rule: AlertRule, *, by: Any) -> AlertRule:
    """Let these alerts declare nothing more; incidents stay. Doing it twice changes nothing."""
    may(by, ADMINISTER).or_refuse()
    rule = AlertRule.objects.select_for_update().get(pk=rule.pk)
    if rule.retired_at is None:
        rule.retired_at = timezone.now()
        rule.save(update_fields=["retired_at"])
        record(events.RULE_RETIRED, rule, by=by, says=says(rule))
    return rule


def says(rule: AlertRule) -> str:
    """Return the rule as a sentence."""
    source = rule.connection.name if rule.connection else "any source"
    labels = " and ".join(f"{name} = {value}" for name, value in sorted(rule.labels.items()))
    return f"an alert from {source}{f' with {labels}' if labels else ''} is {rule.severity} in {rule.environment}"


def fitting(rules: Iterable[AlertRule], connection_id: Any, labels: Mapping[str, str]) -> AlertRule | None:
    """Return the rule that says most about an alert: its source before any, then the most labels, then the worst."""
    found = [rule for rule in rules if _fits(rule, connection_id, labels)]
    return min(
        found,
        key=lambda rule: (rule.connection_id is None, -len(rule.labels), rule.severity, rule.created_at),
        default=None,
    )


def _fits(rule: AlertRule, connection_id: Any, labels: Mapping[str, str]) -> bool:
    return rule.connection_id in {None, connection_id} and all(
        labels.get(name, "").casefold() == value.casefold() for name, value in rule.labels.items()
    )
