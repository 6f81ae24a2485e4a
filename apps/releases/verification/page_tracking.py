"""Follows a changed page until it returns or a user accepts it, and keeps the live release's verdict in step."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta

from django.db import transaction

from apps.accounts.models import Person
from apps.core.clock import database_now
from apps.core.exceptions import ApplicationError
from apps.deployments import events, permissions
from apps.deployments.models import Deployment, Environment, VerificationState
from apps.deployments.services import get_deployment_names, lock_environment, require_locked_active
from apps.health import page_changes
from apps.health.models import KnownPage, ProbeRound, ReleaseObservation, UnrecognisedPage
from apps.health.page_changes import PageKey
from apps.health.page_comparison import (
    MAX_VARIANTS,
    describe_difference,
    get_variant_key,
    list_differences,
    select_usual_variants,
)
from apps.health.path_types import Fingerprint
from apps.health.periods import MAX_START_UP_DURATION, get_current_period
from apps.releases.tracking.live_release import request_verification
from apps.releases.tracking.reverification import verify_again
from apps.releases.verification import interference, page_storage, verdict_storage
from apps.releases.verification.baseline import MAX_DETECTION_DELAY
from apps.releases.verification.decision import Verdict
from apps.releases.verification.findings import ACCEPT_ADVICE
from apps.releases.verification.smoke_history import load_standing_results
from apps.timeline.audit_log import SYSTEM, record_event

# How often a known page is updated: with a new variant, and otherwise.
MIN_UPDATE_INTERVAL, MAX_UPDATE_INTERVAL = timedelta(minutes=1), timedelta(hours=1)


def track_pages(rounds: Sequence[ProbeRound]) -> None:
    """Compare the pages of new synthetic checks with the known ones. Two queries, unless there is news to store."""
    rounds = [probe_round for probe_round in rounds if probe_round.environment.live_id]
    if not rounds:
        return
    environments = [probe_round.environment for probe_round in rounds]
    known = page_changes.load_known_pages(environments)
    unrecognised = page_changes.load_unrecognised_pages(environments)
    for probe_round in rounds:
        pages = {
            PageKey(probe_round.environment_id, path): Fingerprint.from_json(response["fingerprint"])
            for path, response in probe_round.responses.items()
            if response["fingerprint"]
        }
        updates = {
            key: page
            for key, page in pages.items()
            if key in unrecognised or _needs_storing(probe_round, known.get(key, ()), page)
        }
        if updates:
            _store_round(probe_round, updates)


@transaction.atomic
def accept_pages(deployment: Deployment, *, digest: str, by: Person) -> None:
    """Accept the live deployment's changed pages as intended, and verify it if they prevented that.

    Raises ForbiddenError, or ApplicationError unless the deployment is live and `digest` is that of its changes.
    """
    permissions.may_register(by, deployment).raise_if_denied()
    environment = lock_environment(deployment.environment)
    require_locked_active(environment)
    live = environment.live
    changes = page_changes.get_current_changes([environment]).get(environment.pk, [])
    if live is None or live != deployment or not changes or digest != page_changes.compute_digest(changes):
        raise ApplicationError(
            "The live release or its pages have changed since they were shown. Nothing was accepted. "
            "Reload to see the current changes.",
            code="page_changes_outdated",
        )
    now = database_now()
    for row in changes:
        page_storage.accept_page(environment, live.pk, row, now)
    record_event(events.PAGES_ACCEPTED, live, by=by, reason=_describe(changes), **get_deployment_names(live))
    if observation := _find_suspended_pass(live):
        _restore_pass(live, observation, now)
    elif live.verification_state == VerificationState.INCONCLUSIVE:
        verify_again(live, by=by, reason="its changed pages were accepted")


def _needs_storing(probe_round: ProbeRound, known: Sequence[KnownPage], page: Fingerprint) -> bool:
    variants = page_changes.list_variants(known)
    if describe_difference(variants, page):
        return True
    if not _is_trusted(probe_round.environment.live):
        return False
    if not known:
        return True
    is_new_variant = get_variant_key(page) not in map(get_variant_key, variants)
    return probe_round.at - known[-1].updated_at >= (MIN_UPDATE_INTERVAL if is_new_variant else MAX_UPDATE_INTERVAL)


def _is_trusted(live: Deployment | None) -> bool:
    """Return True if the release may define a path's first page, and move a known one by gradual changes."""
    if live is None or live.good is False or live.adverse_evidence_at or live.has_failed_verification:
        return False
    return live.has_passed_verification or bool(live.good)


@transaction.atomic
def _store_round(probe_round: ProbeRound, pages: Mapping[PageKey, Fingerprint]) -> None:
    probed, now = probe_round.environment, probe_round.at
    environment = lock_environment(probed)
    live = environment.live
    if live is None or live.pk != probed.live_id or environment.monitoring_revision != probed.monitoring_revision:
        return
    known = page_changes.load_known_pages([environment])
    rows = page_changes.load_unrecognised_pages([environment])
    changed_since = min((row.first_seen_at for row in rows.values() if row.description), default=None)
    # A release that starts with another page is not Healthy while more responses are collected.
    is_new = not _is_trusted(live) and now - get_current_period(environment, now).start <= MAX_START_UP_DURATION
    for key, page in pages.items():
        variants, row = page_changes.list_variants(known.get(key, ())), rows.pop(key, None)
        if variants and not describe_difference(variants, page):
            if row:
                row.delete()
            if _is_trusted(live):
                page_storage.add_known_variants(environment, known[key][-1].deployment_id, key.path, [page], now)
            continue
        row = rows[key] = row or page_storage.start_unrecognised_page(environment, key.path, now)
        page_storage.add_responses(row, [page])
        if is_new or row.description or page_changes.is_sustained(len(row.fingerprints), now - row.first_seen_at):
            differences = list_differences(variants, row.variants)[-page_changes.MIN_RESPONSES :]
            row.description = differences[-1] if all(differences) else ""
        row.save()
        if not row.description and len(row.fingerprints) == MAX_VARIANTS and _is_trusted(live):
            # The path had no known page, or its title has begun to rotate.
            page_storage.add_known_variants(
                environment, live.pk, key.path, select_usual_variants(variants, row.variants), now
            )
            row.delete()

    if changes := [row for row in rows.values() if row.description]:
        _suspend_pass(environment, live, changes, now)
    elif changed_since:
        _resume_verification(environment, live, changed_since, now)


def _suspend_pass(
    environment: Environment, live: Deployment, changes: Sequence[UnrecognisedPage], now: datetime
) -> None:
    """Make a verified release inconclusive, once the changes cannot be those of an undetected next release."""
    is_recent = now - min(row.first_seen_at for row in changes) < MAX_DETECTION_DELAY
    if (
        live.verification_state != VerificationState.VERIFIED
        or is_recent
        or interference.find_blocker(environment, now)
    ):
        return
    reason = _describe(changes)
    verdict_storage.store(
        live, Verdict(VerificationState.INCONCLUSIVE, f"{reason} {ACCEPT_ADVICE}", looks_faulty=True), now
    )
    record_event(events.VERIFICATION_SUSPENDED, live, by=SYSTEM, reason=reason, **get_deployment_names(live))


def _resume_verification(environment: Environment, live: Deployment, changed_since: datetime, now: datetime) -> None:
    if observation := _find_suspended_pass(live):
        _restore_pass(live, observation, now)
    elif live.verification_state == VerificationState.INCONCLUSIVE:
        request_verification(live)
    elif live.verification_state == VerificationState.PENDING:
        duration = now - max(changed_since, environment.live_since or changed_since)
        if duration > timedelta(minutes=environment.verification_minutes) / 2:  # most samples are of the other page
            request_verification(live)


def _find_suspended_pass(live: Deployment) -> ReleaseObservation | None:
    if live.verification_state != VerificationState.INCONCLUSIVE:
        return None
    if any(test.counts_against_release for test in load_standing_results(live).values()):
        return None
    return ReleaseObservation.objects.filter(
        live_period__deployment=live,
        live_period__ended_at=None,
        attempt=live.verification_attempt,
        state=VerificationState.VERIFIED,
    ).first()


def _restore_pass(live: Deployment, observation: ReleaseObservation, now: datetime) -> None:
    verdict = Verdict(
        VerificationState.VERIFIED, observation.reason, live.verification_coverage, live.is_single_page_pass
    )
    verdict_storage.store(live, verdict, now)
    record_event(events.VERIFICATION_RESTORED, live, by=SYSTEM, **get_deployment_names(live))


def _describe(changes: Sequence[UnrecognisedPage]) -> str:
    return " ".join(row.summary for row in changes)
