"""Finds the tokens, links, secrets and other access, apart from users and their roles, that a restore revived."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from typing import Any

from apps.accounts import events as account_events
from apps.accounts.models import Token
from apps.approvals import events as approval_events
from apps.approvals.models import Rule
from apps.approvals.rule_lifecycle import retire_rule
from apps.approvals.rules.descriptions import requires_approval
from apps.chat import events as chat_events
from apps.chat.accounts import unlink_account
from apps.core.clock import frozen_at
from apps.deployments.models import MonitoringHeaders
from apps.detection import events as detection_events
from apps.detection.models import PreApproval
from apps.detection.pre_approvals import lifecycle as pre_approvals
from apps.drills import events as drill_events
from apps.drills.models import Calendar
from apps.notifications import events as notification_events
from apps.notifications.audiences import EXTERNAL_AUDIENCES
from apps.notifications.models import ChatAccount, Device
from apps.notifications.people.devices import deactivate_device
from apps.notifications.scoped_channels import CHAT_ROLE
from apps.people.access.tokens import revoke_token
from apps.portal.backup.revocations.kinds import CREDENTIAL_KINDS
from apps.portal.backup.revocations.revocation import Revocation, refuse, repeat_event, require_readable, update_row
from apps.portal.backup.revocations.snapshot import Snapshot
from apps.postmortems import events as postmortem_events
from apps.postmortems.models import Postmortem
from apps.providers import events as provider_events
from apps.providers.connections import lifecycle as connection_lifecycle
from apps.providers.connections.changes import track_change
from apps.providers.models import Connection, Runner
from apps.providers.runner_environments import is_covered
from apps.providers.runners import jobs
from apps.providers.runners.lifecycle import revoke_runner
from apps.status_pages import events as status_events
from apps.status_pages.models import Link, Route, StatusPage
from apps.timeline.audit_log import SYSTEM, get_events_about
from apps.timeline.event_kinds import EventKind
from apps.timeline.isolation.foreign_keys import OrganisationRow
from apps.timeline.models import Event
from apps.webhooks import events as webhook_events
from apps.webhooks.models import WebhookEndpoint

# These revoke a person's tokens without an event for each token.
TOKEN_OWNER_KINDS = (
    account_events.ACCOUNT_RECLAIMED,
    account_events.PASSWORD_CHANGED,
    account_events.PERSON_DEACTIVATED,
)
REPLACED_RULE_MESSAGE = (
    "The backup lacks the rule that replaced it, so its channel would get internal messages. Add that rule again, "
    "then delete this one."
)
REQUIRED_APPROVERS_MESSAGE = (
    "It requires approvers, and the backup may lack the rule that replaced it. If it is not needed, retire it at "
    "/rules/."
)


@dataclass(frozen=True)
class PermanentEnd:
    """Access that ends for good when `field` gets a time. `action` is a template for the `row`.

    `end` is its lifecycle function. Without one, the field is set and the original event is recorded again.
    """

    model: type[OrganisationRow]
    field: str
    event_kind: EventKind
    action: str
    end: Callable[..., object] | None = None


PERMANENT_ENDS = (
    PermanentEnd(
        Token, "revoked_at", account_events.TOKEN_REVOKED, "revoke the token “{row.name}” ({row.prefix})", revoke_token
    ),
    PermanentEnd(Runner, "revoked_at", provider_events.RUNNER_REVOKED, "revoke the runner “{row.name}”", revoke_runner),
    PermanentEnd(Link, "revoked_at", status_events.LINK_REVOKED, "revoke a share link for {row.incident.reference}"),
    PermanentEnd(Calendar, "revoked_at", drill_events.CALENDAR_REVOKED, "revoke the calendar feed “{row.name}”"),
    PermanentEnd(Route, "retired_at", status_events.ROUTE_RETIRED, "delete the notification rule “{row.name}”"),
    PermanentEnd(
        ChatAccount,
        "ended_at",
        chat_events.CHAT_UNLINKED,
        "unlink the chat account of {row.person.email}",
        unlink_account,
    ),
    PermanentEnd(
        Device,
        "ended_at",
        notification_events.DEVICE_REMOVED,
        "remove the device “{row.name}” of {row.person.email}",
        deactivate_device,
    ),
    PermanentEnd(
        PreApproval,
        "ended_at",
        detection_events.PRE_APPROVAL_ENDED,
        "end the pre-approval of “{row.revision.playbook.name}” in {row.approval_request.environment}",
        partial(pre_approvals.end, reason="it was ended after the restored backup was created"),
    ),
    PermanentEnd(
        Connection,
        "removed_at",
        provider_events.REMOVED,
        "remove the connection “{row.name}”",
        connection_lifecycle.remove,
    ),
)


def find_permanent_ends(snapshot: Snapshot) -> Iterator[Revocation]:
    """These cannot be undone, so they apply even if the replaced database is older than the backup."""
    for kind in PERMANENT_ENDS:
        end_times = {pk: getattr(row, kind.field) for pk, row in snapshot.get_rows(kind.model).items()}
        for row in kind.model._base_manager.filter(**{kind.field: None}):
            event = snapshot.find_event(row, kind.event_kind)
            # Erasing its owner deletes the row, and that erasure may be skipped or refused.
            if event is None and row.pk not in end_times and isinstance(row, Token) and row.person:
                event = snapshot.find_event(row.person, account_events.PERSON_ERASED)
            if ended_at := end_times.get(row.pk, event.occurred_at if event else None):
                if event is None and isinstance(row, Token) and row.person:
                    causes = snapshot.list_events(row.person, *TOKEN_OWNER_KINDS)
                    event = next((cause for cause in causes if cause.occurred_at >= ended_at), None)
                apply: Callable[[], object] = partial(_end_permanently, kind, row, ended_at, event)
                if isinstance(row, Route) and _would_expose_channel(row, snapshot):
                    apply = partial(refuse, REPLACED_RULE_MESSAGE)
                is_skippable = kind.event_kind not in CREDENTIAL_KINDS
                yield Revocation(row, kind.action.format(row=row), apply, event, ended_at, is_skippable=is_skippable)


def _would_expose_channel(route: Route, snapshot: Snapshot) -> bool:
    """Return whether an environment's chat stayed external only through rules that the backup lacks."""
    if route.audience not in EXTERNAL_AUDIENCES or not route.connection.uses.filter(role=CHAT_ROLE).exists():
        return False
    successor_ids = [
        pk
        for pk, former in snapshot.get_rows(Route).items()
        if former.connection_id == route.connection_id
        and former.audience in EXTERNAL_AUDIENCES
        and former.retired_at is None
    ]
    return bool(successor_ids) and not Route.objects.filter(pk__in=successor_ids).exists()


def _end_permanently(kind: PermanentEnd, row: OrganisationRow, ended_at: datetime, event: Event | None) -> None:
    if kind.end:
        with frozen_at(ended_at):  # triggers reject a later correction of the time for runners and pre-approvals
            kind.end(row, by=SYSTEM)
    else:
        repeat_event(event, row)
    original_time: dict[str, Any] = {kind.field: ended_at}
    kind.model._base_manager.filter(pk=row.pk).exclude(**original_time).update(**original_time)


def find_retired_rules(snapshot: Snapshot) -> Iterator[Revocation]:
    """Retire waivers again. Retiring any other rule could leave a change with fewer approvers than before."""
    for rule in Rule.objects.exclude(active=False, awaited_role=""):
        if event := snapshot.find_event(rule, approval_events.RULE_RETIRED):
            if requires_approval(rule):
                action = f"retire the approval rule “{rule.name}”"
                yield Revocation(rule, action, partial(refuse, REQUIRED_APPROVERS_MESSAGE), event)
            else:
                yield Revocation(rule, f"retire the waiver “{rule.name}”", partial(retire_rule, rule, by=SYSTEM), event)


def find_runner_changes(snapshot: Snapshot) -> Iterator[Revocation]:
    former_runners = snapshot.get_rows(Runner)
    for runner in Runner.objects.filter(pk__in=list(former_runners), revoked_at=None):
        former = former_runners[runner.pk]
        event = snapshot.find_event(runner, provider_events.RUNNER_ENROLLED, provider_events.RUNNER_TOKEN_ISSUED)
        if snapshot.is_later(runner, event):
            advice = "(issue a new enrolment token to enrol it again)"
            enrolment = snapshot.find_event(runner, provider_events.RUNNER_ENROLLED)
            # A redacted snapshot has no hashes, so only the event shows that another machine was enrolled.
            is_replaced = snapshot.is_later(runner, enrolment) or not snapshot.is_redacted
            if runner.token_hash not in (None, former.token_hash) and is_replaced:
                action = f"disconnect the replaced machine of the runner “{runner}” {advice}"
                apply = partial(_disconnect_runner, runner)
                yield Revocation(runner, action, apply, enrolment or event, is_skippable=False)
            if runner.enrolment_token_hash not in (None, former.enrolment_token_hash):
                action = f"revoke the used or replaced enrolment token of the runner “{runner}” {advice}"
                apply = partial(update_row, runner, None, enrolment_token_hash=None, enrolment_expires_at=None)
                yield Revocation(runner, action, apply, event, is_skippable=False)

        event = snapshot.find_event(runner, provider_events.RUNNER_CHANGED)
        environment_ids = [pk for pk in runner.environment_ids if pk in former.environment_ids]
        patterns = [
            pattern
            for pattern in dict.fromkeys([*runner.environments, *former.environments])
            if is_covered(pattern, runner.environments) and is_covered(pattern, former.environments)
        ]
        is_narrowed = environment_ids != runner.environment_ids or not set(runner.environments) <= set(patterns)
        if is_narrowed and snapshot.is_later(runner, event):
            unused_patterns = [pattern for pattern in runner.unused_patterns if pattern in patterns]
            apply = partial(
                update_row,
                runner,
                event,
                environments=patterns,
                environment_ids=environment_ids,
                unused_patterns=unused_patterns,
            )
            yield Revocation(runner, f"limit the runner “{runner}” to: {', '.join(patterns) or 'none'}", apply, event)


def _disconnect_runner(runner: Runner) -> None:
    """Postgres accepts a new token only from an enrolment, so the newer machine's token cannot be carried over."""
    update_row(runner, None, token_hash=None, encrypted_signing_key="")
    jobs.disconnect(runner, f"The runner “{runner}” was enrolled again.")


def find_replaced_credentials(snapshot: Snapshot) -> Iterator[Revocation]:
    former_connections = snapshot.get_rows(Connection)
    for connection in Connection.objects.filter(pk__in=list(former_connections), removed_at=None):
        former = former_connections[connection.pk]
        # Key rotation also changes the ciphertext, so the event is required.
        event = snapshot.find_event(connection, provider_events.CREDENTIALS_REPLACED)
        is_replaced = former.encrypted_credentials not in ("", connection.encrypted_credentials)
        if event and is_replaced and snapshot.is_later(connection, event):
            action = f"replace the credentials of the connection “{connection}”"
            apply: Callable[[], object] = partial(_replace_credentials, connection, former, event)
            advice = f"The connection “{connection}” has the backup's credentials again. Replace them if they leaked."
            yield Revocation(connection, action, apply, event, review_if_skipped=advice)

    if snapshot.has_table(MonitoringHeaders):
        for headers in MonitoringHeaders.objects.exclude(pk__in=list(snapshot.get_rows(MonitoringHeaders))):
            if snapshot.is_later(headers, None):
                apply = partial(refuse, "Enter or remove them in its monitoring settings.")
                yield Revocation(headers, f"replace the secret headers of {headers.environment}", apply, None)


def _replace_credentials(connection: Connection, former: Connection, event: Event) -> None:
    remedy = "Enter the credentials again."
    require_readable(former.encrypted_credentials, remedy)
    if (former.base_url, former.credentials_destination) != (connection.base_url, connection.credentials_destination):
        refuse(f"The newer credentials were entered for another destination. {remedy}")
    with track_change(connection):
        update_row(
            connection,
            event,
            encrypted_credentials=former.encrypted_credentials,
            credentials_expire_on=former.credentials_expire_on,
            version=connection.version + 1,
            checked_at=None,
            check_ok=None,
            findings=[],
        )


def find_webhook_changes(snapshot: Snapshot) -> Iterator[Revocation]:
    if not snapshot.has_table(WebhookEndpoint):
        return
    former_endpoints = snapshot.get_rows(WebhookEndpoint)
    for endpoint in WebhookEndpoint.objects.all():
        label = f"the webhook endpoint “{endpoint}”"
        former = former_endpoints.get(endpoint.pk)
        if former is None:
            event = snapshot.find_event(endpoint, webhook_events.DELETED)
            if snapshot.is_later(endpoint, event):
                yield Revocation(endpoint, f"delete {label}", partial(_delete_endpoint, endpoint, event), event)
            continue
        event = snapshot.find_event(endpoint, webhook_events.DISABLED)
        if former.disabled_reason and not endpoint.disabled_reason and snapshot.is_later(endpoint, event):
            apply = partial(update_row, endpoint, event, disabled_reason=former.disabled_reason)
            yield Revocation(endpoint, f"disable {label}", apply, event)
        event = snapshot.find_event(endpoint, webhook_events.ROTATED)
        if event and former.ciphertext not in ("", endpoint.ciphertext) and snapshot.is_later(endpoint, event):
            apply = partial(_rotate_secret, endpoint, former, event)
            advice = f"The backup's secret signs the requests to {label} again. Rotate it if it leaked."
            yield Revocation(endpoint, f"rotate the secret of {label}", apply, event, review_if_skipped=advice)


def _delete_endpoint(endpoint: WebhookEndpoint, event: Event | None) -> None:
    repeat_event(event, endpoint)
    WebhookEndpoint.objects.filter(pk=endpoint.pk).delete()


def _rotate_secret(endpoint: WebhookEndpoint, former: WebhookEndpoint, event: Event) -> None:
    require_readable(former.ciphertext, "Rotate it again.")
    update_row(endpoint, event, ciphertext=former.ciphertext)


def find_withdrawn_publications(snapshot: Snapshot) -> Iterator[Revocation]:
    closed_page_ids = [pk for pk, page in snapshot.get_rows(StatusPage).items() if not page.open]
    for page in StatusPage.objects.filter(pk__in=closed_page_ids, open=True):
        event = snapshot.find_event(page, status_events.PAGE_CLOSED)
        if snapshot.is_later(page, event):
            yield Revocation(page, "unpublish the status page", partial(update_row, page, event, open=False), event)

    # Sharing is stored only as events. One that began again later may cover a revision that the backup lacks.
    unshared_events = {event.subject_id: event for event in snapshot.list_later_events(postmortem_events.UNSHARED)}
    for postmortem in Postmortem.objects.filter(pk__in=list(unshared_events)):
        decisions = get_events_about(postmortem).filter(
            kind__in=[postmortem_events.SHARED.name, postmortem_events.UNSHARED.name]
        )
        if decisions.order_by("id").values_list("kind", flat=True).last() == postmortem_events.SHARED.name:
            event = unshared_events[str(postmortem.pk)]
            action = f"stop sharing the post-mortem of {postmortem.incident.reference}"
            yield Revocation(postmortem, action, partial(repeat_event, event, postmortem), event)
