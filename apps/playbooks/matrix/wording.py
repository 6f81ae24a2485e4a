"""Display text for the rows of the decision matrix."""

from __future__ import annotations

from apps.playbooks.definition.guidance import DecisionRule
from apps.playbooks.definition.vocabulary import Recommendation, RollbackScope, Symptom

SYMPTOM_LABELS = {
    Symptom.OUTAGE: "Nothing works",
    Symptom.SIGN_IN: "Nobody can sign in",
    Symptom.PAYMENTS: "Payments fail",
    Symptom.DATA: "Data is wrong or lost",
    Symptom.SECURITY: "There is a security hole",
    Symptom.ERRORS: "Requests fail",
    Symptom.SLOW: "It is slow",
    Symptom.FEATURE: "A feature is broken",
    Symptom.APPEARANCE: "It looks wrong",
    Symptom.SETTINGS: "A setting is wrong",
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
    Recommendation.LATER: "Fix it with a usual release",
}


def describe_conditions(rule: DecisionRule) -> str:
    """Describe when a rule matches: "Requests fail, for more than 10 % of the users"."""
    clauses = []
    if rule.wrong:
        clauses.append(
            " or ".join(
                [SYMPTOM_LABELS[rule.wrong[0]], *(SYMPTOM_LABELS[symptom].lower() for symptom in rule.wrong[1:])]
            )
        )
    if percent_text := format_percent_range(rule.above_percent, rule.up_to_percent):
        clauses.append(f"for {percent_text} of the users")
    if rule.fix_above_minutes:
        clauses.append(f"a fix takes more than {format_minutes(rule.fix_above_minutes)}")
    if rule.no_workaround:
        clauses.append("there is no workaround")
    description = ", ".join(clauses) or "always"
    return description[:1].upper() + description[1:]


def format_percent_range(above: float | None, up_to: float | None) -> str:
    """Format a range as "more than 50 %", "at most 10 %" or "10 to 50 %". Return "" for the full range."""
    if above and up_to not in (None, 100):
        return f"{above:g} to {up_to:g} %"
    if above is not None:
        return f"more than {above:g} %"
    return f"at most {up_to:g} %" if up_to not in (None, 100) else ""


def format_minutes(minutes: int) -> str:
    """Format minutes as "45 min", "4 h" or "2 h 30 min"."""
    hours, remainder = divmod(minutes, 60)
    return " ".join(filter(None, (f"{hours} h" if hours else "", f"{remainder} min" if remainder or not hours else "")))
