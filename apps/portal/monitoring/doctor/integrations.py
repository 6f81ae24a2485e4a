"""Checks of what is configured outside the portal: runners, monitored sites, alert senders and identity providers.

They read only stored results, and call no provider.
"""

from __future__ import annotations

from collections.abc import Iterator

from apps.accounts.models import Organisation, ScimUser
from apps.deployments.models import Environment
from apps.detection.models import Alert
from apps.health.round_queries import find_latest_round
from apps.providers.connections.findings import parse_findings
from apps.providers.models import Connection, Runner
from apps.providers.runners import describe_unsupported_version
from rollback_portal.distribution import VERSION, is_older
from rollback_portal.sdk.shared.runner_hosting import UPGRADE_INSTRUCTION
from rollback_portal.text import format_count


def check_runner_versions(organisation: Organisation) -> Iterator[str]:
    runners = Runner.objects.filter(organisation=organisation, revoked_at=None).exclude(enrolled_at=None)
    for runner in runners.order_by("name"):
        if problem := describe_unsupported_version(runner):
            yield problem
        elif is_older(runner.version, VERSION):
            yield (
                f"The runner “{runner}” is older than {VERSION}, so it may misjudge a release's health or schema. "
                f"{UPGRADE_INSTRUCTION}"
            )


def check_service_roles(organisation: Organisation) -> Iterator[str]:
    """Repeat the runners' warnings about which containers a rollback would switch."""
    for connection in Connection.objects.active_in(organisation).exclude(runner=None):
        for finding in parse_findings(connection.findings):
            if finding.code == "roles" and finding.level == "warning":
                yield f"The last check of “{connection}” reported: {finding.message}"


def check_monitored_paths(organisation: Organisation) -> Iterator[str]:
    """Report the sites whose last synthetic check counted no response. The round's detail includes the remedy."""
    environments = Environment.objects.active().filter(organisation=organisation).exclude(public_url="")
    for environment in environments.select_related("service"):
        latest = find_latest_round(environment)
        if latest and not latest.requests:
            yield f"The last synthetic check of {environment} measured nothing. {latest.detail}"


def check_datadog_payloads(organisation: Organisation) -> Iterator[str]:
    for connection in Connection.objects.active_in(organisation).filter(provider="datadog"):
        latest = Alert.objects.filter(connection=connection).order_by("received_at").last()
        if latest and not latest.series:
            yield (
                f"The last alert from “{connection}” did not identify its monitor, so a lost recovery would leave it "
                'firing. Include "monitor": "$ALERT_ID" and "scope": "$ALERT_SCOPE" in the webhook\'s payload. The '
                "next alert clears this warning."
            )


def check_scim_identifiers(organisation: Organisation) -> Iterator[str]:
    users = ScimUser.objects.filter(organisation=organisation, is_deleted=False, person__active=True)
    reusable_count = 0
    for external_id, email in users.values_list("external_id", "person__email"):
        address = email.lower()
        if external_id and external_id.lower() in (address, address.partition("@")[0]):
            reusable_count += 1
    if reusable_count:
        yield (
            f"SCIM's externalId is taken from the email address of {format_count(reusable_count, 'user')}, so a new "
            "employee could get a leaver's account. Map it to an ID that is never reused, such as objectId, then "
            "approve the new IDs in the portal."
        )
