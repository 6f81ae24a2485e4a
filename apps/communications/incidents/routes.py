"""Routes status updates to the recipient groups of their audience, once each and in posting order."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from django.conf import settings
from django.core.exceptions import ValidationError
from django.core.validators import validate_email
from django.db import IntegrityError, transaction
from django.utils import timezone

from apps.accounts.models import Organisation, Person
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import Principal, may
from apps.chat.role_mentions import resolve_mentions
from apps.chat.threads import enqueue_in_thread
from apps.communications.incidents.merged_incidents import list_target_incidents
from apps.core.clock import database_now
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.core.parsing.text import clean_multiline_text
from apps.deployments.models import Service
from apps.incidents.duplicates import build_incident_filter, raise_if_merged
from apps.incidents.events import CLIENTS_MARKED, IDENTIFIED, RECOVERY_STARTED
from apps.incidents.models import Client, Incident
from apps.incidents.states import IncidentState
from apps.notifications.audiences import is_internal_channel
from apps.notifications.formats import get_call_builder, get_chat_provider, get_message_role, is_email_provider
from apps.notifications.models import Notification
from apps.notifications.outbox import MAX_KEY_LENGTH, NotificationFields
from apps.notifications.scoped_channels import find_connection
from apps.notifications.time_format import format_local_time
from apps.providers import registry
from apps.providers.connections import DecryptionError, EncryptionKeysError, load_offline_config
from apps.providers.models import Connection
from apps.status_pages import events
from apps.status_pages.merged_instructions import filter_for_route
from apps.status_pages.models import NotifiedStatus, Route, RouteTiming, StatusPage, Update
from apps.status_pages.permissions import may_post_update
from apps.status_pages.public_urls import get_page_url
from apps.status_pages.route_matching import list_eligible_routes
from apps.status_pages.status_labels import MessageText
from apps.status_pages.subscribers import get_end_records, list_past_recipients, record_message, record_update
from apps.status_pages.updates import (
    AUDIENCE_LABELS,
    StatusPageEntry,
    format_message_text,
    get_resolution_text,
    list_receiving_audiences,
    list_restricted_updates,
    list_status_page_entries,
)
from apps.timeline.audit_log import record_event
from apps.timeline.consumers import event_handler
from apps.timeline.models import Event, Visibility
from rollback_portal.sdk.shared.post_only_chat import OutboundChat
from rollback_portal.sdk.shortening import has_loss_notice

MAX_UNLINKED_LENGTH = 900  # fits every chat, even if escaping doubles it
UNASSESSED_STATES = (IncidentState.INVESTIGATING,)


@event_handler("route status updates", events.UPDATE_POSTED, eager=True)
def route_posted_update(event: Event) -> None:
    route_update(Update.objects.get(pk=event.subject_id))


@transaction.atomic
def route_update(update: Update) -> int:
    """Queue an update, once, for each notification rule (route), chat channel and external status page that is due.

    Return the number of messages queued.
    """
    unrouted = Update.objects.select_for_update(of=("self",), no_key=True).filter(pk=update.pk, routed_at=None)
    locked_update = unrouted.select_related("incident").first()
    if locked_update is None:
        return 0

    queued_count = sum(_queue_for_route(route, locked_update) for route in list_due_routes(locked_update))
    queued_count += _resolve_for_past_routes(locked_update)
    Update.objects.filter(pk=locked_update.pk).update(routed_at=database_now())
    queued_count += _queue_for_channel(locked_update)
    queued_count += _resolve_status_page_entries(locked_update)
    return queued_count


def send_manually(update: Update, route: Route, *, by: Person) -> int:
    """Send an update on a route that would not receive it automatically.

    Raises ForbiddenError, or InvalidInputError if the route may not receive it, such as an internal update.
    """
    may_post_update(by, update.incident).raise_if_denied()
    raise_if_merged(update.incident, by)
    if route not in list_eligible_routes(update.incident, update.audience):
        raise InvalidInputError(f"{route.name} is not in this update's audience. Nothing was sent.", field="route")
    return _queue_for_route(route, update)


def list_due_routes(update: Update) -> list[Route]:
    """Return the notification rules that send the update as soon as it is published."""
    routes = list_eligible_routes(update.incident, update.audience)
    return [route for route in routes if _should_send_now(route, update)]


def _should_send_now(route: Route, update: Update) -> bool:
    """Return whether a notification rule (route) sends this update automatically, given its timing.

    A route that received an earlier update always receives the resolution, but not the automatic one as well.
    """
    if update.has_team_copy and route.audience == Visibility.INTERNAL:
        return False
    if update.phase == IncidentState.RESOLVED:
        if update.is_automatic and get_end_records(update.incident).filter(route=route).exists():
            return False
        earlier = Notification.objects.filter(build_incident_filter(update.incident_id), route=route)
        return earlier.exists() or route.timing == RouteTiming.AT_ONCE
    if route.timing == RouteTiming.ASSESSED:  # only once the cause is identified
        return update.phase not in UNASSESSED_STATES
    return route.timing == RouteTiming.AT_ONCE


@event_handler("send updates to waiting rules", IDENTIFIED, RECOVERY_STARTED, CLIENTS_MARKED)
def send_to_newly_due_routes(event: Event) -> int:
    """Send the latest external update to the notification rules (routes) that were waiting.

    A route waits either until the investigation ends, or until its client is marked as affected, which makes it
    eligible.
    """
    incident = event.incident
    assert incident is not None
    if incident.merged_into:
        if incident.merged_into.resolved_at:
            return 0  # no resolution would follow the duplicate's update
    elif incident.resolved_at and event.kind != CLIENTS_MARKED.name:  # clients can also be marked afterwards
        return 0
    latest_update = incident.updates.exclude(audience=Visibility.INTERNAL).order_by("-created_at").first()
    if latest_update is None:
        return 0
    has_investigation_ended = incident.state not in UNASSESSED_STATES
    due_routes = []
    for route in list_eligible_routes(incident, latest_update.audience):
        is_due_after_investigation = route.timing == RouteTiming.ASSESSED and has_investigation_ended
        is_for_affected_client = route.timing == RouteTiming.AT_ONCE and route.client_id is not None
        if is_due_after_investigation or is_for_affected_client:
            due_routes.append(route)

    sent = Notification.objects.filter(build_incident_filter(incident.pk), route__in=due_routes)
    notified_route_ids = set(sent.values_list("route_id", flat=True))
    return sum(_queue_for_route(route, latest_update) for route in due_routes if route.pk not in notified_route_ids)


def build_route_message(update: Update, route_audience: str, restricted: Collection[Update] = ()) -> MessageText:
    """Return the subject and body that a notification rule sends.

    An external rule gets a link only if a chat might have no room for the notice of data loss.
    """
    text = format_message_text(update, restricted)
    needs_link = route_audience == Visibility.INTERNAL or (len(text) > MAX_UNLINKED_LENGTH and has_loss_notice(text))
    link = _get_status_url(update.incident, route_audience) if needs_link else ""
    lines = (update.headline, text, _format_next_update(update), link)
    return MessageText(update.headline, "\n".join(line for line in lines if line))


def _get_status_url(incident: Incident, audience: str) -> str:
    """Return the page on which the audience can read the incident's updates, or "" if it has none."""
    if audience != Visibility.PUBLIC:
        return f"{settings.BASE_URL}{incident.status_url}"
    is_open = StatusPage.objects.filter(organisation_id=incident.organisation_id, open=True).exists()
    return f"{get_page_url(incident.organisation.slug)}#incident-{incident.pk}" if is_open else ""


def _resolve_for_past_routes(update: Update) -> int:
    """Tell the notification rules that received earlier updates, but not this resolution, that the incident is over.

    Pagers are skipped. The others get the standard text under the title that they last saw, because `update` was
    written for other readers. Return the number of messages queued.
    """
    queued_count = 0
    for route, title in get_routes_awaiting_resolution(update).items():
        subject = f"{update.phase_label}: {title}"
        message = MessageText(subject, f"{subject}\n{get_resolution_text(update.incident)}")
        queued_count += _queue_message(route, update, message, mentions=[])
        record_message(update.incident, [route], NotifiedStatus.ENDED, title=title)
    return queued_count


def get_routes_awaiting_resolution(update: Update) -> dict[Route, str]:
    """If the update is a resolution, return the notification rules that await it, with the title that they last saw."""
    if update.phase != IncidentState.RESOLVED:
        return {}
    title_by_route = {}
    for past_recipient in list_past_recipients(update.incident, subscriber_emails=()):
        route = past_recipient.recipient
        assert isinstance(route, Route)  # the empty `subscriber_emails` excludes subscribers
        is_in_audience = route.audience in list_receiving_audiences(update.audience)
        is_pager = get_message_role(route.connection.provider) == "paging"
        if is_in_audience and not is_pager and past_recipient.status != NotifiedStatus.ENDED:
            title_by_route[route] = past_recipient.title
    return title_by_route


@transaction.atomic
def _queue_for_route(route: Route, update: Update) -> int:
    """Queue an update for one notification rule, and record the rule as a recipient."""
    mentions = resolve_mentions(route.connection, update.text) if update.audience == Visibility.INTERNAL else []
    message = build_route_message(update, route.audience, filter_for_route(list_restricted_updates(update), route))
    queued_count = _queue_message(route, update, message, mentions)
    if queued_count:
        record_update(update, [route])
    return queued_count


def _queue_message(route: Route, update: Update, message: MessageText, mentions: Sequence[str]) -> int:
    fields: NotificationFields = {
        "route": route,
        "update": update,
        "recipients": route.recipients,
        "mentions": mentions,
    }
    queued_count = 0
    for incident in list_target_incidents(update, route.connection):  # may include merged duplicates
        fields["incident"] = incident
        # A copy for a merged duplicate needs its own key.
        suffix = "" if incident == update.incident else f":{incident.number}"
        deduplication_key = f"update:{update.pk}:{route.pk}{suffix}"
        queued_count += enqueue_in_thread(
            route.connection,
            message.body,
            deduplication_key=deduplication_key,
            scopes=(),
            subject=message.subject,
            **fields,
        )
    return queued_count


def find_channel_connection(update: Update) -> Connection | None:
    """Return the connection that posts an internal update in the chat channel that it names."""
    if not update.channel or update.audience != Visibility.INTERNAL:
        return None
    chat = find_connection("chat", update.incident, update.organisation_id)
    return chat if chat and is_internal_channel(chat, update.channel) else None


def ignores_channel(chat: Connection, channel: str) -> bool:
    """Return whether a message for `channel` would be posted in the connection's own channel instead."""
    provider = get_chat_provider(chat)
    if not isinstance(provider, OutboundChat):
        return False
    try:
        return not provider.can_post_in(load_offline_config(chat), channel)
    except DecryptionError, EncryptionKeysError:
        return True  # the safe assumption; sending reports the error


def names_default_channel(update: Update, chat: Connection) -> bool:
    if ignores_channel(chat, update.channel):
        return True
    return str(chat.settings.get("channel") or "").lstrip("#") == update.channel.lstrip("#")


def list_entries_to_resolve(update: Update) -> list[StatusPageEntry]:
    """If the update is a public resolution, return the entries that playbooks opened on external status pages."""
    is_public_resolution = update.phase == IncidentState.RESOLVED and update.audience == Visibility.PUBLIC
    return list_status_page_entries(update.incident) if is_public_resolution else []


def _queue_for_channel(update: Update) -> int:
    """Queue an internal update for the chat channel that it names. Return the number of messages queued."""
    chat = find_channel_connection(update)
    if chat is None:
        return 0
    is_default_channel = names_default_channel(update, chat)
    if is_default_channel and Notification.objects.filter(update=update, connection=chat).exists():
        return 0  # a notification rule already posts it in the connection's default channel
    mentions = resolve_mentions(chat, update.text)
    fields: NotificationFields = {"incident": update.incident, "update": update, "mentions": mentions}
    if not is_default_channel:
        fields["channel"] = update.channel
    return enqueue_in_thread(
        chat, format_message_text(update), deduplication_key=f"update:{update.pk}:channel", scopes=(), **fields
    )


def _resolve_status_page_entries(update: Update) -> int:
    """Post the resolution to each entry that a playbook opened on an external status page."""
    queued_count = 0
    for entry in list_entries_to_resolve(update):
        connection = Connection.objects.filter(pk=entry.connection_id, organisation_id=update.organisation_id).first()
        if connection:
            queued_count += enqueue_in_thread(
                connection,
                format_message_text(update),
                deduplication_key=f"update:{update.pk}:{entry.reference}"[:MAX_KEY_LENGTH],
                scopes=(),
                incident=update.incident,
                update=update,
                subject=update.incident.title,
                channel=entry.reference,  # for a status page, this field identifies the entry to update
            )
    return queued_count


def _format_next_update(update: Update) -> str:
    if update.next_update_at is None:
        return ""
    return f"Next update by {format_local_time(update.incident.organisation, update.next_update_at)}."


MAX_RECIPIENTS = 100


@transaction.atomic
def create_route(
    organisation: Organisation,
    *,
    by: Principal,
    name: str,
    audience: str,
    connection: Connection,
    recipients: Sequence[str] = (),
    timing: str = RouteTiming.AT_ONCE,
    customer_visible_only: bool = False,
    service: Service | None = None,
    client: Client | None = None,
) -> Route:
    """Create a notification rule (route), which sends an audience's incident updates through a connection.

    Raises ForbiddenError, InvalidInputError, or ApplicationError if the name is in use.
    """
    may(by, ADMINISTER).raise_if_denied()
    if audience not in Visibility.values:
        raise InvalidInputError("Audience must be internal, stakeholder or public.", field="audience")
    if timing not in RouteTiming.values:
        # "moment" is the name under which errors report the timing field.
        raise InvalidInputError(f"Timing must be one of: {', '.join(RouteTiming.values)}.", field="timing")
    provider = registry.get_provider(connection.provider)
    if get_call_builder(provider) is None:
        raise InvalidInputError(f"{provider.name} cannot receive notifications.", field="connection")
    emails = _clean_emails(recipients)
    if is_email_provider(provider.slug) and not emails:
        raise InvalidInputError("Enter at least one recipient email address.", field="recipients")
    if emails and not is_email_provider(provider.slug):
        raise InvalidInputError(f"{provider.name} does not send email. Remove the recipients.", field="recipients")
    try:
        with transaction.atomic():
            route = Route.objects.create(
                organisation=organisation,
                name=clean_multiline_text(name, "name", limit=120),
                audience=audience,
                timing=timing,
                connection=connection,
                recipients=emails,
                customer_visible_only=customer_visible_only,
                service=service,
                client=client,
            )
    except IntegrityError:
        raise ApplicationError(
            f"A notification rule named “{name.strip()}” already exists. Nothing was changed."
        ) from None
    audience_label = AUDIENCE_LABELS[Visibility(audience)]
    record_event(events.ROUTE_CREATED, route, by=by, name=route.name, whom=audience_label, connection=connection.name)
    return route


@transaction.atomic
def retire_route(route: Route, *, by: Principal) -> Route:
    """Stop automatic notifications on this route. Queued messages are still delivered. Idempotent."""
    may(by, ADMINISTER).raise_if_denied()
    route = Route.objects.select_for_update().get(pk=route.pk)
    if route.retired_at is None:
        route.retired_at = timezone.now()
        route.save(update_fields=["retired_at"])
        record_event(events.ROUTE_RETIRED, route, by=by, name=route.name)
    return route


def _clean_emails(raw_emails: Sequence[str]) -> list[str]:
    """Return the email addresses, trimmed and deduplicated. Raises InvalidInputError."""
    emails = list(dict.fromkeys(raw_email.strip() for raw_email in raw_emails if raw_email.strip()))
    if len(emails) > MAX_RECIPIENTS:
        raise InvalidInputError(
            f"A notification rule can have at most {MAX_RECIPIENTS} recipients. Add another rule for the rest.",
            field="recipients",
        )
    for email in emails:
        try:
            validate_email(email)
        except ValidationError:
            raise InvalidInputError(f"“{email[:80]}” is not a valid email address.", field="recipients") from None
    return emails
