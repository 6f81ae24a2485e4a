"""Per-organisation rules that map alerts to incidents. An alert that matches no rule is only stored."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple, TypedDict
from uuid import UUID

from django.db import transaction
from django.db.models import Q
from django.utils import timezone

from apps.accounts.models import Organisation
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import Actor, may
from apps.core.exceptions import InvalidInputError
from apps.deployments.models import Environment
from apps.deployments.services import require_active
from apps.detection import events
from apps.detection.models import AlertOutcome, AlertRule
from apps.incidents.lifecycle import parse_severity
from apps.providers.models import Connection
from apps.timeline.audit_log import record_event
from rollback_portal.sdk.alerts import MAX_LABEL_LENGTH, clean_text, get_monitoring_failure

MAX_LABELS = 10


class LabelMismatch(TypedDict):
    """A label that a rule requires, as stored in `Alert.mismatch`. `actual` is None if the alert does not have it."""

    name: str
    expected: str
    actual: str | None


@dataclass(frozen=True)
class RuleMatch:
    """The rule that applies to an alert, or why none does. The fields are those of `Alert`."""

    outcome: AlertOutcome
    rule: AlertRule | None = None
    mismatch: dict[str, object] = field(default_factory=dict)


@transaction.atomic
def create_rule(organisation: Organisation, *, by: Actor, **fields: Any) -> AlertRule:
    """Save a rule. It takes the arguments of `build_rule`, and raises the same errors."""
    rule = build_rule(organisation, by=by, **fields)
    rule.save(force_insert=True)
    record_event(events.RULE_CREATED, rule, by=by, says=describe_rule(rule))
    return rule


@transaction.atomic  # for the lock that `require_active` takes
def build_rule(
    organisation: Organisation,
    *,
    by: Actor,
    environment: Environment,
    severity: str,
    connection: Connection | None = None,
    labels: Mapping[str, str] | None = None,
    externally_visible: bool = False,
) -> AlertRule:
    """Validate and return a rule by which alerts with these labels declare an incident in an environment.

    It is not saved, so that it can be tested against an alert first. Raises `ForbiddenError` or `InvalidInputError`.
    """
    may(by, ADMINISTER).raise_if_denied()
    require_active(environment)
    severity = parse_severity(organisation.pk, severity)
    clean_labels = {clean_text(name): clean_text(value) for name, value in (labels or {}).items()}
    has_blank_label = any(not name or not value for name, value in clean_labels.items())
    if len(clean_labels) > MAX_LABELS or has_blank_label:
        raise InvalidInputError(
            f"Enter at most {MAX_LABELS} labels, each with a value of at most {MAX_LABEL_LENGTH} characters.",
            field="labels",
        )
    if connection is None and not clean_labels:
        raise InvalidInputError("Select an alert source or enter at least one label.", field="labels")
    return AlertRule(
        organisation=organisation,
        connection=connection,
        labels=clean_labels,
        environment=environment,
        severity=severity,
        externally_visible=externally_visible,
        created_by_id=by.pk,
    )


@transaction.atomic
def retire_rule(rule: AlertRule, *, by: Actor) -> AlertRule:
    """Retire a rule so that it declares no more incidents. Existing incidents are unaffected. Idempotent."""
    may(by, ADMINISTER).raise_if_denied()
    rule = AlertRule.objects.select_for_update().get(pk=rule.pk)
    if rule.retired_at is None:
        rule.retired_at = timezone.now()
        rule.save(update_fields=["retired_at"])
        record_event(events.RULE_RETIRED, rule, by=by, says=describe_rule(rule))
    return rule


def describe_rule(rule: AlertRule) -> str:
    """Return the rule as a sentence."""
    source = rule.connection.name if rule.connection else "any source"
    labels = " and ".join(f"{name} = {value}" for name, value in sorted(rule.labels.items()))
    label_clause = f" with {labels}" if labels else ""
    return f"alerts from {source}{label_clause} declare a {rule.severity} incident in {rule.environment}"


def list_rules(connection: Connection) -> list[AlertRule]:
    """Return the rules for the connection's alerts, including those of archived environments."""
    rules = AlertRule.objects.filter(organisation_id=connection.organisation_id, retired_at=None)
    return list(rules.filter(Q(connection=None) | Q(connection=connection)).select_related("environment__service"))


def match_alert(rules: Iterable[AlertRule], connection_id: UUID, labels: Mapping[str, str]) -> RuleMatch:
    """Return the best rule that matches an alert's source and labels or, if none does, the reason."""
    candidates = [rule for rule in rules if rule.connection_id is None or rule.connection_id == connection_id]
    # An alert about the monitoring itself, such as "no data", matches only rules whose labels ask for such alerts.
    is_monitoring_failure = bool(get_monitoring_failure(labels))
    if is_monitoring_failure:
        candidates = [rule for rule in candidates if get_monitoring_failure(rule.labels)]
    if not candidates:
        return RuleMatch(AlertOutcome.MONITORING_FAILURE if is_monitoring_failure else AlertOutcome.NO_RULES)

    matches = [rule for rule in candidates if _has_labels(rule, labels)]
    if matches:
        best_rule = min(matches, key=_rank)
        outcome = AlertOutcome.ARCHIVED if best_rule.environment.archived_at else AlertOutcome.INCIDENT
        return RuleMatch(outcome, best_rule)

    closest = _find_closest_rule(candidates, labels)
    outcome = AlertOutcome.MONITORING_FAILURE if is_monitoring_failure else AlertOutcome.LABEL_MISMATCH
    return RuleMatch(outcome, mismatch={"rule": str(closest.pk), "labels": compare_labels(closest, labels)})


def _find_closest_rule(rules: Iterable[AlertRule], labels: Mapping[str, str]) -> AlertRule:
    """Return the rule with the fewest mismatched labels. The rule with the most labels wins a tie."""
    return min(rules, key=lambda rule: (len(compare_labels(rule, labels)), -len(rule.labels)))


def compare_labels(rule: AlertRule, labels: Mapping[str, str]) -> list[LabelMismatch]:
    """Return the rule's labels that the alert does not have."""
    return [
        {"name": name, "expected": value, "actual": labels.get(name)}
        for name, value in rule.labels.items()
        if labels.get(name, "").casefold() != value.casefold()
    ]


def _has_labels(rule: AlertRule, labels: Mapping[str, str]) -> bool:
    return all(labels.get(name, "").casefold() == value.casefold() for name, value in rule.labels.items())


class RuleRank(NamedTuple):
    """The sort key of a matching rule. The lowest wins: active, most specific, most severe, visible to customers."""

    is_archived: bool
    accepts_any_source: bool
    negated_label_count: int
    severity: str
    is_internal: bool


def _rank(rule: AlertRule) -> RuleRank:
    """Return a sort key that is lowest for the best of several matching rules.

    In order, prefer an active environment, a specific source, more labels, a higher severity and customer visibility.
    """
    return RuleRank(
        is_archived=rule.environment.archived_at is not None,
        accepts_any_source=rule.connection_id is None,
        negated_label_count=-len(rule.labels),
        severity=rule.severity,
        is_internal=not rule.externally_visible,
    )
