"""Audit event kinds for creating, revising, reviewing and publishing a postmortem."""

from apps.timeline.event_kinds import register_event_kind

STARTED = register_event_kind("postmortem.begun", "{actor} began the post-mortem")
REVISED = register_event_kind("postmortem.revised", "{actor} changed the post-mortem, revision {number}: {what}")
REVIEWED = register_event_kind(
    "postmortem.reviewed", "{actor} has read the post-mortem, revision {number}, and agrees with it"
)
PUBLISHED = register_event_kind("postmortem.published", "{actor} published the post-mortem, revision {number}")
