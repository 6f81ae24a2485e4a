"""Renders a playbook's message template for an incident or a sample, with the functions that build real messages."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import timedelta
from uuid import UUID

from django.conf import settings
from django.utils import timezone

from apps.accounts.models import Organisation
from apps.approvals.permissions import get_role_names
from apps.chat.role_mentions import ROLE_MENTION_RE
from apps.communications.channels import format_channel_name
from apps.communications.incidents.routes import build_route_message
from apps.communications.preview_data import PreviewData
from apps.core.exceptions import InvalidInputError
from apps.core.ids import new_id
from apps.core.parsing.text import clean_multiline_text
from apps.deployments.models import EnvironmentConnection
from apps.incidents.impact import OpenPeriod
from apps.incidents.models import Incident
from apps.incidents.states import IncidentState
from apps.notifications.formats import get_message_role
from apps.notifications.outbox import sanitise_body, sanitise_subject
from apps.playbooks.definition import Definition, Message
from apps.playbooks.editor import Channel, Delivery, MessagePreview, Rendering, build_sample_values, reject_unusable
from apps.status_pages.models import Route, RouteTiming, StatusPage, Update
from apps.status_pages.public_urls import get_page_url
from apps.status_pages.status_page import list_entries
from apps.status_pages.subscribers import build_update_email
from apps.status_pages.updates import (
    DEFAULT_CADENCE_MINUTES,
    MAX_TEXT_LENGTH,
    VISIBLE_AUDIENCES,
    MessageTemplate,
    fill_template,
    find_placeholders,
)
from apps.timeline.models import Visibility
from rollback_portal.text import join_names

SAMPLE_INCIDENT_ID = UUID(int=0)
RULE_CHANNELS = {  # by connection role: channel, title, and destination in a sentence
    "chat": (Channel.CHAT, "Slack", "to a chat"),
    "mail": (Channel.EMAIL, "Email", "by email"),
    "status": (Channel.STATUS_PAGE, "External status page", "to an external status page"),
}


class TemplateRenderer:
    """Renders the message templates of one playbook. It reads the organisation's settings once, and writes nothing."""

    def __init__(self, organisation: Organisation, definition: Definition, data: PreviewData | None = None) -> None:
        """Without `data`, the previews use sample values."""
        self.organisation = organisation
        self.definition = definition
        self.data = data or PreviewData(build_sample_values(organisation, definition))
        self.values = self.data.values
        self.role_names = get_role_names(organisation.pk)
        self.routes = list(
            Route.objects.filter(organisation=organisation, retired_at=None).select_related("connection")
        )
        self.status_page = StatusPage.objects.filter(organisation=organisation).first() or StatusPage()
        self.has_chat = EnvironmentConnection.objects.filter(organisation=organisation, role="chat").exists()

    def render(self, message: Message) -> MessagePreview:
        """Return the template as each channel would show it once it is posted as a status update.

        The template need not be valid. Runs no queries.
        """
        if rejection := reject_unusable(self.definition, message.text, message.subject):
            return rejection
        template = fill_template(message, self.definition, self.values)
        try:
            text = clean_multiline_text(template.text, "text", limit=MAX_TEXT_LENGTH)
        except InvalidInputError as error:
            return MessagePreview(error=f"This message cannot be posted: {error.message}")
        update = self._build_update(template, text)
        renderings = [*self._render_chat(update), *self._render_email(update), *self._render_status_pages(update)]
        return MessagePreview(renderings, list(self._iter_notes(message, update)))

    def _build_update(self, template: MessageTemplate, text: str) -> Update:
        """Build a sample status update from the template. It is only previewed, so nothing is saved."""
        now = timezone.now()
        cadence = self.definition.update_cadence_minutes
        if not cadence and template.audience != Visibility.INTERNAL:
            cadence = DEFAULT_CADENCE_MINUTES[str(self.values["incident.severity"])]
        title = str(self.values["incident.title"])
        incident_id = self.data.incident.pk if self.data.incident else SAMPLE_INCIDENT_ID
        incident = Incident(id=incident_id, organisation=self.organisation, title=title)
        return Update(
            id=new_id(),
            organisation=self.organisation,
            incident=incident,
            audience=template.audience,
            phase=IncidentState.ROLLING_BACK,
            text=text,
            subject=template.subject,
            channel=template.channel,
            created_at=now,
            next_update_at=now + timedelta(minutes=cadence) if cadence else None,
        )

    def _render_chat(self, update: Update) -> Iterator[Rendering]:
        """Yield a preview for the chat notification rules, and one for the channel that the template names, if any."""
        has_rules = bool(self._list_routes(update, "chat"))
        if not update.channel:
            yield self._render_for_rules(update, "chat")  # without rules, it says that nothing is sent
            return
        if has_rules:
            yield self._render_for_rules(update, "chat")
        if self.has_chat:
            delivery = Delivery.ENABLED
            note = "Posted if the incident's environment has a chat connection."
        else:
            delivery = Delivery.NOT_CONFIGURED
            note = "No environment has a chat connection."
        channel_name = format_channel_name(update.channel)
        title = f"Slack {channel_name}"
        yield Rendering(Channel.CHAT, title, delivery, note, text=sanitise_body(update.text), recipients=channel_name)

    def _render_email(self, update: Update) -> Iterator[Rendering]:
        """Yield a preview of the email that notification rules send, then of the one that subscribers receive."""
        has_rules = bool(self._list_routes(update, "mail"))
        if update.audience == Visibility.INTERNAL:  # internal updates have no subscribers
            yield self._render_for_rules(update, "mail")  # without rules, it says that nothing is sent
            return
        if has_rules:
            yield self._render_for_rules(update, "mail")
        yield self._render_subscriber_email(update)

    def _render_subscriber_email(self, update: Update) -> Rendering:
        if update.audience == Visibility.PUBLIC:
            page_url = get_page_url(self.organisation.slug)
            subscribed_to = "the status page"
        else:
            page_url = settings.BASE_URL + update.incident.status_url
            subscribed_to = "the incident, but not of the public status page"
        subject, text = build_update_email(update, page_url)

        has_email_connection = bool(self.status_page.email_connection_id)
        if has_email_connection:
            delivery = Delivery.ENABLED
            note = f"Sent to subscribers of {subscribed_to}, with an unsubscribe link."
        else:
            delivery = Delivery.NOT_CONFIGURED
            note = "The status page has no email connection for subscribers."
        return Rendering(
            Channel.EMAIL,
            "Email to subscribers",
            delivery,
            note,
            sanitise_subject(subject),
            sanitise_body(text),
            "Subscribers",
        )

    def _render_status_pages(self, update: Update) -> Iterator[Rendering]:
        if update.audience == Visibility.INTERNAL:
            note = "Team updates do not appear on the public status page or to stakeholders."
            yield Rendering(Channel.STATUS_PAGE, "Status page", Delivery.NOT_IN_AUDIENCE, note)
        else:
            yield self._render_status_page(update)
        if self._list_routes(update, "status"):
            yield self._render_for_rules(update, "status")

    def _render_status_page(self, update: Update) -> Rendering:
        title = "Public status page"
        delivery = Delivery.ENABLED
        note = "Visible to everyone."
        if update.audience == Visibility.STAKEHOLDER:
            title = "Incident status page"
            note = "Stakeholder updates do not appear on the public status page."
        elif not self.status_page.open:
            delivery = Delivery.NOT_CONFIGURED
            note = "The status page is not public. Stakeholders still see the update."

        # Build the page's entries as if the incident had opened with this update and were still open.
        entries = list_entries(update.incident, [update], [OpenPeriod(update.created_at)])
        latest_entry = entries[0]
        return Rendering(
            Channel.STATUS_PAGE,
            title,
            delivery,
            note,
            subject=latest_entry.label,
            text=latest_entry.text,
            recipients="Everyone" if update.audience == Visibility.PUBLIC else "Stakeholders",
        )

    def _list_routes(self, update: Update, role: str) -> list[Route]:
        """Return the notification rules that may receive the update and send through `role`, such as "chat"."""
        return [
            route
            for route in self.routes
            if update.audience in VISIBLE_AUDIENCES[Visibility(route.audience)]
            and get_message_role(route.connection.provider) == role
        ]

    def _render_for_rules(self, update: Update, role: str) -> Rendering:
        """Preview what the notification rules (routes) send for `role`, which is "chat", "mail" or "status".

        If the rules have different audiences, show the message for the widest one.
        """
        channel, title, destination = RULE_CHANNELS[role]
        routes = self._list_routes(update, role)
        # `Visibility` is ordered from the narrowest audience to the widest.
        audience = max((route.audience for route in routes), key=Visibility.values.index, default=update.audience)
        subject, text = build_route_message(update, audience)
        recipients = "Matching notification rules"
        if not routes:
            note = f"No notification rule sends {update.audience} updates {destination}."
        elif all(route.timing == RouteTiming.BY_HAND for route in routes):
            note = "Sent only if someone selects the notification rule for this update."
            recipients = "Manually selected rules"
        else:
            note = "Sent if a notification rule matches the incident."
        return Rendering(
            channel,
            title,
            Delivery.ENABLED if routes else Delivery.NOT_CONFIGURED,
            note,
            subject=sanitise_subject(subject) if channel is Channel.EMAIL else "",
            text=sanitise_body(text),
            recipients=recipients,
        )

    def _iter_notes(self, message: Message, update: Update) -> Iterator[str]:
        """Yield notes on missing values, mentions and ignored fields. `update` is the template `message`, filled in."""
        for name in find_placeholders(f"{update.subject} {update.text}"):
            yield f"[[{name}]] has no value. The sender must replace it before posting."
        if update.audience == Visibility.INTERNAL:
            slugs = dict.fromkeys(ROLE_MENTION_RE.findall(update.text))
            roles = [self.role_names[slug] for slug in slugs if slug in self.role_names]
            if roles:
                yield f"In chat, this message mentions {join_names(roles, 'and')}."
        elif message.channel:
            yield f"Not posted in {message.channel}: only internal messages go to a named channel."
