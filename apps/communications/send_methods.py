"""Selects how a queued notification is sent, from what it is about and where it goes."""

from __future__ import annotations

from collections.abc import Callable

from django.conf import settings

from apps.approvals.models import ApprovalState
from apps.chat.incident_channels import is_thread_root
from apps.chat.live_messages import get_public_replies
from apps.chat.sending import get_chat_method
from apps.communications import email_retries
from apps.communications.approvals.stale_requests import has_stale_plan
from apps.core.email_layout import render_email
from apps.incidents.models import Incident
from apps.incidents.states import IncidentState
from apps.notifications.audiences import REMEDY, explain_withholding, is_withheld
from apps.notifications.formats import (
    MessageContent,
    get_call_builder,
    get_chat_provider,
    get_issue_call_builder,
    is_email_provider,
)
from apps.notifications.kinds import NotificationKind
from apps.notifications.models import TELEPHONY_CHANNELS, Notification
from apps.notifications.send_methods import (
    SendMethod,
    add_optional_parameters,
    get_builtin_method,
    get_call_method,
    get_phone_method,
    reject,
    skip,
)
from apps.paging import external_pagers, pagerduty_incidents
from apps.paging.failure_notices import reduce_to_page
from apps.paging.page_links import get_acknowledgement_url, get_outgoing_text
from apps.paging.pagerduty_incidents import PAGING_ROLE
from apps.paging.state_text import refresh_state_text
from apps.providers import registry
from apps.providers.connections import load_config
from apps.status_pages.models import Update
from apps.timeline.models import Visibility
from rollback_portal.sdk.contract import (
    Outcome,
    OutcomeKind,
    Provider,
)

REQUEST_CLOSED_MESSAGE = "Not sent: the approval request was already closed."
NO_EXTERNAL_INCIDENT_MESSAGE = "No {name} incident is linked. Link one in the incident's notification log."
STATUS_BY_PHASE = {  # status names in Statuspage and Cachet
    IncidentState.INVESTIGATING: "investigating",
    IncidentState.IDENTIFIED: "identified",
    IncidentState.ROLLING_BACK: "identified",
    IncidentState.MONITORING: "monitoring",
    IncidentState.RESOLVED: "resolved",
}


def get_send_method(notification: Notification) -> SendMethod:
    """Return the send method for a notification. Raises if the connection's credentials cannot be decrypted."""
    # A message can be both a page and an approval request, and is then sent while either is needed.
    is_page_and_request = notification.page_level and notification.approval_request_id
    is_page_obsolete = external_pagers.is_obsolete(notification)
    if is_page_obsolete and not is_page_and_request:
        return skip("Not sent: the page was already acknowledged or closed.")
    if reason := _explain_unneeded_request(notification):
        if is_page_obsolete or not is_page_and_request:
            return skip(reason)
        reduce_to_page(notification)
    if email_retries.is_outdated(notification):
        earlier_error = notification.last_error if notification.person_id else ""  # a batch's error names subscribers
        return skip(f"Not sent: no longer current. {earlier_error}".strip())
    refresh_state_text(notification)
    connection = notification.connection
    if connection is None:
        return get_builtin_method(
            notification,
            get_outgoing_text(notification),
            get_acknowledgement_url(notification),
            get_acknowledgement_url(notification, "paging:page_callback"),
        )
    # A notification with a `trigger` acknowledges or resolves the page that the trigger sent to a paging service.
    if connection.removed_at:
        advice = " Update the incident at the pager manually." if notification.trigger_id else ""
        return reject(f"The connection was removed.{advice}")
    # The channel may have become external since the message was queued.
    if is_withheld(notification) and not (is_thread_root(notification) and get_public_replies(notification).exists()):
        return skip(f"Not sent: {explain_withholding(connection, notification.channel)} {REMEDY}")
    if chat_provider := get_chat_provider(connection):
        return get_chat_method(chat_provider, load_config(connection), notification)
    try:
        provider = registry.get_provider(connection.provider)
    except registry.UnknownProviderError:
        return reject(f"{connection.name} does not support notifications.")
    if notification.delivery_channel in TELEPHONY_CHANNELS:
        keypress_url = get_acknowledgement_url(notification, "paging:page_keypress")
        return get_phone_method(provider, notification, get_outgoing_text(notification), keypress_url)
    if notification.trigger:
        call = external_pagers.build_state_change_call(notification.trigger, notification.pager_state)
        return SendMethod(get_call_method(provider, connection, call).send)  # harmless twice, so it needs no lookup
    return _get_action_method(provider, notification)


def _explain_unneeded_request(notification: Notification) -> str:
    """Return why the message may no longer ask for a vote or a start, or ""."""
    if _is_request_closed(notification):
        return REQUEST_CLOSED_MESSAGE
    request = notification.approval_request
    return "Not sent: the plan is outdated." if notification.person_id and request and has_stale_plan(request) else ""


def _is_request_closed(notification: Notification) -> bool:
    """Return whether a personal message asks for a vote that is no longer needed. A voter is not phoned either."""
    approval_request = notification.approval_request
    is_by_phone = notification.delivery_channel in TELEPHONY_CHANNELS
    if approval_request is None or (notification.connection_id and not is_by_phone and not notification.page_level):
        return False
    if approval_request.state != ApprovalState.OPEN:
        return True
    return is_by_phone and approval_request.votes.filter(person=notification.person).exists()


def _get_action_method(provider: Provider, notification: Notification) -> SendMethod:
    """Return the method that sends the notification as a provider action, such as an email, a page or an issue."""
    connection = notification.required_connection
    build_call = get_call_builder(provider) or get_issue_call_builder(provider)
    if build_call is None:
        return reject(f"{connection.name} does not support notifications.")

    is_paging = provider.roles == (PAGING_ROLE,)
    get_thread = _get_external_incident_reference if is_paging else _get_first_message_reference
    content = _build_content(notification, get_thread)
    # At a paging service, a message without a status opens a new incident. Any other updates an existing one.
    updates_pager_incident = is_paging and bool(content.status)
    if updates_pager_incident and not content.external_reference:
        message = NO_EXTERNAL_INCIDENT_MESSAGE.format(name=connection.name)
        return SendMethod(lambda attempt: Outcome(OutcomeKind.NOT_SENT, message), contacts_destination=False)

    call = build_call(content)
    # The HTML version has no unsubscribe link unless the provider inserts one.
    can_send_html = not content.unsubscribe_urls or provider.inserts_unsubscribe_link
    if is_email_provider(provider.slug) and can_send_html:
        html = render_email(content.subject or content.title, content.text, sender=notification.organisation.name)
        call = add_optional_parameters(provider, call, html=html)
    if is_paging and not updates_pager_incident and (topic := notification.incident or notification.page):
        path = topic.get_absolute_url() if isinstance(topic, Incident) else topic.subject_url
        call = add_optional_parameters(provider, call, details=notification.text, url=settings.BASE_URL + path)
    return get_call_method(provider, connection, call)


def _build_content(notification: Notification, get_thread: Callable[[Notification, Incident], str]) -> MessageContent:
    """Build the content of a correction, a plain message or a status update.

    `get_thread` returns the provider's ID for the incident, to which a correction or an update is attached.
    """
    if notification.kind == NotificationKind.PAGER_UPDATE and notification.incident:
        # A correction must become a note at the paging service. Any internal message with a status other than
        # "resolved" does, so the status below is only a placeholder.
        thread = get_thread(notification, notification.incident)
        return MessageContent(
            notification.text, status="investigating", external_reference=thread, audience=Visibility.INTERNAL
        )
    if notification.update_id is None:
        return MessageContent(
            get_outgoing_text(notification),
            notification.subject,
            recipients=tuple(notification.recipients),
            unsubscribe_urls=tuple(notification.unsubscribe_urls),
        )
    update = Update.objects.select_related("incident").get(pk=notification.update_id)
    return _build_update_content(notification, update, get_thread)


def _build_update_content(
    notification: Notification, update: Update, get_thread: Callable[[Notification, Incident], str]
) -> MessageContent:
    """Build the content of a status update. `get_thread` returns the provider's ID for an incident."""
    incident = update.incident
    # The notification may be for a duplicate that was merged into this incident, and that has its own thread.
    thread = get_thread(notification, notification.incident or incident)
    return MessageContent(
        text=notification.text,
        subject=notification.subject,
        title=incident.title,
        status=STATUS_BY_PHASE[IncidentState(update.phase)],
        external_reference=thread,
        recipients=tuple(notification.recipients),
        unsubscribe_urls=tuple(notification.unsubscribe_urls),
        audience=notification.route.audience if notification.route else update.audience,
        details={
            "id": str(notification.pk),
            "incident": incident.reference,
            "title": incident.title,
            "phase": update.phase,
            "audience": update.audience,
            "told_at": update.created_at.isoformat(),
        },
    )


def _get_first_message_reference(notification: Notification, incident: Incident) -> str:
    """Return the provider's ID for the incident's first message, to which later updates are attached, or ""."""
    # An update to a specific entry of an external status page has no `route`, and stores the entry's ID in `channel`.
    targets_specific_entry = bool(notification.channel) and notification.route_id is None
    if targets_specific_entry:
        return notification.channel
    update_notifications = Notification.objects.filter(
        connection=notification.connection, incident=incident, update__isnull=False
    )
    with_reference = update_notifications.exclude(external_reference="").order_by("created_at")
    return with_reference.values_list("external_reference", flat=True).first() or ""


def _get_external_incident_reference(notification: Notification, incident: Incident) -> str:
    """Return the reference of the linked incident in the paging system, or an empty string."""
    reference = pagerduty_incidents.get_reference(incident, notification.required_connection)
    return reference or pagerduty_incidents.fetch_triggered_incident(incident, notification.required_connection)
