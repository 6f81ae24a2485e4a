"""Audit event kinds for synthetic checks and URL checks."""

from apps.timeline.event_kinds import register_event_kind

ERROR_RATE_EXCEEDED = register_event_kind(
    "environment.errors_risen", "Error rate for {environment} is above the {limit} threshold: {percent}"
)
ERROR_RATE_RECOVERED = register_event_kind(
    "environment.errors_fallen", "Error rate for {environment} is back below the {limit} threshold: {percent}"
)
CERTIFICATE_EXPIRY_DETECTED = register_event_kind(
    "environment.certificate_expiry_detected", "The certificate of {host}, for {environment}, expires on {date}"
)
URL_CHECK_REQUESTED = register_event_kind("environment.queried", "{actor} ran a URL check on {environment}: {check}.")
