"""One template for each kind of condition. No I/O."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from http import HTTPStatus

from apps.health.conditions.figures import SIGNED_OUT, CheckFigures, EdgeFigures, ProcessFigures
from apps.health.conditions.signals import SIGNAL_TEMPLATES
from apps.health.models import Condition, ConditionKind
from apps.health.signals import format_percent
from rollback_portal.runner.network.edge_failures import DESCRIPTIONS, EdgeFailure

# The other descriptions are already in the past tense.
PAST_DESCRIPTIONS = {
    EdgeFailure.CERTIFICATE_EXPIRED: "The certificate of {host} had expired",
    EdgeFailure.CERTIFICATE_MISMATCH: "The certificate of {host} was for another host name",
    EdgeFailure.CERTIFICATE_NOT_YET_VALID: "The certificate of {host} was not valid yet",
    EdgeFailure.CERTIFICATE_UNTRUSTED: "The certificate of {host} was not trusted",
    EdgeFailure.NETWORK: "The portal could not reach {host}",
    EdgeFailure.POLICY: "The portal's egress policy blocked {host}",
}


def _describe_checks(condition: Condition, is_current: bool) -> str:
    figures = CheckFigures.from_condition(condition)
    returns, fail = ("returns", "fail") if is_current and figures.is_repeated else ("returned", "failed")
    # Without an error status, it may be a timeout or missing text.
    has_status = figures.status is not None and figures.status >= HTTPStatus.BAD_REQUEST
    share = format_percent(figures.percent) if figures.is_repeated else f"{figures.failures:,}"
    if not condition.subject:
        return f"{share} of the checks {fail}."
    if has_status:
        return f"`{condition.subject}` {returns} {figures.status}. {share} of its checks {fail}."
    return f"{share} of the checks of `{condition.subject}` {fail}."


def _describe_edge_failure(condition: Condition, is_current: bool) -> str:
    figures = EdgeFigures.from_condition(condition)
    if figures.code == SIGNED_OUT:
        return f"Checks {'cannot' if is_current else 'could not'} sign in to `{condition.subject}`."
    failure = EdgeFailure(figures.code)
    templates = DESCRIPTIONS if is_current else DESCRIPTIONS | PAST_DESCRIPTIONS
    return f"{templates[failure].format(host=figures.host or 'the site')}."


def _describe_process(condition: Condition, is_current: bool) -> str:
    is_crashing = is_current and ProcessFigures.from_condition(condition).is_crashing
    return f"`{condition.subject}` {'is' if is_crashing else 'was'} crashing."


# These kinds can stay open without being seen, so their templates also have a past tense.
MEASURED_TEMPLATES: Mapping[str, Callable[[Condition, bool], str]] = {
    ConditionKind.CHECKS: _describe_checks,
    ConditionKind.CERTIFICATE: _describe_edge_failure,
    ConditionKind.CONNECTION: _describe_edge_failure,
    ConditionKind.PROCESS: _describe_process,
}


def describe_condition(condition: Condition, *, is_current: bool = True) -> str:
    """Return the fact as a sentence that names its subject. The caller adds its time, in the reader's zone."""
    if condition.kind in MEASURED_TEMPLATES:
        return MEASURED_TEMPLATES[condition.kind](condition, is_current and condition.is_open)
    return SIGNAL_TEMPLATES[condition.kind](condition)
