"""Audit event kinds for schema reads and exemptions."""

from apps.timeline.event_kinds import register_event_kind

SCHEMA_STATUS_CHANGED = register_event_kind(
    "environment.schema_status_changed", "A schema read has a new result for {environment}.", verbose=True
)
EXEMPTION_RECORDED = register_event_kind(
    "schema_exemption.recorded", "{actor} recorded for {service} {environment} that {statement}: {reason}"
)
EXEMPTION_REVOKED = register_event_kind(
    "schema_exemption.revoked", "{actor} revoked the exemption for {service} {environment} that {statement}."
)
