"""Audit event kinds for services, environments, deployments, pins and freezes."""

from apps.timeline.event_kinds import register_event_kind

SERVICE_CREATED = register_event_kind("service.created", "{actor} added the service {service}.")
SERVICE_CHANGED = register_event_kind("service.changed", "{actor} updated the service {service}: {changes}.")
SERVICE_RENAMED = register_event_kind(
    "service.renamed", "{actor} changed the slug of the service {service} from {previous} to {slug}."
)
SERVICE_ARCHIVED = register_event_kind("service.archived", "{actor} archived the service {service}.")
SERVICE_RESTORED = register_event_kind("service.restored", "{actor} restored the service {service}.")
ENVIRONMENT_RESERVED = register_event_kind(
    "environment.taken", "{actor} reserved {service} {environment} until {until}: {reason}"
)
RESERVATION_RELEASED = register_event_kind(
    "environment.given_back", "{actor} released the reservation on {service} {environment}."
)
RESERVATION_REQUESTED = register_event_kind(
    "environment.requested", "{actor} requested {service} {environment} from {name}: {reason}"
)
WINDOW_PLANNED = register_event_kind(
    "release_window.planned",
    "{actor} scheduled the release window {window} for {service} {environment} from {since} to {until}.",
)
WINDOW_CANCELLED = register_event_kind(
    "release_window.cancelled", "{actor} cancelled the release window {window} for {service} {environment}."
)
ENVIRONMENT_CREATED = register_event_kind(
    "environment.created", "{actor} added the {environment} environment to {service}."
)
ENVIRONMENT_CHANGED = register_event_kind("environment.changed", "{actor} updated {service} {environment}: {changes}.")
LEARNED_PAGE_REMOVED = register_event_kind(
    "environment.learned_page_removed", "{actor} removed {path} from the learned pages of {service} {environment}."
)
OUTAGE_NOTIFICATIONS_CHANGED = register_event_kind(
    "environment.outage_notifications_changed",
    "{actor} turned outage notifications {state} for {service} {environment}.",
)
ENVIRONMENT_RENAMED = register_event_kind(
    "environment.renamed", "{actor} renamed the {previous} environment of {service} to {environment}."
)
ENVIRONMENT_ARCHIVED = register_event_kind("environment.archived", "{actor} archived {service} {environment}.")
ENVIRONMENT_RESTORED = register_event_kind("environment.restored", "{actor} restored {service} {environment}.")
DEPLOYMENT_REGISTERED = register_event_kind(
    "deployment.registered", "{actor} registered {version} of {service} in {environment}{live}."
)
DEPLOYMENT_CONFIRMED = register_event_kind(
    "deployment.confirmed", "{host} lists {version} of {service} {environment} as {reference}."
)
DEPLOYMENT_MERGED = register_event_kind(
    "deployment.merged", "The registration of {version} in {service} {environment} was merged into {reference}."
)
MARKED_GOOD = register_event_kind(
    "deployment.marked_good", "{actor} marked {version} of {service} as known good: {reason}"
)
MARKED_UNFIT = register_event_kind(
    "deployment.marked_unfit", "{actor} marked {version} of {service} as known bad: {reason}"
)
REFERENCE_CHANGED = register_event_kind(
    "deployment.reference_changed",
    "The reference of {version} in {service} {environment} changed from {previous} to {reference}, because the "
    "hosting provider renumbered its deployments.",
)
WENT_LIVE = register_event_kind(
    "deployment.went_live", "{version} is live in {service} {environment} (previously {previous})."
)
OBSERVED_LIVE = register_event_kind(
    "deployment.seen_live",
    "{version} is live in {service} {environment} according to {witness} (previously {previous}). The change "
    "was not made by a rollback in the portal.",
)
LIVE_AFTER_RUN = register_event_kind(
    "deployment.served_after_run",
    "{version} is live in {service} {environment} according to {witness} (previously {previous}). The change "
    "may have been made by {rollback}.",
)
LOCAL_ROLLBACK_REPORTED = register_event_kind(
    "runner.local_rollback_reported",
    "{actor} reported a local {change} of {scope} from {previous} to {version}, run by the server user "
    "“{server_user}” and not approved in the portal. {summary}",
)
ROLLOUT_STALLED = register_event_kind(
    "deployment.rollout_stalled", "The rollout of {version} to {service} {environment} is stuck. {reason}"
)
PAGES_ACCEPTED = register_event_kind(
    "deployment.pages_accepted", "{actor} accepted the new pages of {version} in {service} {environment}: {reason}"
)
VERIFICATION_SUSPENDED = register_event_kind(
    "deployment.verification_suspended", "{version} no longer counts as verified in {service} {environment}: {reason}"
)
VERIFICATION_RESTORED = register_event_kind(
    "deployment.verification_restored", "{version} counts as verified again in {service} {environment}"
)
VERIFICATION_REQUESTED = register_event_kind(
    "deployment.verification_requested",
    "{actor} requested another verification of {version} in {service} {environment}: {reason}",
)
VERIFIED = register_event_kind("release.verified", "{version} was verified in {service} {environment}. {reason}")
VERIFICATION_FAILED = register_event_kind(
    "release.verification_failed", "{version} failed verification in {service} {environment}. {reason}"
)
VERIFICATION_INCONCLUSIVE = register_event_kind(
    "release.left_unverified",
    "Verification of {version} in {service} {environment} was inconclusive. {reason}",
)
VERDICT_WITHDRAWN = register_event_kind(
    "release.verdict_withdrawn",
    "The verdict on {version} in {service} {environment} was withdrawn. {reason}",
)
SMOKE_TEST_STARTED = register_event_kind(
    "deployment.smoke_test_started", "{actor} started a smoke test of {version} in {service} {environment}"
)
SMOKE_TEST_FINISHED = register_event_kind(
    "deployment.smoke_test_finished", "{actor} reported a smoke test in {service} {environment}. {summary}"
)
RELEASES_GATED = register_event_kind(
    "environment.held",
    "{service} {environment} was returned to {version}.",
)
PINNED = register_event_kind(
    "environment.pinned",
    "Releases to {service} {environment} are blocked. {version} stays live until someone rolls forward.",
)
DEPLOYMENT_BLOCKED = register_event_kind(
    "deployment.blocked", "{version} cannot go live in {service} {environment} until the hold on its server is lifted."
)
UNPINNED = register_event_kind("environment.unpinned", "{service} {environment} is no longer pinned to {version}.")
REDEPLOYMENT_REQUESTED = register_event_kind(
    "deployment.redeployment_asked",
    "{actor} requested a redeployment of {version} to {service} {environment} after the rollback. Root "
    "cause: {root_cause}",
)
REDEPLOYMENT_ALLOWED = register_event_kind(
    "deployment.redeployment_allowed", "Redeployment of {version} to {service} {environment} was approved."
)
FIX_BLOCK_LIFTED = register_event_kind(
    "environment.fix_block_lifted",
    "{actor} lifted the block that {rollback} left at the deploy gate of {service} {environment}. {reason}",
)
ROLLBACK_MARK_WITHDRAWN = register_event_kind(
    "deployment.rollback_mark_withdrawn",
    "{version} no longer counts as rolled back in {service} {environment}, because {rollback} did not help.",
)
HOST_STATUS_CHANGED = register_event_kind(
    "environment.host_status_changed",
    "A host error, data store outage or rollout began or ended in {environment}.",
    verbose=True,
)
TARGETS_CHANGED = register_event_kind(
    "environment.targets_changed", "The rollback targets of {environment} changed.", verbose=True
)
CONNECTION_MARKED_SEPARATE = register_event_kind(
    "production.separated", "{actor} marked “{connection}” as separate from production."
)
PRODUCTION_ACCOUNT_RELEASED = register_event_kind(
    "production.released",
    "{actor} removed production status from the resources of “{connection}”.",
)
FREEZE_CREATED = register_event_kind("freeze.made", "{actor} froze {stops} for {scope}: {reason}", sends_signal=False)
FREEZE_LIFT_REQUESTED = register_event_kind(
    "freeze.lifting_asked", "{actor} requested to lift the freeze on {stops} for {scope}: {reason}"
)
FREEZE_LIFTED = register_event_kind("freeze.lifted", "{stops} for {scope} are no longer frozen. Approved by {actor}.")
GLOBAL_LIFT_APPROVED = register_event_kind(
    "freeze.global_lift_approved", "Lifting the freeze on {stops} was approved for all organisations.", verbose=True
)
FREEZE_SCHEDULED = register_event_kind(
    "freeze.scheduled", "{actor} scheduled a deployment freeze for {scope} {period}: {reason}", sends_signal=False
)
FREEZE_CANCELLED = register_event_kind(
    "freeze.cancelled", "{actor} cancelled the deployment freeze for {scope} {period}: {reason}"
)
FREEZE_SCHEDULE_LIFTED = register_event_kind(
    "freeze.schedule_lifted", "The deployment freeze for {scope} ({extent}) was lifted. Approved by {actor}."
)

# The subjects of the events that can change what is shown about production.
PRODUCTION_SUBJECT_KINDS = {"environment", "deployment", "service", "freeze"}
