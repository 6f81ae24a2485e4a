"""Previews of message templates and message steps, and the sample values that stand in for an incident's data.

The communications app sends the templates, so it also renders their previews.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from enum import StrEnum

from django.conf import settings
from django.utils import timezone

from apps.accounts.models import Organisation, get_organisation_time_zone
from apps.core.email_layout import EmailBlock, split_blocks
from apps.playbooks.definition import placeholders
from apps.playbooks.definition.catalogue import get_installed_catalogue
from apps.playbooks.definition.playbook import ActionStep, Definition, Input
from apps.playbooks.definition.rendering import RenderError, render_parameters
from apps.playbooks.definition.vocabulary import InputKind
from apps.playbooks.file_format.inputs import get_default_values

SAMPLE_VALUES: dict[str, object] = {
    "release.version": "v2.31.0",
    "release.reference": "dpl_sample31",
    "release.commit": "9f3c2ab",
    "release.flags": ["new-checkout", "faster-search"],
    "target.version": "v2.30.4",
    "target.reference": "dpl_sample30",
    "target.commit": "41d07be",
    "previous.version": "v2.31.0",
    "previous.reference": "dpl_sample31",
    "previous.commit": "9f3c2ab",
    "incident.title": "Checkout is failing",
    "incident.severity": "P1",
    "incident.number": "INC-42",
    "incident.summary": "Some customers cannot complete a purchase.",
    "incident.affected": "Checkout",
    "service.slug": "shop",
    "service.name": "Shop",
    "environment.name": "production",
    "environment.url": "https://shop.example.com",
    "rollback.requester": "Alex Example",
    "now.error_rate": "12%",
}
STEP_TEXT_PARAMETERS = ("text", "body", "message", "content", "summary", "resolution")
STEP_SUBJECT_PARAMETERS = ("subject", "title", "name")


class Channel(StrEnum):
    """Where a message is read."""

    CHAT = "chat"
    EMAIL = "email"
    STATUS_PAGE = "status_page"
    PAGING = "paging"


class Delivery(StrEnum):
    """Whether a message would arrive on a channel."""

    ENABLED = "enabled"
    NOT_CONFIGURED = "not_configured"  # it would, once the organisation sets the channel up
    NOT_IN_AUDIENCE = "not_in_audience"


@dataclass(frozen=True)
class Rendering:
    """A message as one channel shows it."""

    channel: Channel
    title: str
    delivery: Delivery
    note: str
    subject: str = ""
    text: str = ""
    recipients: str = ""

    @property
    def email_blocks(self) -> list[EmailBlock]:
        return split_blocks(self.subject, self.text)


@dataclass(frozen=True)
class MessagePreview:
    """A message's renderings and remarks about them, or the error that prevents rendering."""

    renderings: Sequence[Rendering] = ()
    notes: Sequence[str] = ()
    error: str = ""


@dataclass(frozen=True)
class Placeholder:
    """A placeholder as it is written, such as `{release.version}`."""

    text: str
    description: str


STEP_CHANNELS = {
    "chat": (Channel.CHAT, "Chat"),
    "mail": (Channel.EMAIL, "Email"),
    "status": (Channel.STATUS_PAGE, "Status page"),
    "paging": (Channel.PAGING, "Pager"),
    "phone": (Channel.PAGING, "Phone"),
}


def preview_step(definition: Definition, step: ActionStep, values: Mapping[str, object]) -> MessagePreview | None:
    """Return a preview of the message that a step sends, with these placeholder values, or None if it has no text."""
    text_name, subject_name = (
        next((name for name in names if name in step.parameters), "")
        for names in (STEP_TEXT_PARAMETERS, STEP_SUBJECT_PARAMETERS)
    )
    if not text_name:
        return None
    if rejection := reject_unusable(
        definition, str(step.parameters[text_name]), str(step.parameters.get(subject_name))
    ):
        return rejection
    values = {**values, **dict.fromkeys(placeholders.MEASURED_PLACEHOLDERS)}  # steps cannot use live metrics
    offers = get_installed_catalogue().get_actions(step.use)
    declarations = [parameter for offer in offers for parameter in offer.action.parameters]
    try:
        parameters = render_parameters(step.parameters, values, declarations)
    except RenderError as error:
        return MessagePreview(error=str(error))
    filled_subject, filled_text = str(parameters.get(subject_name, "")), str(parameters[text_name])
    note = f"Sent through the environment's {step.role} connection when the step runs."
    channel, title = STEP_CHANNELS[step.role]
    return MessagePreview([Rendering(channel, title, Delivery.ENABLED, note, filled_subject, filled_text)])


def reject_unusable(definition: Definition, text: str, subject: str) -> MessagePreview | None:
    """Return the preview to show in place of a message that cannot be rendered, or None if it can be."""
    input_names = [playbook_input.name for playbook_input in definition.inputs]
    unique_names = dict.fromkeys(placeholders.iter_nested_names([subject, text]))
    errors = []
    for name in unique_names:
        if error := placeholders.get_name_error(name, input_names):
            errors.append(error)
    if errors:
        return MessagePreview(error=" ".join(errors))
    if not text.strip():
        return MessagePreview()  # blank, without an error
    return None


def build_sample_values(organisation: Organisation, definition: Definition) -> dict[str, object]:
    """Return a value for every placeholder: the real one if the playbook determines it, otherwise a sample."""
    return {
        **SAMPLE_VALUES,
        "incident.url": f"{settings.BASE_URL}/status/sample/",
        "rollback.url": f"{settings.BASE_URL}/rollbacks/sample/",
        **build_playbook_values(organisation, definition),
    }


def build_playbook_values(organisation: Organisation, definition: Definition) -> dict[str, object]:
    """Return the values that do not depend on an incident. An input without a default gets a stand-in."""
    zone = get_organisation_time_zone(organisation)
    now = timezone.localtime(timezone=zone).replace(microsecond=0)
    return {
        "organisation.name": organisation.name,
        "time.now": now,
        **{f"inputs.{declaration.name}": _get_sample_input(declaration, now) for declaration in definition.inputs},
        **get_default_values(definition, zone),
    }


def _get_sample_input(playbook_input: Input, now: datetime) -> object:
    if playbook_input.kind is InputKind.TIME:
        return now
    short_title = playbook_input.title.partition(" (")[0]
    return next(iter(playbook_input.choices), f"[{short_title}]")


def list_placeholders(definition: Definition | None) -> list[Placeholder]:
    """Return the playbook's inputs, then the placeholders that every playbook has."""
    inputs = {
        f"inputs.{playbook_input.name}": f"{playbook_input.title} (entered when the rollback is proposed)"
        for playbook_input in (definition.inputs if definition else ())
    }
    descriptions = {**inputs, **placeholders.PLACEHOLDER_DESCRIPTIONS}
    return [Placeholder(f"{{{name}}}", description) for name, description in descriptions.items()]
