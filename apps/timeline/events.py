"""Event kinds about the audit log itself."""

from apps.timeline.event_kinds import register_event_kind

AUDIT_LOG_EXPORTED = register_event_kind("record.exported", "The audit log was exported from the command line{period}.")
CLOCK_JUMPED = register_event_kind("clock.jumped", "The database's clock moved {change}. No recorded time was changed.")
CLOCK_CONFIRMED = register_event_kind("clock.confirmed", "The database's clock was confirmed from the command line.")
# Only version 0.10.0 recorded this, when it moved other stored times back. The events from `first_seq` to `last_seq`,
# if any, are dated `offset_seconds` too late. See `clock_corrections`.
CLOCK_CORRECTED = register_event_kind(
    "clock.corrected", "The database's clock was set back by {offset}. Earlier events keep their original times."
)
