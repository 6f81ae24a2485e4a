"""Audit event kinds for services, environments, deployments, pins and freezes."""

from apps.timeline.event_kinds import register_event_kind

SERVICE_CREATED = register_event_kind("service.created", "{actor} added the service {service}.")
SERVICE_CHANGED = register_event_kind("service.changed", "{actor} changed what is said of {service}: {changes}.")
ENVIRONMENT_RESERVED = register_event_kind(
    "environment.taken", "{actor} uses {environment} of {service} until {until}: {reason}"
)
RESERVATION_RELEASED = register_event_kind(
    "environment.given_back", "{actor} gave {environment} of {service} back: it is free."
)
RESERVATION_REQUESTED = register_event_kind(
    "environment.requested", "{actor} asks {name} for {environment} of {service}: {reason}"
)
WINDOW_PLANNED = register_event_kind(
    "release_window.planned",
    "{actor} planned the release window {window} of {service} {environment}, from {since} until {until}.",
)
WINDOW_CANCELLED = register_event_kind(
    "release_window.cancelled", "{actor} cancelled the release window {window} of {service} {environment}."
)
ENVIRONMENT_CREATED = register_event_kind("environment.created", "{actor} added {environment} to {service}.")
ENVIRONMENT_CHANGED = register_event_kind(
    "environment.changed", "{actor} changed {environment} of {service}: {changes}."
)
DEPLOYMENT_REGISTERED = register_event_kind(
    "deployment.registered", "{actor} registered {version} of {service} in {environment}{live}."
)
MARKED_GOOD = register_event_kind("deployment.marked_good", "{actor} marked {version} of {service} as good: {reason}")
MARKED_UNFIT = register_event_kind(
    "deployment.marked_unfit", "{actor} marked {version} of {service} as unfit to go back to: {reason}"
)
WENT_LIVE = register_event_kind(
    "deployment.went_live", "{version} is live in {service} {environment}; before it was {previous}."
)
OBSERVED_LIVE = register_event_kind(
    "deployment.seen_live",
    "{version} is live in {service} {environment}, says {witness}; before it was {previous}. No rollback did it.",
)
LIVE_AFTER_RUN = register_event_kind(
    "deployment.served_after_run",
    "{version} is live in {service} {environment}, says {witness}; before it was {previous}. "
    "{rollback} may have done it.",
)
ROLLOUT_STALLED = register_event_kind(
    "deployment.rollout_stalled", "The rollout of {version} to {service} {environment} is stuck. {reason}"
)
RELEASES_GATED = register_event_kind(
    "environment.held",
    "{service} {environment} was rolled back to {version}: the gate lets another release out only when others approve.",
)
PINNED = register_event_kind(
    "environment.pinned",
    "New releases of {service} {environment} are blocked: it stays on {version} until somebody rolls forward.",
)
UNPINNED = register_event_kind("environment.unpinned", "New releases of {service} {environment} go live again.")
REDEPLOYMENT_REQUESTED = register_event_kind(
    "deployment.redeployment_asked",
    "{actor} asked to deploy {version} to {service} {environment} after the rollback. Root cause: {root_cause}",
)
REDEPLOYMENT_ALLOWED = register_event_kind(
    "deployment.redeployment_allowed", "{version} may be deployed to {service} {environment} again, as others approved."
)
PRODUCTION_ACCOUNT_RELEASED = register_event_kind(
    "production.released",
    "{actor} released what “{connection}” acts on: it is no longer production.",
)
FREEZE_CREATED = register_event_kind("freeze.made", "{actor} froze {stops} of {scope}: {reason}")
FREEZE_LIFT_REQUESTED = register_event_kind(
    "freeze.lifting_asked", "{actor} asked to lift the freeze of {stops} of {scope}: {reason}"
)
FREEZE_LIFTED = register_event_kind("freeze.lifted", "{stops} of {scope} are no longer frozen; {actor} approved.")
