"""Audit event kinds for creating, revising, reviewing and publishing a postmortem."""

from collections.abc import Sequence
from dataclasses import dataclass

from apps.timeline.event_kinds import EventDetails, register_event_kind

STARTED = register_event_kind("postmortem.begun", "{actor} started the post-mortem")
REVISED = register_event_kind("postmortem.revised", "{actor} saved the post-mortem (revision {number}): {what}")
REVIEWED = register_event_kind(
    "postmortem.reviewed", "{actor} reviewed and approved the post-mortem (revision {number})"
)
PUBLISHED = register_event_kind("postmortem.published", "{actor} published the post-mortem (revision {number})")
EDITS_DISCARDED = register_event_kind("postmortem.edits_discarded", "{actor} discarded edits to the post-mortem")
REVIEW_REQUESTED = register_event_kind(
    "postmortem.review_requested", "{actor} asked {reviewer} to review the post-mortem (revision {number})"
)
SHARED = register_event_kind(
    "postmortem.shared", "{actor} shared the post-mortem with stakeholders (revision {number})"
)
UNSHARED = register_event_kind("postmortem.unshared", "{actor} stopped sharing the post-mortem with stakeholders")


@dataclass(frozen=True)
class ReviewDetails(EventDetails):
    """The details of `REVIEWED`."""

    approval_ids: Sequence[str] = ()  # the approval requests in the timeline. Earlier versions listed none


@dataclass(frozen=True)
class SharingDetails(EventDetails):
    """The details of `SHARED`."""

    number: int
    sections: list[str]
