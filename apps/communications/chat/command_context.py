"""The context of a chat command, and how it determines the incident that the user means."""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import NamedTuple
from uuid import UUID

from django.conf import settings
from django.db.models import F

from apps.accounts.models import Person
from apps.accounts.visibility import filter_by_visibility, get_visibility
from apps.communications.models import IncidentChannel
from apps.core.exceptions import InvalidInputError, NotFoundError
from apps.incidents.duplicates import follow_merge, raise_if_merged
from apps.incidents.models import Incident, IncidentQuerySet
from apps.providers.models import Connection
from rollback_portal.sdk.capabilities.chat import Button
from rollback_portal.sdk.capabilities.chat_forms import MAX_OPTIONS, FieldKind, FormField

RUN_COMMAND = "command"  # action prefix of a button that runs its value as a command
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
        """The incidents that the person can see."""
        return Incident.objects.visible_to(self.person).with_related().select_related("organisation")

    def find_incident(self) -> IncidentArgument:
        """Return the incident that the text starts with, and the rest of the text.

        Without a reference, the default incident is returned. A merged incident stands for its survivor. Raises
        NotFoundError for an unknown or hidden reference.
        """
        match = REFERENCE_RE.match(self.text)
        if match is None:
            return IncidentArgument(self.find_default_incident(), self.text)
        number = int(match[1] or match[2])
        if (incident := self.incidents.filter(number=number).first()) is None:
            raise NotFoundError(f"Incident INC-{number} not found.")
        return IncidentArgument(follow_merge(incident, self.person), self.text[match.end() :].strip())

    def find_default_incident(self) -> Incident | None:
        """Return the incident of this channel, else the only active incident, else None."""
        channels = IncidentChannel.objects.filter(connection=self.connection, reference=self.channel)
        if self.channel and (incident_id := channels.values_list("incident", flat=True).first()):
            incident = self.incidents.filter(pk=incident_id).first()
            return follow_merge(incident, self.person) if incident else None
        active_incidents = list(self.incidents.active()[:2])
        return active_incidents[0] if len(active_incidents) == 1 else None

    def build_incident_field(self, selected: Incident | None, permission: str, *, active_only: bool) -> FormField:
        """Return a select of the incidents in which the person has `permission`, active and newest first.

        Raises NotFoundError if there are none.
        """
        incidents = filter_by_visibility(
            Incident.objects.visible_to(self.person).unmerged(), get_visibility(self.person, permission)
        )
        incidents = incidents.active() if active_only else incidents
        choices = list(incidents.order_by(F("resolved_at").desc(nulls_first=True), "-number")[:MAX_OPTIONS])
        if selected and selected not in choices:
            choices = [selected, *choices[: MAX_OPTIONS - 1]]
        if not choices:
            raise NotFoundError(f"No {'active ' if active_only else ''}incidents found. Declare an incident first.")
        return FormField(
            "incident",
            "Incident",
            FieldKind.SELECT,
            initial=str(selected.pk) if selected else "",
            options=tuple((str(incident.pk), _format_option(incident)) for incident in choices),
            help="For an incident that is not listed, add its number to the command, such as INC-7."
            if len(choices) == MAX_OPTIONS
            else "",
        )


def get_submitted_incident(person: Person, incident_id: str) -> Incident:
    """Return the visible incident that a form names. Raises InvalidInputError, or IncidentMergedError."""
    try:
        incident = Incident.objects.visible_to(person).with_related().get(pk=UUID(incident_id))
    except (ValueError, Incident.DoesNotExist):
        raise InvalidInputError("Incident not found.", field="incident") from None
    raise_if_merged(incident, person)
    return incident


def build_command_button(label: str, arguments: str) -> Button:
    """Return a button that runs a command, such as "update INC-7", as the user who presses it."""
    subcommand = next(iter(arguments.split()), "")
    return Button(label, f"{RUN_COMMAND}:{subcommand[:20]}", value=arguments)


def build_link_button(label: str, path: str) -> Button:
    """Return a button that opens a page of the portal."""
    return Button(label, f"open:{label}", url=settings.BASE_URL + path)


def _format_option(incident: Incident) -> str:
    return f"{incident.reference} {'(resolved)' if incident.resolved_at else incident.severity} {incident.title}"
