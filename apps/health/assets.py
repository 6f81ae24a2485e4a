"""The results of asset checks, and their comparison with earlier releases.

Synthetic checks request no assets, so each live period keeps its latest result until another asset check replaces it.
"""

from __future__ import annotations

from collections.abc import Sequence
from enum import StrEnum

from django.db import transaction
from pydantic import BaseModel

from apps.deployments.models import Deployment, Environment, LivePeriod
from apps.health.definition import list_paths
from rollback_portal.text import format_count, join_names

ASSETS_SOURCE = "assets"
MAX_BASELINE_PERIODS = 20
MAX_NAMED_ASSETS = 3
ACCEPT_ASSETS_ADVICE = (
    "If a proxy serves the assets, use its address as the public URL. If the page works without them, mark the release "
    "as known good."
)


class AssetHistory(StrEnum):
    """What the baseline says about a broken asset."""

    NEW = "new"  # the baseline had no broken asset
    UNKNOWN = "unknown"  # there is no baseline, or it had other broken assets
    ACCEPTED = "accepted"  # it has always been broken, or was when a user marked a release as known good


class BrokenAsset(BaseModel, frozen=True):
    """`url` has no query. `paths` are the monitored paths whose pages name it."""

    url: str
    paths: tuple[str, ...]
    problem: str
    history: AssetHistory = AssetHistory.UNKNOWN
    is_repeated: bool = False  # the previous check found it too
    is_essential: bool = False  # a shell's script, without which the page may be blank


class AssetCheck(BaseModel, frozen=True):
    """One check of the assets that the pages at `paths` name. Stored as JSON under the field names."""

    public_url: str = ""  # set when it is stored
    paths: tuple[str, ...] = ()
    shell_paths: tuple[str, ...] = ()  # those that return the same shell
    digest: str = ""  # identifies the list of assets
    loaded_count: int = 0
    broken: tuple[BrokenAsset, ...] = ()
    unknown_urls: tuple[str, ...] = ()
    other_origin_count: int = 0
    over_limit_urls: tuple[str, ...] = ()
    request_count: int = 0

    @property
    def faults(self) -> list[BrokenAsset]:
        """The broken assets that nobody has accepted, including earlier ones that this check could not measure."""
        return [asset for asset in self.broken if asset.history is not AssetHistory.ACCEPTED]

    @property
    def accepted_urls(self) -> set[str]:
        return {asset.url for asset in self.broken if asset.history is AssetHistory.ACCEPTED}

    @property
    def measured_faults(self) -> list[BrokenAsset]:
        return [asset for asset in self.faults if self.has_measured(asset)]

    @property
    def regressions(self) -> list[BrokenAsset]:
        return [asset for asset in self.measured_faults if asset.history is AssetHistory.NEW]

    @property
    def summary(self) -> str:
        """How many assets loaded and were skipped, or "" if there is nothing to count."""
        skipped = {
            "from another origin or the CDN itself": self.other_origin_count,
            "over the limit": len(self.over_limit_urls),
            "without a clear response": len(self.unknown_urls),
        }
        reasons = join_names(f"{count} {reason}" for reason, count in skipped.items() if count)
        loaded = f"{format_count(self.loaded_count, 'asset')} loaded."
        if reasons:
            return f"{loaded} Not checked: {reasons}."
        return loaded if self.loaded_count else ""

    def has_measured(self, asset: BrokenAsset) -> bool:
        is_skipped = asset.url in self.unknown_urls or asset.url in self.over_limit_urls
        return not is_skipped and any(path in self.paths for path in asset.paths)


def describe_broken(assets: Sequence[BrokenAsset]) -> str:
    """Return a phrase such as "/app.js returned 404 and /app.css returned HTML"."""
    return join_names((f"{asset.url} {asset.problem}" for asset in assets), limit=MAX_NAMED_ASSETS)


def get_latest_check(period: LivePeriod | None) -> AssetCheck | None:
    return AssetCheck.model_validate(period.assets) if period and period.assets else None


def compare_with_baseline(environment: Environment, check: AssetCheck, deployment: Deployment | None) -> AssetCheck:
    """Set the history of a deployment's broken assets. The baseline is the page's last check without a fault."""
    if not check.broken:
        return check
    periods = environment.live_periods.filter(assets__public_url=environment.public_url).order_by("-started_at")
    recent = [AssetCheck.model_validate(row.assets) for row in periods[:MAX_BASELINE_PERIODS]]
    # A rollback can bring back a broken asset that was accepted in its target, and that later releases fixed.
    own = [AssetCheck.model_validate(row.assets) for row in periods.filter(deployment=deployment)]
    predecessor = get_latest_check(periods.exclude(deployment=deployment).first()) or AssetCheck()
    inherited_urls = {asset.url for asset in predecessor.broken if asset.history is AssetHistory.UNKNOWN}
    broken = []
    for asset in check.broken:
        baseline = next((earlier for earlier in recent if not earlier.faults and earlier.has_measured(asset)), None)
        was_always_broken = baseline is None and asset.url in inherited_urls and not asset.is_essential
        if was_always_broken or any(earlier and asset.url in earlier.accepted_urls for earlier in (baseline, *own)):
            history = AssetHistory.ACCEPTED
        elif baseline and not baseline.broken:
            history = AssetHistory.NEW
        else:
            history = AssetHistory.UNKNOWN
        broken.append(asset.model_copy(update={"history": history}))
    return check.model_copy(update={"broken": tuple(broken)})


@transaction.atomic
def record_check(period: LivePeriod, check: AssetCheck) -> AssetCheck:
    """Compare a check with the baseline, store it as the period's latest unless that has ended, and return it."""
    current = LivePeriod.objects.filter(pk=period.pk, ended_at=None)
    previous = get_latest_check(current.select_for_update(no_key=True).first()) or AssetCheck()
    environment = period.environment
    check = compare_with_baseline(environment, check, period.deployment)
    broken = {asset.url: asset for asset in check.broken}
    for asset in previous.broken if previous.public_url == environment.public_url else ():
        if asset.url in broken:
            broken[asset.url] = broken[asset.url].model_copy(update={"history": asset.history, "is_repeated": True})
        elif not check.has_measured(asset) and any(path in list_paths(environment) for path in asset.paths):
            broken[asset.url] = asset  # a rate limit or a failing page is no sign of a repair
    check = check.model_copy(update={"broken": tuple(broken.values()), "public_url": environment.public_url})
    current.update(assets=check.model_dump(mode="json"))
    return check


def accept_broken_assets(deployment: Deployment) -> None:
    """Stop counting the deployment's broken assets against it or later releases. Call it in a transaction."""
    periods = deployment.live_periods.filter(assets__isnull=False).order_by("started_at")
    period = periods.select_for_update(no_key=True).last()
    check = get_latest_check(period)
    if period and check and check.faults:
        accepted = tuple(asset.model_copy(update={"history": AssetHistory.ACCEPTED}) for asset in check.broken)
        period.assets = check.model_copy(update={"broken": accepted}).model_dump(mode="json")
        period.save(update_fields=["assets"])
