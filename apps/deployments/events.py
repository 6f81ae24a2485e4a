"""What can be said of services, environments, deployments, pins and freezes."""

from apps.timeline.event_kinds import kind

SERVICE_CREATED = kind("service.created", "{actor} added the service {service}.")
SERVICE_CHANGED = kind("service.changed", "{actor} changed what is said of {service}: {changes}.")
TAKEN = kind("environment.taken", "{actor} uses {environment} of {service} until {until}: {reason}")
GIVEN_BACK = kind("environment.given_back", "{actor} gave {environment} of {service} back: it is free.")
WANTED = kind("environment.requested", "{actor} asks {name} for {environment} of {service}: {reason}")
WINDOW_PLANNED = kind(
    "release_window.planned",
    "{actor} planned the release window {window} of {service} {environment}, from {since} until {until}.",
)
WINDOW_CANCELLED = kind(
    "release_window.cancelled", "{actor} cancelled the release window {window} of {service} {environment}."
)
ENVIRONMENT_CREATED = kind("environment.created", "{actor} added {environment} to {service}.")
ENVIRONMENT_CHANGED = kind("environment.changed", "{actor} changed {environment} of {service}: {changes}.")
REGISTERED = kind("deployment.registered", "{actor} registered {version} of {service} in {environment}{live}.")
MARKED_GOOD = kind("deployment.marked_good", "{actor} marked {version} of {service} as good: {reason}")
MARKED_UNFIT = kind("deployment.marked_unfit", "{actor} marked {version} of {service} as unfit to go back to: {reason}")
WENT_LIVE = kind("deployment.went_live", "{version} is live in {service} {environment}; before it was {previous}.")
SEEN_LIVE = kind(
    "deployment.seen_live",
    "{version} is live in {service} {environment}, says {witness}; before it was {previous}. No rollback did it.",
)
LIVE_AFTER_RUN = kind(
    "deployment.served_after_run",
    "{version} is live in {service} {environment}, says {witness}; before it was {previous}. "
    "{rollback} may have done it.",
)
ROLLOUT_STALLED = kind(
    "deployment.rollout_stalled", "The rollout of {version} to {service} {environment} is stuck. {reason}"
)
HELD = kind(
    "environment.held",
    "{service} {environment} was rolled back to {version}: the gate lets another release out only when others approve.",
)
PINNED = kind(
    "environment.pinned",
    "New releases of {service} {environment} are blocked: it stays on {version} until somebody rolls forward.",
)
UNPINNED = kind("environment.unpinned", "New releases of {service} {environment} go live again.")
REDEPLOYMENT_ASKED = kind(
    "deployment.redeployment_asked",
    "{actor} asked to deploy {version} to {service} {environment} after the rollback. Root cause: {root_cause}",
)
REDEPLOYMENT_ALLOWED = kind(
    "deployment.redeployment_allowed", "{version} may be deployed to {service} {environment} again, as others approved."
)
PLACE_RELEASED = kind(
    "production.released",
    "{actor} released what “{connection}” acts on: it is no longer production.",
)
FROZEN = kind("freeze.made", "{actor} froze {stops} of {scope}: {reason}")
LIFTING_ASKED = kind("freeze.lifting_asked", "{actor} asked to lift the freeze of {stops} of {scope}: {reason}")
LIFTED = kind("freeze.lifted", "{stops} of {scope} are no longer frozen; {actor} approved.")
