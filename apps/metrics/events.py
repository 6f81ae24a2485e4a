"""Audit event kinds for metric targets."""

from apps.timeline.event_kinds import register_event_kind

TARGETS_SET = register_event_kind("targets.changed", "{actor} updated the metric targets: {what}")
