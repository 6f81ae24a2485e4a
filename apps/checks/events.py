"""Audit event kinds for the external probe: the error rate crossed its threshold."""

from apps.timeline.event_kinds import register_event_kind

ERROR_RATE_EXCEEDED = register_event_kind(
    "environment.errors_risen", "Errors of {environment} are above {limit}: {percent} of requests fail"
)
ERROR_RATE_RECOVERED = register_event_kind(
    "environment.errors_fallen", "Errors of {environment} are below {limit} again: {percent} of requests fail"
)
