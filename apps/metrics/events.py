"""What can be said of figures: that a team has set its targets."""

from apps.timeline.event_kinds import kind

TARGETS_SET = kind("targets.changed", "{actor} changed the targets: {what}")
