"""Adds what a pipeline or a user knows about a deployment to the row that the hosting provider's entry has."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import asdict, replace
from datetime import datetime
from typing import Any

from django.db import transaction
from django.utils import timezone

from apps.accounts.permissions import Actor
from apps.core.exceptions import InvalidInputError
from apps.core.parsing.text import clean_name, clean_text
from apps.deployments import events, permissions, validation
from apps.deployments.models import SOURCE_REGISTRATION, Deployment, Environment
from apps.deployments.services import get_deployment_names, lock_environment, require_locked_active
from apps.releases.identity.linking import link_deployment
from apps.releases.identity.names import parse_name
from apps.releases.identity.release_identity import ReleaseIdentity
from apps.releases.tracking import registration_rules
from apps.releases.tracking.configuration import record_configuration_change
from apps.releases.tracking.deployment_identity import build_unique_reference
from apps.releases.tracking.discovery import date_new_deployment
from apps.releases.tracking.host import HostReport, fetch_host_report, get_hosting_connection
from apps.releases.tracking.live_release import (
    format_not_live_reason,
    lift_pin,
    set_live,
    should_assume_live,
)
from apps.releases.tracking.live_sync import apply_host_report, has_fresh_host_report
from apps.releases.tracking.registration_matching import (
    RegistrationContext,
    build_duplicate_error,
    find_registered_deployment,
    find_served_configuration,
    sync_with_provider,
)
from apps.releases.tracking.registration_rules import Registration
from apps.releases.tracking.release_changes import apply_registered_change, mark_if_registered_as_rebuild
from apps.releases.tracking.reverification import verify_redeployment
from apps.timeline.audit_log import SYSTEM, record_event

HOST_TIMEOUT_SECONDS = 5.0
NOW_LIVE_SUFFIX = " (now live)"


def poll_and_register(environment: Environment, *, by: Actor, **fields: Any) -> Deployment:
    """Query the hosting provider, register the deployment and update the live release. Call outside a transaction."""
    permissions.may_register(by, environment).raise_if_denied()
    report = fetch_host_report(environment, within_seconds=HOST_TIMEOUT_SECONDS, refresh=True)
    deployment = register_deployment(environment, by=by, report=report, **fields)
    if report:  # applied afterwards, so that the timeline has the registered version
        environment = apply_host_report(environment, report)
        deployment.refresh_from_db()
        deployment.environment = environment
    return deployment


@transaction.atomic
def register_deployment(
    environment: Environment, *, by: Actor, report: HostReport | None = None, may_go_live: bool = True, **fields: Any
) -> Deployment:
    """Record a deployment reported by CI or a user, and update which release is live.

    It is merged into a matching deployment, if the database or `report` (the hosting provider's list) has one.
    Without `may_go_live`, it is only added to the history. `fields` are those of `clean_registration`.

    Raises ForbiddenError, InvalidInputError, or ApplicationError for a duplicate or contradictory registration.
    """
    environment = lock_for_registration(environment, by)
    registration = clean_registration(environment, **fields)
    references = [registration.reference] if registration.reference else []
    context = RegistrationContext(environment, references, report if report and not report.problem else None)
    has_time = fields.get("deployed_at") is not None
    return _store_registration(context, registration, by, has_time=has_time, may_go_live=may_go_live)


def lock_for_registration(environment: Environment, by: Actor) -> Environment:
    """Lock the environment and return a fresh copy. Raises ForbiddenError or ArchivedError."""
    environment = lock_environment(environment)
    permissions.may_register(by, environment).raise_if_denied()
    require_locked_active(environment)
    return environment


def clean_registration(
    environment: Environment,
    *,
    version: str,
    reference: str = "",
    commit: str = "",
    image_digest: str = "",
    deployed_at: datetime | None = None,
    good: bool | None = None,
    preview_reviewed: bool | None = None,
    author: str = "",
    summary: str = "",
    flags: Sequence[str] = (),
    migrations: Sequence[Mapping[str, object]] | None = None,
    env_changes: Sequence[object] = (),
    losses: Sequence[str] = (),
    playbook: str = "",
) -> Registration:
    """Validate what a pipeline or a user reports. Raises InvalidInputError.

    - `reference`: the provider's ID for the deployment.
    - `good`: True for known good, False for known bad, None if unknown.
    - `migrations`: empty if there are none, None if unknown.
    """
    return Registration(
        deployed_at=validation.clean_timestamp(deployed_at, "deployed_at"),
        version=clean_name(version, "version", limit=100),
        commit=clean_text(commit, "commit", limit=64, required=False),
        image_digest=validation.clean_image_digest(image_digest),
        author=clean_text(author, "author", limit=200, required=False),
        summary=clean_text(summary, "summary", limit=300, required=False),
        good=good,
        preview_reviewed=preview_reviewed,
        flags=validation.clean_string_list(flags, "flags"),
        migrations=validation.clean_migrations(migrations or ()),
        migrations_reported=migrations is not None,
        env_changes=validation.clean_env_changes(env_changes),
        losses=[clean_text(loss, "losses", limit=300) for loss in losses],
        playbook=_clean_playbook_slug(environment, playbook),
        reference=clean_name(reference, "reference", limit=200) if reference.strip() else "",
    )


def _store_registration(
    context: RegistrationContext, registration: Registration, by: Actor, *, has_time: bool, may_go_live: bool
) -> Deployment:
    """Create or update the registration's deployment, update the live release and write the audit event."""
    environment, report = context.environment, context.report
    live = environment.live
    deployment = None
    if (
        live
        and not context.has_host
        and registration_rules.changes_configuration(live, registration, has_time=has_time)
    ):
        registration = replace(
            registration,
            commit=registration.commit or live.commit,
            image_digest=registration.image_digest or live.image_digest,
            playbook=registration.playbook or live.playbook,
        )
    else:
        sync_with_provider(environment, registration, report)
        if match := find_registered_deployment(context, registration):
            deployment = find_served_configuration(environment, match, registration, report) or match
    registration_rules.require_room_for_losses(deployment, registration)
    if deployment:
        registration_rules.require_consistent_migrations(deployment, registration)
    # An amendment adds migrations, losses or a good/bad status to an earlier registration. Check before merging them.
    is_amendment = deployment is not None and registration_rules.is_amendment(deployment, registration)
    if deployment is None:
        deployment = _create_registered_deployment(context, registration)
    else:
        is_new_attempt = registration_rules.is_new_attempt(environment, deployment, registration, has_time=has_time)
        is_updated = _add_registration(environment, deployment, registration, is_new_attempt=is_new_attempt)
        if not is_updated:  # a duplicate registration
            return deployment
        if is_new_attempt:
            verify_redeployment(deployment, by=by)

    link_deployment(deployment)
    mark_if_registered_as_rebuild(environment, deployment)
    live_status_suffix = ""
    if may_go_live:
        live_status_suffix = _update_live_release(context, deployment, registration, is_amendment=is_amendment)
    if registration.env_changes:
        record_configuration_change(deployment)
    record_registration(deployment, live_status_suffix, by=by)
    return deployment


def record_registration(deployment: Deployment, live_status_suffix: str, *, by: Actor) -> None:
    record_event(
        events.DEPLOYMENT_REGISTERED,
        deployment,
        by=by,
        live=live_status_suffix,
        reference=deployment.reference,
        **get_deployment_names(deployment),
    )


def _create_registered_deployment(context: RegistrationContext, registration: Registration) -> Deployment:
    reference = registration.reference or registration.version
    is_used_in_portal = context.environment.deployments.filter(reference=reference).exists()
    deployment = build_deployment(context, registration, is_used_in_portal=is_used_in_portal)
    deployment.save(force_insert=True)
    request_confirmation(context)
    return deployment


def build_deployment(
    context: RegistrationContext, registration: Registration, *, is_used_in_portal: bool
) -> Deployment:
    """Return an unsaved deployment for a registration that matches none. Its reference (ID) defaults to the version.

    `is_used_in_portal` is whether another deployment in the environment has that reference.
    """
    environment, report = context.environment, context.report
    now = timezone.now()
    deployment = Deployment(
        organisation_id=environment.organisation_id,
        service_id=environment.service_id,
        environment=environment,
        registered_at=now,
        created_at=now,
        **asdict(registration),
    )

    reference = registration.reference or registration.version
    is_used_by_provider = report is not None and reference in report.deployments
    resembles_revision = context.has_host and not registration.reference and reference.isdecimal()
    # Avoid a reference that is taken, or that the provider might later assign as a revision number.
    if is_used_in_portal or is_used_by_provider or resembles_revision:
        reference = build_unique_reference(reference, deployment.pk)
    deployment.reference = reference
    deployment.add_alias(registration.reference)

    if report and report.is_complete_since(registration.deployed_at):
        deployment.confirmed = False  # the provider's list covers that time, and does not include it
    deployment.deployed_at = date_new_deployment(environment, registration.deployed_at)
    return deployment


def request_confirmation(*contexts: RegistrationContext) -> None:
    """Make the rollback target check due now, because it fetches the provider's list of deployments."""
    if environment_ids := [context.environment.pk for context in contexts if context.has_host and not context.report]:
        Environment.objects.filter(pk__in=environment_ids).update(next_targets_poll_at=None)


def _add_registration(
    environment: Environment, deployment: Deployment, registration: Registration, *, is_new_attempt: bool
) -> bool:
    """Merge a registration into an existing deployment. Return False if it is a duplicate that adds nothing.

    Raises ApplicationError for a duplicate that names the deployment by its `reference`, the provider's ID for it.
    """
    deployment.environment = environment
    is_first_registration = deployment.discovered  # until now, it was known only from polling
    updates = (
        registration_rules.get_updates(deployment, registration)
        if registration_rules.is_same_release(deployment, registration)
        else {}
    )

    existing_references = [deployment.reference, *deployment.aliases]
    has_new_reference = bool(registration.reference) and registration.reference not in existing_references
    adds_details = is_first_registration or bool(updates) or has_new_reference
    if not (
        adds_details or is_new_attempt or registration_rules.is_redeployment(environment, deployment, registration)
    ):
        if registration.reference == deployment.reference:
            raise build_duplicate_error(environment, registration.reference)
        # After that error, clients up to 0.5.0 look the deployment up by its reference, which fails for an alias.
        return False

    old_version = deployment.version
    for name, value in updates.items():
        setattr(deployment, name, value)
    deployment.add_alias(registration.reference)
    if old_version != deployment.version:
        deployment.add_alias(old_version)  # so that the provider's name for it still resolves
    deployment.discovered = False
    deployment.registered_at = timezone.now()
    deployment.save(update_fields=[*updates, "aliases", "discovered", "registered_at"])
    return True


def _update_live_release(
    context: RegistrationContext, deployment: Deployment, registration: Registration, *, is_amendment: bool
) -> str:
    """Mark a registered deployment as live, unless better information says which release is live.

    Return a suffix for the audit message that states whether it is live, or "" if there is nothing to add.
    """
    environment = context.environment
    live_status_suffix = find_known_live_status(context, deployment, registration)
    if live_status_suffix is not None:
        return live_status_suffix
    if context.pin and not _is_live_build(environment, deployment):
        lift_pin(environment, by=SYSTEM)
    _assume_live(environment, deployment, registration, is_amendment=is_amendment)
    return NOW_LIVE_SUFFIX


def find_known_live_status(
    context: RegistrationContext, deployment: Deployment, registration: Registration
) -> str | None:
    """Return the audit message's suffix if the live release must stay as it is, or None if `deployment` replaces it."""
    environment, report = context.environment, context.report
    # The hosting provider takes precedence, through the current report or a recent poll.
    if deployment.confirmed is False:
        return " (unconfirmed: the hosting provider does not list it)"
    if report and report.live and report.live.reference:
        hosted = report.find(deployment)
        is_reported_live = hosted is not None and report.live.reference in hosted.references
        return NOW_LIVE_SUFFIX if is_reported_live else ""
    if environment.live_id == deployment.pk:
        return NOW_LIVE_SUFFIX
    if has_fresh_host_report(environment):
        return ""

    # Otherwise, only the registration can tell.
    deployed_at = registration.deployed_at
    was_live_before = deployment.served_at is not None
    if was_live_before and deployed_at <= deployment.deployed_at:
        return ""  # a late report about a release that has since been replaced
    if should_assume_live(environment, deployment, deployed_at, context.pin):
        return None
    # A rollback blocks other builds, but not a new configuration of the live one.
    if registration.env_changes and _is_live_build(environment, deployment):
        return None
    return format_not_live_reason(environment, context.pin)


def _is_live_build(environment: Environment, deployment: Deployment) -> bool:
    live = environment.live
    return live is not None and deployment.has_same_release(live) and deployment.deployed_at > live.deployed_at


def _assume_live(
    environment: Environment, deployment: Deployment, registration: Registration, *, is_amendment: bool
) -> None:
    """Set a deployment live because CI registered it, without the hosting provider confirming that."""
    # Going live again normally clears a deployment's rolled-back status. It stays if the rollback was for an incident,
    # or if this registration may be an update to an earlier one rather than a real redeployment.
    may_only_add_details = is_amendment or bool(registration.good)
    was_rolled_back = bool(deployment.rolled_back_by)
    stays_rolled_back = was_rolled_back and (deployment.rolled_back_for_incident or may_only_add_details)

    may_infer_rollback = not stays_rolled_back and not is_amendment
    if may_infer_rollback and can_imply_rollback(environment, deployment, registration):
        # If this restores an older release, mark the replaced one as rolled back.
        apply_registered_change(environment, deployment)
    set_live(
        environment,
        deployment,
        since=registration.deployed_at,
        source=SOURCE_REGISTRATION,
        keeps_mark=stays_rolled_back,
    )


def can_imply_rollback(environment: Environment, deployment: Deployment, registration: Registration) -> bool:
    """Return True if the registration is reliable enough to conclude from it that CI rolled back to `deployment`."""
    if environment.live is None or registration.deployed_at < environment.live.created_at:
        return False  # nothing is live, or it predates the live release's record and so only backfills history
    if get_hosting_connection(environment) and not deployment.confirmed:
        return False  # the hosting provider has not listed the deployment yet

    # "main" or "latest" can mean any release, so require a version number, provider ID, commit or image digest.
    identity = registration.identity
    has_fixed_name = parse_name(identity.version).has_fixed_label or identity.has_own_reference
    is_identified = bool(has_fixed_name or identity.commit_hash or identity.image_digest)
    return is_identified and identity.is_repeat_of(ReleaseIdentity.from_deployment(deployment))


def _clean_playbook_slug(environment: Environment, slug: str) -> str:
    """Return the stripped slug, which may be empty. Raises InvalidInputError if there is no such playbook."""
    slug = slug.strip()
    if slug and not environment.organisation.playbooks.filter(slug=slug).exists():
        raise InvalidInputError("Playbook not found.", code="unknown_reference", field="playbook")
    return slug
