"""Event kinds about the audit log itself."""

from apps.timeline.event_kinds import register_event_kind

AUDIT_LOG_EXPORTED = register_event_kind("record.exported", "The audit log was exported from the command line{period}.")
