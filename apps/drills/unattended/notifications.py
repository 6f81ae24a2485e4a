"""Notifies a schedule's owner of a drill that did not pass, and of the schedule's end. No one is paged."""

from __future__ import annotations

from django.conf import settings
from django.urls import reverse

from apps.accounts.models import Person
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import can_see, get_scope, may
from apps.communications.direct_messages import post_and_mention
from apps.deployments.models import EnvironmentConnection
from apps.drills.models import Drill, DrillSchedule, Outcome
from apps.notifications.outbox import fit_subject
from apps.notifications.personal_messages import RecipientChannels, notify_people


def notify_of_result(schedule: DrillSchedule, drill: Drill) -> None:
    """Queue the drill's result and its reason."""
    result = "Skipped" if drill.is_skipped else Outcome(drill.outcome).label
    template = result + ": drill of “{}” in {}"
    explanation = drill.lessons  # an unattended drill stores the summary of its result in this field
    _notify(schedule, template, explanation, link=drill.get_absolute_url(), key=f"drill-result:{drill.pk}")


def notify_of_end(schedule: DrillSchedule, reason: str) -> None:
    """Queue a message that no further drill will run."""
    template = "Unattended drills of “{}” in {} have ended"
    link = reverse("drills:plan", args=[schedule.playbook.slug]) + "?mode=unattended"
    _notify(schedule, template, reason, link=link, key=f"drill-schedule-ended:{schedule.pk}")


def _notify(schedule: DrillSchedule, template: str, explanation: str, *, link: str, key: str) -> None:
    """Post to the environment's chat and notify the recipients directly. `key` deduplicates the messages."""
    recipients = _list_recipients(schedule)
    names = (schedule.playbook.name, schedule.environment)
    text = f"{template.format(*names)}\n{explanation}"
    scopes = [get_scope(schedule)]
    chat_links = EnvironmentConnection.objects.filter(environment=schedule.environment, role="chat")
    for chat_link in chat_links.select_related("connection"):
        post_and_mention(
            chat_link.connection, recipients, f"{text}\n{settings.BASE_URL}{link}", deduplication_key=key, scopes=scopes
        )
    channels = RecipientChannels(recipients, schedule.environment, schedule.organisation_id)
    notify_people(
        channels, text, deduplication_key=key, scopes=scopes, subject=fit_subject(template, *names), link_url=link
    )


def _list_recipients(schedule: DrillSchedule) -> list[Person]:
    """Return the owner or, if the owner has lost access, the approvers."""

    def has_access(person: Person) -> bool:
        return can_see(person, schedule.environment) and bool(may(person, SEE_INTERNAL, schedule.environment))

    if has_access(schedule.owner):
        return [schedule.owner]
    approvals = schedule.pre_approval.approval_request.votes.filter(decision="approve").select_related("person")
    return [vote.person for vote in approvals if has_access(vote.person)]
