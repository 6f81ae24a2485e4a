"""The templates of the conditions that synthetic checks and host reports show. No I/O."""

from __future__ import annotations

from http import HTTPStatus

from apps.health.conditions.figures import SIGNED_OUT, CheckFigures, EdgeFigures, ProcessFigures
from apps.health.models import Condition
from apps.health.signals import format_percent
from rollback_portal.runner.network.edge_failures import EdgeFailure
from rollback_portal.text import format_count


def describe_checks(condition: Condition, is_current: bool = True) -> str:
    figures = CheckFigures.from_condition(condition)
    returns, fail = ("returns", "fail") if is_current and figures.is_repeated else ("returned", "failed")
    # Without an error status, it may be a timeout or missing text.
    has_status = figures.status is not None and figures.status >= HTTPStatus.BAD_REQUEST
    rate = (
        f"{format_percent(figures.percent)} of checks"
        if figures.is_repeated
        else format_count(figures.failures, "check")
    )
    if not condition.subject:
        return f"{rate} {fail}."
    if has_status:
        return f"`{condition.subject}` {returns} {figures.status}. {rate} {fail}."
    return f"{rate} of `{condition.subject}` {fail}."


def describe_certificate(condition: Condition, is_current: bool = True) -> str:
    if not is_current:
        return "The site had an invalid certificate."
    return f"{EdgeFailure(EdgeFigures.from_condition(condition).code).describe()}."


def describe_connection(condition: Condition, is_current: bool = True) -> str:
    code = EdgeFigures.from_condition(condition).code
    if code == SIGNED_OUT:
        return f"Checks {'cannot' if is_current else 'could not'} sign in to `{condition.subject}`."
    return f"{EdgeFailure(code).describe()}." if is_current else "The portal could not reach the site."


def describe_process(condition: Condition, is_current: bool = True) -> str:
    is_crashing = is_current and ProcessFigures.from_condition(condition).is_crashing
    return f"`{condition.subject}` {'is crashing' if is_crashing else 'crashed'}."
