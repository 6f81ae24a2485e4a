"""Polls hosting providers every few seconds, so that changes made there are detected within 30 seconds."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

from apps.deployments.models import Environment
from apps.deployments.production import poll_schedule
from apps.deployments.production.host import HostReport, fetch_host_report, fetch_live_report
from apps.deployments.production.live_sync import (
    apply_host_report,
    get_served_reference,
    is_report_unchanged,
    refresh_host_timestamps,
)
from apps.providers.models import Connection

POLL_INTERVAL = timedelta(seconds=10)


def poll_now(environment: Environment) -> Environment:
    """Poll the provider, waiting at most 2.5 seconds, and return the environment with its live release updated.

    Must run outside a transaction. Without a provider or a response, the live release is unchanged.
    """
    report = fetch_host_report(environment, refresh=True)
    return apply_host_report(environment, report) if report else environment


def poll_due() -> int:
    """Poll every environment that is due and return how many. Concurrent workers share the round."""
    environments = poll_schedule.claim_due("next_poll_at", POLL_INTERVAL)
    reports = poll_schedule.fetch_reports(environments, fetch_live_report)
    unchanged = {
        environment.pk: report for environment, report in reports if report and is_report_unchanged(environment, report)
    }
    refresh_host_timestamps(unchanged)
    poll_schedule.save_each(
        [(environment, report) for environment, report in reports if report and environment.pk not in unchanged],
        _save_report,
    )
    return len(environments)


def handle_webhook(sender: Any, *, connection: Connection, **_: Any) -> None:
    """Make the connection's environments due for a poll, in the transaction that accepts the webhook."""
    environments = Environment.objects.filter(connections__role="hosting", connections__connection=connection)
    Environment.objects.filter(pk__in=environments.values("pk")).update(next_poll_at=None)


def _save_report(environment: Environment, report: HostReport) -> None:
    apply_host_report(environment, _add_deployment_details(environment, report))


def _add_deployment_details(environment: Environment, report: HostReport) -> HostReport:
    """If the live release is unregistered, fetch a full report that includes its commit, author and time."""
    references = {get_served_reference(report.live), report.live.moving_to} - {""} if report.live else set()
    if environment.deployments.filter(reference__in=references).count() == len(references):
        return report
    return fetch_host_report(environment, refresh=True) or report
