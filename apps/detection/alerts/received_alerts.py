"""Reads received alerts for pages and the API: who may see them, what became of them, and how rules apply to them."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime
from enum import StrEnum
from typing import NamedTuple
from uuid import UUID

from django.db.models import Q

from apps.accounts.permissions import Principal, filter_by_visibility, get_internal_visibility
from apps.core.list_pages import split_query
from apps.detection.alerts import alert_rules
from apps.detection.models import Alert, AlertOutcome, AlertQuerySet, AlertRule
from apps.incidents.models import Incident
from apps.providers.models import Connection

MAX_OTHER_FIRINGS = 10
# Labels that usually describe a kind of alert, unlike those that name one instance of it.
RULE_LABEL_NAMES = ("alertname", "service", "component", "environment", "env", "severity", "monitoring_failure")


class RuleResult(StrEnum):
    """What a rule would do with an alert that arrived now."""

    APPLIES = "applies"
    OUTRANKED = "outranked"
    MONITORING_FAILURE = "monitoring_failure"
    LABEL_MISMATCH = "label_mismatch"
    OTHER_SOURCE = "other_source"


RULE_EXPLANATIONS = {
    RuleResult.APPLIES: "The rule matches, and no other rule takes precedence.",
    RuleResult.OUTRANKED: "The rule matches, but another matching rule takes precedence.",
    RuleResult.MONITORING_FAILURE: "The alert matches only rules that have the label monitoring_failure.",
    RuleResult.OTHER_SOURCE: "The rule is for another alert source.",
}


@dataclass(frozen=True)
class AlertSummary:
    """An alert as one viewer sees it. `incident` is None and `mismatches` is empty if they are hidden from them."""

    alert: Alert
    incident: Incident | None
    mismatches: Sequence[alert_rules.LabelMismatch]

    @property
    def explanation(self) -> str:
        """Which rule matched, or why none did."""
        alert = self.alert
        sentences = []
        if alert.outcome == AlertOutcome.MAINTENANCE:
            sentences.append(f"Maintenance: “{alert.suppressed_by}”.")
        elif alert.outcome == AlertOutcome.MONITORING_FAILURE:
            sentences.append(RULE_EXPLANATIONS[RuleResult.MONITORING_FAILURE])
        elif alert.outcome == AlertOutcome.NO_RULES:
            sentences.append(f"No alert rule covered {alert.connection.name} when the alert arrived.")

        is_near_miss = bool(alert.mismatch)  # `alert.rule` is then the closest rule, which did not match
        if self.mismatches:  # the near miss's labels, if this viewer may see them
            sentences.append(f"Closest rule: {describe_mismatches(self.mismatches)}")
        elif alert.rule and not is_near_miss:
            label = "Matched rule (since deleted)" if alert.rule.retired_at else "Matched rule"
            sentences.append(f"{label}: {alert_rules.describe_rule(alert.rule)}.")
        return " ".join(sentences)


@dataclass(frozen=True)
class RuleTest:
    """The result of testing one rule, saved or not, against an alert."""

    rule: AlertRule
    result: RuleResult
    mismatches: Sequence[alert_rules.LabelMismatch]

    @property
    def pk(self) -> UUID:
        """The pagination cursor."""
        return self.rule.pk

    @property
    def description(self) -> str:
        return alert_rules.describe_rule(self.rule)

    @property
    def explanation(self) -> str:
        return RULE_EXPLANATIONS.get(self.result) or describe_mismatches(self.mismatches)


class HistoryEntry(NamedTuple):
    """One change during a firing of an alert."""

    at: datetime
    kind: str
    text: str


def get_visible_alerts(viewer: Principal) -> AlertQuerySet:
    """Return the alerts in the viewer's services.

    An alert that matched no rule could be about any service, so only viewers with unrestricted access see it.
    """
    visibility = get_internal_visibility(viewer)
    alerts = filter_by_visibility(Alert.objects.filter(organisation_id=viewer.organisation_id), visibility)
    if not visibility.unrestricted:
        alerts = alerts.exclude(environment=None, incident=None)
    return alerts.select_related("connection", "environment__service").prefetch_related(
        "rule__connection", "rule__environment__service"
    )


def filter_alerts(
    alerts: AlertQuerySet, *, state: str | None, outcome: str | None, connection: Connection | None, q: str
) -> AlertQuerySet:
    """Apply the filters that are set. Each word of `q` must occur in the title, the ID or the labels."""
    if state:
        alerts = alerts.in_state(state)
    if outcome:
        alerts = alerts.filter(outcome=outcome)
    if connection:
        alerts = alerts.filter(connection=connection)
    for word in split_query(q.replace("=", " ")):  # a label typed as name=value is searched as two words
        alerts = alerts.filter(Q(title__icontains=word) | Q(key__icontains=word) | Q(labels__icontains=word))
    return alerts


def summarise(alerts: Sequence[Alert], viewer: Principal) -> list[AlertSummary]:
    """Return the summaries of alerts that the viewer may see, in one query."""
    visibility = get_internal_visibility(viewer)
    incident_ids = {alert.incident_id for alert in alerts if alert.incident_id}
    incidents = filter_by_visibility(Incident.objects.filter(pk__in=incident_ids), visibility).in_bulk()
    summaries = []
    for alert in alerts:
        # Mismatches reveal the closest rule, which can belong to any service, so they need unrestricted access.
        mismatches = alert.mismatch.get("labels", []) if visibility.unrestricted else []
        summaries.append(AlertSummary(alert, incidents.get(alert.incident_id), mismatches))
    return summaries


def list_history(alert: Alert) -> list[HistoryEntry]:
    """Return the alert's timeline, oldest first."""
    entries = [HistoryEntry(alert.received_at, "received", f"Received from {alert.connection.name}")]
    if alert.began_at:
        entries.append(HistoryEntry(alert.began_at, "started", "Started, according to the source"))
    if alert.ended_at:
        entries.append(HistoryEntry(alert.ended_at, "resolved", "Resolved"))
    else:
        if alert.changed_at:
            entries.append(HistoryEntry(alert.changed_at, "changed", "Labels last changed"))
        # The first notification sets both timestamps, but not to exactly the same instant.
        was_repeated = abs(alert.last_received_at - alert.received_at).total_seconds() >= 1
        if was_repeated:
            entries.append(HistoryEntry(alert.last_received_at, "repeated", "Last notification received"))
    return sorted(entries)


def list_other_firings(alert: Alert, viewer: Principal) -> list[AlertSummary]:
    """Return the latest other firings of the same alert, newest first."""
    firings = get_visible_alerts(viewer).filter(connection=alert.connection_id, key=alert.key).exclude(pk=alert.pk)
    return summarise(list(firings.order_by("-received_at")[:MAX_OTHER_FIRINGS]), viewer)


def evaluate_saved_rules(alert: Alert, viewer: Principal) -> list[RuleTest]:
    """Test the active rules that the viewer may see against the alert. The best matches come first."""
    rules = AlertRule.objects.filter(
        organisation_id=alert.organisation_id, retired_at=None, environment__archived_at=None
    ).select_related("connection", "environment__service")
    visible_rules = filter_by_visibility(rules, get_internal_visibility(viewer))
    tests = _evaluate(alert, visible_rules, alert_rules.list_rules(alert.connection))
    results_best_first = list(RuleResult)
    return sorted(tests, key=lambda test: (results_best_first.index(test.result), len(test.mismatches)))


def evaluate_draft_rule(alert: Alert, draft: AlertRule) -> RuleTest:
    """Test an unsaved rule against the alert, as if it had been added to the active rules."""
    return _evaluate(alert, [draft], [*alert_rules.list_rules(alert.connection), draft])[0]


def suggest_rule_labels(alert: Alert) -> dict[str, str]:
    """Return labels for a new rule that matches the alert."""
    labels = {name: alert.labels[name] for name in RULE_LABEL_NAMES if name in alert.labels}
    return labels or dict(sorted(alert.labels.items())[: alert_rules.MAX_LABELS])


def describe_mismatches(mismatches: Iterable[alert_rules.LabelMismatch]) -> str:
    """Return a sentence for each label from `compare_labels`."""
    sentences = []
    for label in mismatches:
        actual = "missing" if label["actual"] is None else f"“{label['actual']}”"
        sentences.append(f"Label “{label['name']}” must be “{label['expected']}”, but is {actual}.")
    return " ".join(sentences)


def _evaluate(alert: Alert, rules: Iterable[AlertRule], competing_rules: Iterable[AlertRule]) -> list[RuleTest]:
    """Test each of `rules` against the alert. A matching rule applies only if it is the best of `competing_rules`."""
    best_rule = alert_rules.match_alert(competing_rules, alert.connection_id, alert.labels).rule
    tests = []
    for rule in rules:
        mismatches = alert_rules.compare_labels(rule, alert.labels)
        if rule.connection_id is not None and rule.connection_id != alert.connection_id:
            result = RuleResult.OTHER_SOURCE
        elif mismatches:
            result = RuleResult.LABEL_MISMATCH
        elif alert_rules.match_alert([rule], alert.connection_id, alert.labels).rule is None:
            # Only one cause remains: the alert reports that monitoring itself failed, and the rule has not opted in
            # to such alerts with the monitoring_failure label.
            result = RuleResult.MONITORING_FAILURE
        elif rule == best_rule:
            result = RuleResult.APPLIES
        else:
            result = RuleResult.OUTRANKED
        tests.append(RuleTest(rule, result, mismatches))
    return tests
