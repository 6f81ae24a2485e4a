"""Stores the pages of good releases, and those that differ from them. The caller holds the environment's lock."""

from __future__ import annotations

from dataclasses import asdict
from datetime import datetime
from itertools import takewhile
from uuid import UUID

from django.db.models import Q

from apps.deployments.models import MONITORING_SOURCE, Environment, MonitoringHeaders, VerificationState
from apps.health import page_changes
from apps.health.models import KnownPage, ReleaseObservation, UnrecognisedPage
from apps.health.page_changes import PageKey
from apps.health.page_comparison import (
    MAX_VARIANTS,
    Variants,
    deduplicate,
    describe_difference,
    select_usual_variants,
    select_variants,
)
from apps.health.samples import find_last_change, group_by_series
from apps.releases.verification.baseline import MAX_DETECTION_DELAY, Baseline

MAX_RELEASES_PER_PATH = 20


def add_known_variants(
    environment: Environment, deployment_id: UUID, path: str, variants: Variants, now: datetime
) -> None:
    """Add variants to a deployment's page, and make that the one that later releases are compared with."""
    if not variants:
        return
    identity = _get_identity(environment, path)
    newest_first = KnownPage.objects.filter(environment=environment, path=path).order_by("-updated_at")
    row = newest_first.filter(deployment=deployment_id, **identity).first()
    if row is None:
        KnownPage.objects.filter(pk__in=newest_first.values("pk")[MAX_RELEASES_PER_PATH - 1 :]).delete()
        row = KnownPage(deployment_id=deployment_id, **identity)
    row.fingerprints = [asdict(variant) for variant in deduplicate([*row.variants, *variants])]
    row.updated_at = now
    row.save()


def accept_page(environment: Environment, deployment_id: UUID, change: UnrecognisedPage, now: datetime) -> None:
    """Replace the change with a known page, which supersedes the path's earlier acceptance."""
    variants = select_variants(change.variants, change.variants[-1])
    add_known_variants(environment, deployment_id, change.path, variants, now)
    pages = KnownPage.objects.filter(environment=environment, path=change.path)
    pages.update(is_accepted=Q(deployment=deployment_id, updated_at=now))
    change.delete()


def start_unrecognised_page(environment: Environment, path: str, now: datetime) -> UnrecognisedPage:
    """Return an unsaved row, after deleting any that is left from other settings."""
    UnrecognisedPage.objects.filter(environment=environment, path=path).delete()
    return UnrecognisedPage(first_seen_at=now, **_get_identity(environment, path))


def add_responses(row: UnrecognisedPage, pages: Variants) -> None:
    """Append the latest responses to the row, without saving it."""
    earlier = row.variants
    if earlier and describe_difference(select_variants(earlier, earlier[-1]), pages[-1]):
        row.revision += 1
    row.fingerprints = [asdict(page) for page in [*earlier, *pages][-MAX_VARIANTS:]]


def record_baseline(environment: Environment, baseline: Baseline, now: datetime) -> None:
    """Take the page of each path that has no known one from the baseline, as after an upgrade of the portal."""
    samples = [sample for sample in baseline.samples if sample.page]
    if baseline.deployment_id is None or not samples:
        return
    known = page_changes.load_known_variants(environment)
    changed_at = find_last_change(environment, [MONITORING_SOURCE], now)  # the secret headers may have been others
    samples = [sample for sample in samples if changed_at is None or sample.measured_at > changed_at]
    for key, series in group_by_series(sample for sample in samples if sample.path not in known).items():
        # The new release may have answered the last requests, before it was registered or seen live.
        settled = [sample for sample in series if sample.measured_at <= series[-1].measured_at - MAX_DETECTION_DELAY]
        pages = page_changes.list_fingerprints(settled or series)
        variants = select_variants(pages, pages[-1]) if settled else select_usual_variants((), pages)
        add_known_variants(environment, baseline.deployment_id, key.path, variants, series[-1].measured_at)


def record_observation(observation: ReleaseObservation, now: datetime) -> None:
    """Remember the pages of a release that has just been verified, or the changes that its observation ended with."""
    environment, deployment = observation.live_period.environment, observation.live_period.deployment
    samples = list(observation.samples.filter(is_baseline=False, fingerprint__isnull=False).order_by("measured_at"))
    if not samples or observation.public_url != environment.public_url:
        return
    known_by_path = page_changes.load_known_variants(environment, deployment)
    rows = page_changes.load_unrecognised_pages([environment])
    is_live = environment.live_id == deployment.pk
    for (_, path), series in group_by_series(samples).items():
        known, pages = known_by_path.get(path, ()), page_changes.list_fingerprints(series)
        row = rows.get(PageKey(environment.pk, path))
        if observation.state == VerificationState.VERIFIED:
            variants = select_usual_variants(known, pages)
            add_known_variants(environment, deployment.pk, path, variants, now)
            if is_live and row and pages[-1] in variants:
                row.delete()
        elif is_live and (change := page_changes.find_change(known, series)):
            row = row or start_unrecognised_page(environment, path, now)
            row.description = change.description
            add_responses(row, _list_final_differences(known, pages))
            row.save()


def _list_final_differences(known: Variants, pages: Variants) -> Variants:
    return list(takewhile(lambda page: describe_difference(known, page), reversed(pages)))[::-1]


def _get_identity(environment: Environment, path: str) -> dict[str, object]:
    return {
        "organisation_id": environment.organisation_id,
        "environment": environment,
        "path": path,
        "public_url": environment.public_url,
        "headers_id": MonitoringHeaders.objects.filter(environment=environment).values_list("pk", flat=True).first(),
    }
