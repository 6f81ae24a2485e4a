"""Previews an unsaved status update and its recipients, with the functions that deliver it."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from uuid import UUID

from apps.communications.channels import format_channel_name
from apps.communications.incidents import routes
from apps.incidents.impact import get_environments
from apps.incidents.models import Incident
from apps.notifications.formats import get_message_role
from apps.notifications.outbox import sanitise_body, sanitise_subject
from apps.playbooks.editor import Channel, Delivery, MessagePreview, Rendering
from apps.status_pages.models import Route, StatusPage, Update
from apps.status_pages.subscribers import build_update_email, get_subscriber_emails
from apps.status_pages.updates import format_message_text
from apps.timeline.models import Visibility
from rollback_portal.text import format_count


@dataclass
class Recipients:
    """Who is notified when an update is published."""

    visible_service_ids: set[UUID]  # the rules of other services are counted, but not named
    subscriber_emails: set[str] = field(default_factory=set)
    rules: set[Route] = field(default_factory=set)
    channel: str = ""  # a named chat channel that no rule posts in
    status_page_ids: set[str] = field(default_factory=set)  # connections with an entry that the update resolves

    @property
    def emails(self) -> set[str]:
        return {email.lower() for email in self.subscriber_emails.union(*(rule.recipients for rule in self.rules))}

    @property
    def count(self) -> int:
        """Each email address, chat channel and external service counts once."""
        connection_ids = {str(rule.connection_id) for rule in self.rules if not rule.recipients}
        return len(self.emails) + len(connection_ids | self.status_page_ids) + bool(self.channel)

    @property
    def includes_stakeholders(self) -> bool:
        has_external_rule = any(rule.audience != Visibility.INTERNAL for rule in self.rules)
        return bool(has_external_rule or self.subscriber_emails or self.status_page_ids)

    @property
    def labels(self) -> list[str]:
        labels = sorted(rule.name for rule in self.rules if rule.service_id in {None, *self.visible_service_ids})
        if hidden_count := len(self.rules) - len(labels):
            labels.append(format_count(hidden_count, "other notification rule"))
        if self.subscriber_emails:
            labels.insert(0, format_count(len(self.subscriber_emails), "subscriber"))
        if self.channel:
            labels.append(self.channel)
        if self.status_page_ids:
            labels.append(format_count(len(self.status_page_ids), "external status page"))
        return labels


@dataclass(frozen=True)
class UpdatePreview:
    message: MessagePreview
    recipients: Recipients


def build_preview(updates: Sequence[Update], incident: Incident) -> UpdatePreview:
    """Preview the copies of one message, of which the last has the widest audience. `incident` is the viewer's copy."""
    recipients = _find_recipients(updates, incident)
    update = updates[-1]
    renderings = list(_iter_renderings(update, recipients)) if update.text else []
    notes = []
    public_pages = StatusPage.objects.filter(organisation_id=update.organisation_id, open=True)
    if update.audience == Visibility.PUBLIC and not public_pages.exists():
        notes.append("The status page is not public. Stakeholders still see the update.")
    return UpdatePreview(MessagePreview(renderings, notes), recipients)


def _find_recipients(updates: Sequence[Update], incident: Incident) -> Recipients:
    recipients = Recipients({environment.service_id for environment in get_environments(incident)})
    for update in updates:
        recipients.subscriber_emails |= get_subscriber_emails(update)
        recipients.rules.update(routes.list_due_routes(update), routes.get_routes_awaiting_resolution(update))
        recipients.status_page_ids.update(entry.connection_id for entry in routes.list_entries_to_resolve(update))
        if chat := routes.find_channel_connection(update):
            has_rule = any(rule.connection_id == chat.pk for rule in recipients.rules)
            if not (has_rule and routes.names_default_channel(update, chat)):
                is_ignored = routes.ignores_channel(chat, update.channel)
                recipients.channel = chat.name if is_ignored else format_channel_name(update.channel)
    return recipients


def _iter_renderings(update: Update, recipients: Recipients) -> Iterator[Rendering]:
    rule_message = routes.build_route_message(update, update.audience)
    email = build_update_email(update, page_url="") if recipients.subscriber_emails else rule_message
    yield Rendering(
        Channel.EMAIL,
        sanitise_subject(email.subject),
        Delivery.ENABLED if recipients.emails else Delivery.NOT_CONFIGURED,
        "No one receives this update by email.",
        text=sanitise_body(email.body.removeprefix(f"{email.subject}\n")),
    )
    has_chat_rule = any(get_message_role(rule.connection.provider) == "chat" for rule in recipients.rules)
    yield Rendering(
        Channel.CHAT,
        "Chat message",
        Delivery.ENABLED if has_chat_rule or recipients.channel else Delivery.NOT_CONFIGURED,
        "No chat channel receives this update.",
        text=sanitise_body(rule_message.body if has_chat_rule else format_message_text(update)),
    )
    if update.audience == Visibility.INTERNAL:
        yield Rendering(Channel.STATUS_PAGE, "", Delivery.NOT_IN_AUDIENCE, "Team updates are on no status page.")
    else:
        yield Rendering(
            Channel.STATUS_PAGE,
            update.incident.title,
            Delivery.ENABLED,
            "",
            update.phase_label,
            format_message_text(update),
        )
