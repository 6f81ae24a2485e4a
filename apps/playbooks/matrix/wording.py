"""Display text for the rows of the decision matrix."""

from __future__ import annotations

from apps.playbooks.definition.guidance import DecisionRule
from apps.playbooks.definition.vocabulary import Recommendation, RollbackScope, Symptom
from rollback_portal.sdk.durations import format_duration

SYMPTOM_LABELS = {
    Symptom.OUTAGE: "Full outage",
    Symptom.SIGN_IN: "Sign-in failures",
    Symptom.PAYMENTS: "Payment failures",
    Symptom.DATA: "Data loss or corruption",
    Symptom.SECURITY: "Security vulnerability",
    Symptom.ERRORS: "Request errors",
    Symptom.SLOW: "Slow performance",
    Symptom.FEATURE: "Broken feature",
    Symptom.APPEARANCE: "Visual defect",
    Symptom.SETTINGS: "Misconfiguration",
}
REACH_LABELS = {
    RollbackScope.FEATURE: "a feature",
    RollbackScope.SETTINGS: "settings",
    RollbackScope.APPLICATION: "the whole application",
    RollbackScope.DATA: "data",
}
RECOMMENDATION_LABELS = {
    Recommendation.THIS: "Roll back",
    Recommendation.HOTFIX: "Hotfix",
    Recommendation.LATER: "Fix in a regular release",
}


def describe_conditions(rule: DecisionRule) -> str:
    """Describe when a rule matches: "Request errors, affecting more than 10% of users"."""
    clauses = []
    if symptoms := rule.symptoms:
        first_label, *other_labels = [SYMPTOM_LABELS[symptom] for symptom in symptoms]
        lowercase_labels = [label.lower() for label in other_labels]
        clauses.append(" or ".join([first_label, *lowercase_labels]))
    if percent_text := format_percent_range(rule.affected_users_above_percent, rule.affected_users_up_to_percent):
        clauses.append(f"affecting {percent_text} of users")
    if error_text := format_percent_range(rule.error_rate_above_percent, rule.error_rate_up_to_percent):
        clauses.append(f"error rate {error_text}")
    if rule.time_to_fix_above_minutes:
        clauses.append(f"time to fix over {format_duration(rule.time_to_fix_above_minutes * 60)}")
    if rule.no_workaround:
        clauses.append("no workaround")
    description = ", ".join(clauses) or "always"
    return description[:1].upper() + description[1:]


def format_percent_range(above: float | None, up_to: float | None) -> str:
    """Format a range as "more than 50%", "at most 10%" or "10 to 50%". Return "" for the full range."""
    has_upper_limit = up_to not in (None, 100)
    if above and has_upper_limit:
        return f"{above:g} to {up_to:g}%"
    if above is not None:  # including 0, which reads "more than 0%"
        return f"more than {above:g}%"
    return f"at most {up_to:g}%" if has_upper_limit else ""
