"""The context of a chat command, and how it determines the incident that the user means."""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import NamedTuple
from uuid import UUID

from django.conf import settings
from django.db.models import F

from apps.accounts.models import Person
from apps.accounts.permissions import filter_by_visibility, get_visibility
from apps.chat.models import IncidentChannel
from apps.core.exceptions import InvalidInputError, NotFoundError
from apps.incidents.duplicates import follow_merge, raise_if_merged
from apps.incidents.models import Incident, IncidentQuerySet
from apps.providers.models import Connection
from rollback_portal.sdk.capabilities.chat import Button
from rollback_portal.sdk.capabilities.chat_forms import MAX_OPTIONS, FieldKind, FormField

RUN_COMMAND = "command"  # action prefix of a button that runs its value as a command
MAX_ACTION_SUFFIX_LENGTH = 20
# A bare number is a reference only on its own: in "3 regions are down" it belongs to the text.
REFERENCE_RE = re.compile(r"INC-([0-9]{1,9})\b:?|([0-9]{1,9})\Z", re.IGNORECASE)


class IncidentArgument(NamedTuple):
    """The incident that a command refers to, and the text after its reference."""

    incident: Incident | None
    text: str


@dataclass(frozen=True)
class CommandContext:
    """A command from a linked person. `text` is what follows the subcommand."""

    connection: Connection
    person: Person
    channel: str
    text: str = ""

    @property
    def incidents(self) -> IncidentQuerySet:
        return Incident.objects.visible_to(self.person).with_related().select_related("organisation")

    def find_incident(self) -> IncidentArgument:
        """Return the incident that the text starts with, and the rest of the text.

        If the text does not start with an incident number, use the default incident. A merged incident resolves to the
        one it was merged into. Raises NotFoundError if the number is unknown or hidden from the user.
        """
        match = REFERENCE_RE.match(self.text)
        if match is None:
            return IncidentArgument(self.find_default_incident(), self.text)
        prefixed_number, bare_number = match.groups()  # "INC-7" or "7"
        number = int(prefixed_number or bare_number)
        incident = self.incidents.filter(number=number).first()
        if incident is None:
            raise NotFoundError(f"Incident INC-{number} not found.")
        remaining_text = self.text[match.end() :].strip()
        return IncidentArgument(follow_merge(incident, self.person), remaining_text)

    def find_default_incident(self) -> Incident | None:
        """Return the incident of this channel, else the only active incident, else None."""
        if self.channel:
            channels = IncidentChannel.objects.filter(connection=self.connection, reference=self.channel)
            incident_id = channels.values_list("incident", flat=True).first()
            if incident_id:
                incident = self.incidents.filter(pk=incident_id).first()
                return follow_merge(incident, self.person) if incident else None
        active_incidents = list(self.incidents.active()[:2])  # a second row is enough to make it ambiguous
        return active_incidents[0] if len(active_incidents) == 1 else None

    def build_incident_field(self, selected: Incident | None, permission: str, *, active_only: bool) -> FormField:
        """Return a select of the incidents in which the person has `permission`, active and newest first.

        Raises NotFoundError if there are none.
        """
        visible_incidents = Incident.objects.visible_to(self.person).unmerged()
        incidents = filter_by_visibility(visible_incidents, get_visibility(self.person, permission))
        if active_only:
            incidents = incidents.active()
        unresolved_first = F("resolved_at").desc(nulls_first=True)
        choices = list(incidents.order_by(unresolved_first, "-number")[:MAX_OPTIONS])
        if selected and selected not in choices:
            choices = [selected, *choices][:MAX_OPTIONS]
        if not choices:
            noun = "active incidents" if active_only else "incidents"
            raise NotFoundError(f"No {noun} found. Declare an incident first.")

        help_text = ""
        if len(choices) == MAX_OPTIONS:
            help_text = "For an incident that is not listed, add its number to the command, such as INC-7."
        return FormField(
            "incident",
            "Incident",
            FieldKind.SELECT,
            initial=str(selected.pk) if selected else "",
            options=tuple((str(incident.pk), _format_option(incident)) for incident in choices),
            help=help_text,
        )


def get_submitted_incident(person: Person, incident_id: str) -> Incident:
    """Return the visible incident that a form names. Raises InvalidInputError, or IncidentMergedError."""
    try:
        incident = Incident.objects.visible_to(person).with_related().get(pk=UUID(incident_id))
    except ValueError, Incident.DoesNotExist:
        raise InvalidInputError("Incident not found.", field="incident") from None
    raise_if_merged(incident, person)
    return incident


def build_command_button(label: str, arguments: str) -> Button:
    """Return a button that runs a command, such as "update INC-7", as the user who presses it."""
    subcommand = next(iter(arguments.split()), "")
    return Button(label, f"{RUN_COMMAND}:{subcommand[:MAX_ACTION_SUFFIX_LENGTH]}", value=arguments)


def build_link_button(label: str, path: str) -> Button:
    return Button(label, f"open:{label}", url=settings.BASE_URL + path)


def _format_option(incident: Incident) -> str:
    status = "(resolved)" if incident.resolved_at else incident.severity
    return f"{incident.reference} {status} {incident.title}"
