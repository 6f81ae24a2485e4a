"""Adds what a pipeline or a user knows about a deployment to the row that the hosting provider's entry has."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import asdict, replace
from datetime import datetime
from typing import Any

from django.db import transaction
from django.db.models import Q
from django.utils import timezone

from apps.accounts.permissions import Actor
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.core.parsing.text import clean_name, clean_text
from apps.deployments import events, permissions, validation
from apps.deployments.models import SOURCE_REGISTRATION, Deployment, Environment, list_spellings
from apps.deployments.services import get_deployment_names, lock_environment, require_locked_active
from apps.releases.identity import matching
from apps.releases.identity.linking import link_deployment
from apps.releases.identity.names import parse_name
from apps.releases.identity.release_identity import ReleaseIdentity
from apps.releases.tracking import registration_rules
from apps.releases.tracking.configuration import compare_deployments, record_configuration_change, select_current
from apps.releases.tracking.confirmation import confirm_deployments, list_candidates
from apps.releases.tracking.deployment_identity import build_unique_reference, free_reference_if_gone
from apps.releases.tracking.discovery import date_new_deployment, get_or_create_listed
from apps.releases.tracking.host import HostReport, fetch_host_report, get_hosting_connection
from apps.releases.tracking.live_release import (
    format_not_live_reason,
    get_active_pin,
    lift_pin,
    set_live,
    should_assume_live,
)
from apps.releases.tracking.live_sync import apply_host_report, has_fresh_host_report
from apps.releases.tracking.registration_rules import Registration
from apps.releases.tracking.release_changes import apply_registered_change, mark_if_registered_as_rebuild
from apps.releases.tracking.reverification import verify_redeployment
from apps.timeline.audit_log import SYSTEM, record_event

HOST_TIMEOUT_SECONDS = 5.0
MAX_UNREGISTERED_CANDIDATES = 20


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
    environment: Environment,
    *,
    by: Actor,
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
    report: HostReport | None = None,
    may_go_live: bool = True,
) -> Deployment:
    """Record a deployment reported by CI or a user, and update which release is live.

    It is merged into a matching deployment, if the database or `report` (the hosting provider's list) has one.

    - `reference`: the provider's ID for the deployment.
    - `good`: True for known good, False for known bad, None if unknown.
    - `migrations`: empty if there are none, None if unknown.
    - `may_go_live`: False only adds it to the history.

    Raises ForbiddenError, InvalidInputError, or ApplicationError for a duplicate or contradictory registration.
    """
    environment = lock_environment(environment)
    permissions.may_register(by, environment).raise_if_denied()
    require_locked_active(environment)
    registration = Registration(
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
    successful_report = report if report and not report.problem else None
    return _store_registration(
        environment, registration, successful_report, by, has_time=deployed_at is not None, may_go_live=may_go_live
    )


def _store_registration(
    environment: Environment,
    registration: Registration,
    report: HostReport | None,
    by: Actor,
    *,
    has_time: bool,
    may_go_live: bool,
) -> Deployment:
    """Create or update the registration's deployment, update the live release and write the audit event."""
    live = environment.live
    has_host = get_hosting_connection(environment) is not None
    deployment = None
    if live and not has_host and registration_rules.changes_configuration(live, registration, has_time=has_time):
        registration = replace(
            registration,
            commit=registration.commit or live.commit,
            image_digest=registration.image_digest or live.image_digest,
            playbook=registration.playbook or live.playbook,
        )
    elif match := _find_deployment(environment, registration, report):
        deployment = _find_served_configuration(environment, match, registration, report) or match
    registration_rules.require_room_for_losses(deployment, registration)
    if deployment:
        registration_rules.require_consistent_migrations(deployment, registration)
    # An amendment adds migrations, losses or a good/bad status to an earlier registration. Check before merging them.
    is_amendment = deployment is not None and registration_rules.is_amendment(deployment, registration)
    if deployment is None:
        deployment = _create_registered_deployment(environment, registration, report)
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
        live_status_suffix = _update_live_release(
            environment, deployment, registration, report, is_amendment=is_amendment
        )
    if registration.env_changes:
        record_configuration_change(deployment)
    names = get_deployment_names(deployment)
    record_event(
        events.DEPLOYMENT_REGISTERED,
        deployment,
        by=by,
        live=live_status_suffix,
        reference=deployment.reference,
        **names,
    )
    return deployment


def _sync_with_provider(environment: Environment, registration: Registration, report: HostReport | None) -> None:
    """Bring the stored deployments up to date, before a registration is matched against them."""
    # The provider's report is stale if the live release changed after it was requested.
    is_report_stale = report and environment.live_since and report.requested_at < environment.live_since
    if report and not is_report_stale:
        confirm_deployments(environment, report)
    elif registration.reference:
        free_reference_if_gone(environment, registration.reference)  # a deleted deployment's ID may be reused


def _find_deployment(
    environment: Environment, registration: Registration, report: HostReport | None
) -> Deployment | None:
    """Return the deployment that a registration from CI describes, or None if it is new.

    `report` is the hosting provider's list of deployments. A row is created for a match that exists only in that list.
    """
    _sync_with_provider(environment, registration, report)

    identity = registration.identity
    deployed_at = registration.deployed_at
    candidates = list_candidates(environment, report, identity.reference) if get_hosting_connection(environment) else []
    match = matching.match_by_evidence(identity, deployed_at, candidates)  # same provider ID, digest, commit or version
    if match and report and report.live:
        # A pipeline rerun reports the same details as its first run, so prefer the newer deployment that it created.
        live_reference = report.live.moving_to or report.live.reference
        match = matching.match_rebuild(identity, deployed_at, match, candidates, live_reference) or match

    # Without such evidence, try progressively weaker matches.
    if match is None:
        if earlier := _find_earlier_registration(environment, identity, report):
            return earlier
        match = matching.match_by_time(identity, deployed_at, candidates)
    if match is None:
        return _find_seen_at_url(environment, registration) or _find_retried_live_deployment(environment, identity)

    if match.deployment:
        return match.deployment
    if match.hosted and report:  # listed by the provider, but not stored yet
        return get_or_create_listed(environment, match.hosted, report)
    return None


def _find_served_configuration(
    environment: Environment, match: Deployment, registration: Registration, report: HostReport | None
) -> Deployment | None:
    """Return the deployment that the host serves or is rolling out, if it is `match` with another configuration."""
    is_backdated = timezone.now() - registration.deployed_at > registration_rules.MAX_RETRY_DELAY
    if report is None or report.live is None or is_backdated or not match.configuration:
        return None
    hosted = report.deployments.get(report.live.moving_to or report.live.reference)
    is_named_by_reference = registration.identity.has_own_reference and registration.reference == match.reference
    if hosted is None or is_named_by_reference:
        return None
    served = get_or_create_listed(environment, hosted, report)
    is_reconfigured = compare_deployments(match, served).is_configuration_only
    return served if is_reconfigured and registration_rules.is_same_release(served, registration) else None


def _find_seen_at_url(environment: Environment, registration: Registration) -> Deployment | None:
    """Return the unregistered deployment that the version endpoint reported under another name, such as its commit."""
    unregistered = environment.deployments.filter(discovered=True, confirmed=None).order_by("-deployed_at")
    identity = registration.identity
    for deployment in unregistered[:MAX_UNREGISTERED_CANDIDATES]:
        name = parse_name(deployment.version)
        is_known_good = deployment.has_passed_verification or deployment.good
        is_certain = (
            identity.has_same_label_or_commit(name)
            or name.has_digest(identity.digest)
            or name.text == identity.reference
        )
        if is_known_good and not is_certain:
            continue
        # Every build of "1.2.0" differs from it only in metadata, and a later one must not inherit its verdict.
        is_recent = abs(registration.deployed_at - deployment.deployed_at) <= matching.MAX_REGISTRATION_GAP
        if identity.matches_name(name) or (is_recent and identity.differs_only_in_metadata(name)):
            return deployment
    return None


def _find_retried_live_deployment(environment: Environment, identity: ReleaseIdentity) -> Deployment | None:
    """Return the live deployment if the new registration is only a CI retry of it, such as of "main"."""
    live = environment.live
    if live is None or live.discovered:  # found by polling, so there is no earlier registration to retry
        return None
    if identity.reference:  # it names a specific deployment at the provider
        return None
    return live if identity.is_repeat_of(ReleaseIdentity.from_deployment(live)) else None


def _find_earlier_registration(
    environment: Environment, identity: ReleaseIdentity, report: HostReport | None
) -> Deployment | None:
    """Return the stored deployment that an earlier registration of the same `identity` created, or None.

    A reference is the provider's ID for a deployment, which is `confirmed` once the provider has listed it.
    Raises ApplicationError if the reference belongs to a confirmed deployment that is already registered.
    """
    deployments = environment.deployments.order_by("-deployed_at", "-pk")
    if identity.reference:
        matches = list(deployments.filter(Q(reference=identity.reference) | Q(aliases__contains=[identity.reference])))
    else:
        matches = list(deployments.filter(version__in=list_spellings(identity.version)).exclude(confirmed=True))
    unconfirmed = [row for row in matches if not row.confirmed]
    repeats = [row for row in unconfirmed if identity.is_repeat_of(ReleaseIdentity.from_deployment(row))]
    if repeats:
        return select_current(repeats)

    reference_owner = next((deployment for deployment in matches if deployment.reference == identity.reference), None)
    if reference_owner is None:
        return None
    if get_hosting_connection(environment) is None:  # there is no provider to consult, so trust the reference
        return reference_owner
    return _reuse_reference_owner(environment, reference_owner, identity, report)


def _reuse_reference_owner(
    environment: Environment, owner: Deployment, identity: ReleaseIdentity, report: HostReport | None
) -> Deployment | None:
    """Return `owner`, the stored deployment with the same provider ID, or None if the ID alone is not enough to match.

    Raises ApplicationError if the hosting provider lists that deployment and it is already registered.
    """
    if not identity.has_own_reference:  # it is only a copy of the version or commit, which are not unique
        return None
    is_registered = not owner.discovered  # a discovered deployment is known only from polling
    if owner.confirmed and is_registered:
        raise _build_duplicate_error(environment, identity.reference)
    # If the provider has supplied any data, the caller matches on that instead.
    lacks_provider_evidence = owner.confirmed is None and report is None
    return owner if lacks_provider_evidence else None


def _create_registered_deployment(
    environment: Environment, registration: Registration, report: HostReport | None
) -> Deployment:
    """Create a deployment for a registration that matches none. Its reference (ID) defaults to the version."""
    deployment = Deployment(
        organisation_id=environment.organisation_id,
        service_id=environment.service_id,
        environment=environment,
        registered_at=timezone.now(),
        **asdict(registration),
    )

    has_host = get_hosting_connection(environment) is not None
    reference = registration.reference or registration.version
    is_used_in_portal = environment.deployments.filter(reference=reference).exists()
    is_used_by_provider = report is not None and reference in report.deployments
    resembles_revision = has_host and not registration.reference and reference.isdecimal()
    # Avoid a reference that is taken, or that the provider might later assign as a revision number.
    if is_used_in_portal or is_used_by_provider or resembles_revision:
        reference = build_unique_reference(reference, deployment.pk)
    deployment.reference = reference
    deployment.add_alias(registration.reference)

    if report and report.is_complete_since(registration.deployed_at):
        deployment.confirmed = False  # the provider's list covers that time, and does not include it
    deployment.deployed_at = date_new_deployment(environment, registration.deployed_at)
    deployment.save(force_insert=True)
    if has_host and report is None:
        # Make the rollback target check due now, because it fetches the provider's list of deployments.
        Environment.objects.filter(pk=environment.pk).update(next_targets_poll_at=None)
    return deployment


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
            raise _build_duplicate_error(environment, registration.reference)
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
    environment: Environment,
    deployment: Deployment,
    registration: Registration,
    report: HostReport | None,
    *,
    is_amendment: bool,
) -> str:
    """Mark a registered deployment as live, unless better information says which release is live.

    Return a suffix for the audit message that states whether it is live, or "" if there is nothing to add.
    """
    # The hosting provider takes precedence, through the current report or a recent poll.
    if deployment.confirmed is False:
        return " (unconfirmed: the hosting provider does not list it)"
    if report and report.live and report.live.reference:
        hosted = report.find(deployment)
        is_reported_live = hosted is not None and report.live.reference in hosted.references
        return " (now live)" if is_reported_live else ""
    if environment.live_id == deployment.pk:
        return " (now live)"
    if has_fresh_host_report(environment):
        return ""

    # Otherwise, only the registration can tell.
    deployed_at = registration.deployed_at
    was_live_before = deployment.served_at is not None
    if was_live_before and deployed_at <= deployment.deployed_at:
        return ""  # a late report about a release that has since been replaced
    # A rollback blocks other builds, but not a new configuration of the live one.
    live = environment.live
    is_live_build = live and deployment.has_same_release(live) and deployment.deployed_at > live.deployed_at
    if not should_assume_live(environment, deployment, deployed_at) and not (
        is_live_build and registration.env_changes
    ):
        return format_not_live_reason(environment)
    if not is_live_build and get_active_pin(environment):
        lift_pin(environment, by=SYSTEM)
    _assume_live(environment, deployment, registration, is_amendment=is_amendment)
    return " (now live)"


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
    if may_infer_rollback and _can_imply_rollback(environment, deployment, registration):
        # If this restores an older release, mark the replaced one as rolled back.
        apply_registered_change(environment, deployment)
    set_live(
        environment,
        deployment,
        since=registration.deployed_at,
        source=SOURCE_REGISTRATION,
        keeps_mark=stays_rolled_back,
    )


def _can_imply_rollback(environment: Environment, deployment: Deployment, registration: Registration) -> bool:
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


def _build_duplicate_error(environment: Environment, reference: str) -> ApplicationError:
    return ApplicationError(
        f"Deployment {reference} is already registered in {environment}. Nothing was changed.", code="already_there"
    )


def _clean_playbook_slug(environment: Environment, slug: str) -> str:
    """Return the stripped slug, which may be empty. Raises InvalidInputError if there is no such playbook."""
    slug = slug.strip()
    if slug and not environment.organisation.playbooks.filter(slug=slug).exists():
        raise InvalidInputError("Playbook not found.", code="unknown_reference", field="playbook")
    return slug
