"""Judges a release by its pages' scripts and stylesheets. They can fail a release, but never pass it. No I/O."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from datetime import datetime, timedelta
from typing import NamedTuple

from apps.health.assets import ACCEPT_ASSETS_ADVICE, AssetCheck, BrokenAsset, describe_broken
from apps.health.models import VerificationSample
from apps.health.window import Window
from apps.releases.verification.findings import Finding, Status

MIN_SIGHTINGS = 3
MIN_BROKEN_DURATION = timedelta(seconds=30)
RECENT_CHECKS = 8  # if only some instances lack an asset, most checks find it


class AssetSample(NamedTuple):
    at: datetime
    check: AssetCheck


def list_asset_samples(samples: Iterable[VerificationSample]) -> list[AssetSample]:
    return [AssetSample(row.measured_at, AssetCheck.model_validate(row.assets)) for row in samples if row.assets]


def is_check_due(samples: Sequence[AssetSample], digest: str, window: Window, now: datetime) -> bool:
    """Return True at the start and end of the window, for a new list of assets, and until a fault is settled."""
    if not samples:
        return True
    checked_at, latest = samples[-1]
    if digest != latest.digest or checked_at < window.end <= now:
        return True
    if not latest.faults:
        return bool(_list_recent_faults(samples))
    return any(not _is_sustained(samples, asset) for asset in latest.faults)


def assess_assets(samples: Sequence[AssetSample], *, is_final: bool) -> Finding:
    """Judge a window's checks, of which there is at least one, in time order."""
    latest = samples[-1].check
    if regressions := [asset for asset in latest.regressions if _is_sustained(samples, asset)]:
        return Finding(
            Status.FAILED, f"{describe_broken(regressions)}. The page at {regressions[0].paths[0]} is affected."
        )
    if not latest.faults:
        if intermittent := [asset for asset in _list_recent_faults(samples) if _is_sustained(samples, asset)]:
            explanation = f"{describe_broken(intermittent)} in some checks."
            return Finding(Status.IN_DOUBT, explanation, looks_faulty=True, may_resolve=True)
        remark = f"{describe_broken(latest.broken)}, which is a known problem." if latest.broken else ""
        return Finding(Status.NO_EVIDENCE, f"{latest.summary} {remark}".strip())
    faults = describe_broken(latest.faults)
    if not latest.measured_faults:
        return Finding(
            Status.IN_DOUBT, f"{faults}, and could not be checked again.", looks_faulty=True, may_resolve=True
        )
    if all(_is_sustained(samples, asset) for asset in latest.measured_faults):
        explanation = f"{faults}. There is no baseline without broken assets to compare. {ACCEPT_ASSETS_ADVICE}"
        return Finding(Status.IN_DOUBT, explanation, looks_faulty=True)
    # Before the window ends, an asset that has only just broken is usually the switch to the next release.
    has_never_loaded = len(samples) > 1 and all(sample.check.faults for sample in samples)
    explanation = f"{faults}, but not for long enough to be sure."
    return Finding(Status.IN_DOUBT, explanation, looks_faulty=is_final or has_never_loaded, may_resolve=True)


def _list_recent_faults(samples: Sequence[AssetSample]) -> list[BrokenAsset]:
    faults = {asset.url: asset for sample in samples[-RECENT_CHECKS:] for asset in sample.check.faults}
    return [asset for url, asset in faults.items() if url not in samples[-1].check.accepted_urls]


def _is_sustained(samples: Sequence[AssetSample], asset: BrokenAsset) -> bool:
    times = [at for at, check in samples if any(fault.url == asset.url for fault in check.measured_faults)]
    return len(times) >= MIN_SIGHTINGS and times[-1] - times[0] >= MIN_BROKEN_DURATION
