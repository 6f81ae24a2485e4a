"""Reads production and its deployment slot, and identifies the release in each by content."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from datetime import UTC, timedelta
from typing import NamedTuple

from rollback_portal.adapters.azure_app_service.client import (
    fetch_properties,
    get_app_path,
    get_slot_path,
    iter_collection,
)
from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.capabilities.hosting import HostedDeployment
from rollback_portal.sdk.contract import ConnectionConfig, ErrorCategory, ProviderError
from rollback_portal.sdk.image_names import split_image
from rollback_portal.sdk.outcomes import dig, sanitise_text
from rollback_portal.sdk.shared.hosting import HostState
from rollback_portal.sdk.timestamps import parse_timestamp

DEFAULT_SLOT = "staging"
CONTAINER_PREFIX = "DOCKER|"
SITE_CONTAINERS_RUNTIME = "SITECONTAINERS"
DEPLOYMENT_SUCCEEDED = 4  # Kudu's DeployStatus.Success
SWAP_CLEANUP_TIME = timedelta(minutes=2)  # a swap itself modifies the slot just after it completes
FLOATING_TAGS = ("", "latest")
CODE_ADVICE = "Enter the name of an app setting that holds the version in the connection's “Release app setting”."
IMAGE_ADVICE = "Deploy container images with unique tags."
SITE_CONTAINERS_ADVICE = "To read its site containers, assign the app registration the Reader role on the app."


class Traffic(NamedTuple):
    """Each release's share of the production traffic, or the `problem` that makes it unknown."""

    shares: dict[str, float]
    problem: str = ""


@dataclass(frozen=True)
class Slot:
    """Production or a deployment slot. `release` is None if it cannot be identified; `advice` is the remedy."""

    name: str
    site: Mapping[str, object]
    config: Mapping[str, object]
    release: HostedDeployment | None
    advice: str
    has_unread_containers: bool  # it has site containers, but something else identifies its release

    @property
    def reference(self) -> str:
        """The reference of its release, or ""."""
        return self.release.reference if self.release else ""

    @property
    def is_running(self) -> bool:
        """Whether it is started and enabled."""
        return _is_running(self.site)

    @property
    def has_floating_tag(self) -> bool:
        """Whether it runs `latest`, which Azure pulls again on each restart and new instance."""
        image = split_image(_get_image(self.config))
        return bool(image.repository) and not image.digest and image.tag in FLOATING_TAGS


@dataclass(frozen=True)
class SlotPair:
    """Production and the slot that it is swapped with."""

    production: Slot
    staging: Slot

    @property
    def has_pending_operation(self) -> bool:
        """Whether Azure is working on either slot. It does not say whether the operation is a swap."""
        return any(slot.site.get("inProgressOperationId") for slot in (self.production, self.staging))

    @property
    def is_swap_prepared(self) -> bool:
        """Whether a swap has begun and not ended, as in the first phase of a swap with preview."""
        return any(slot.site.get("targetSwapSlot") for slot in (self.production, self.staging))

    @property
    def has_auto_swap(self) -> bool:
        """Whether a deployment to the slot is swapped into production automatically."""
        return str(self.staging.config.get("autoSwapSlotName")).lower() == "production"

    @property
    def has_staging_route(self) -> bool:
        """Whether a routing rule names the slot. Even at 0%, clients can then reach it through production's URL."""
        rules = dig(self.production.config, "experiments", "rampUpRules") or []
        return any(rule.get("actionHostName") == self.staging.site.get("defaultHostName") for rule in rules)

    @property
    def routed_percentages(self) -> dict[str, float]:
        """The production traffic that is routed to deployment slots, by their host names."""
        rules = dig(self.production.config, "experiments", "rampUpRules") or []
        return {rule["actionHostName"]: rule["reroutePercentage"] for rule in rules if rule.get("reroutePercentage")}


def read_slots(access: ConnectionConfig) -> HostState[SlotPair]:
    """Read the app's production and staging deployment slots, which a rollback swaps. Raises ProviderError."""
    app_path = get_app_path(access)
    name = access.settings.get("slot", "").strip() or _choose_slot(access, app_path)
    slot_path = get_slot_path(access, name)
    # Read both sites, which report pending operations, before the releases in them. In the other order, a swap could
    # end between the reads, and the slots would appear idle and not yet swapped.
    production_site = fetch_properties(access, app_path, "The app")
    staging_site = fetch_properties(access, slot_path, f"The slot “{name}”")
    production = _read_slot(access, "production", app_path, production_site)
    staging = _read_slot(access, name, slot_path, staging_site)
    slots = SlotPair(production, staging)

    percent_by_release, problem = _get_traffic(slots)
    is_changing = slots.has_pending_operation or slots.is_swap_prepared
    is_traffic_split = len(percent_by_release) > 1
    return HostState(
        releases=_list_releases(slots),
        serving=percent_by_release,
        desired="" if is_traffic_split or is_changing else production.reference,  # the release meant to get all traffic
        resource=slots,
        is_rolling_out=is_changing,
        problem=problem,
        is_complete=True,  # there are no releases besides those in the two slots
    )


def fetch_sticky_names(access: ConnectionConfig) -> dict[str, set[str]]:
    """Return the lower-case names of the settings that stay with their slot, by setting type."""
    names = fetch_properties(access, f"{get_app_path(access)}/config/slotConfigNames", "The slot settings")
    keys = {"AppSetting": "appSettingNames", "ConnectionString": "connectionStringNames"}
    sticky_names = {}
    for setting_type, key in keys.items():
        listed_names = names.get(key) or []
        sticky_names[setting_type] = {name.lower() for name in listed_names}
    return sticky_names


def get_release_setting(access: ConnectionConfig) -> str:
    """Return the name of the app setting that identifies a release, or ""."""
    return access.settings.get("release_setting", "").strip()


def _choose_slot(access: ConnectionConfig, app_path: str) -> str:
    slots = iter_collection(access, f"{app_path}/slots", "The app's slots")
    names: list[str] = [slot["name"].split("/")[-1] for slot in slots]  # Azure names them "app/slot"
    if len(names) == 1:
        return names[0]
    if DEFAULT_SLOT in names:
        return DEFAULT_SLOT
    if not names:
        raise ProviderError("The app has no deployment slot to swap with. Slots need the Standard tier or higher.")
    raise ProviderError(f"The app has several slots: {sanitise_text(', '.join(names))}. Enter one in the connection.")


def _read_slot(access: ConnectionConfig, name: str, path: str, site: Mapping[str, object]) -> Slot:
    """Read a slot, and identify its release by the configured app setting, its image or its active deployment."""
    config = fetch_properties(access, f"{path}/config/web", f"The configuration of “{name}”")
    has_site_containers = _get_runtime(config).upper() == SITE_CONTAINERS_RUNTIME
    has_unread_containers = False  # if True, the plan warns that the swap of those containers cannot be verified
    advice = IMAGE_ADVICE  # shown if the release cannot be identified
    if setting := get_release_setting(access):
        release = _identify_by_setting(access, path)
        advice = f"“{sanitise_text(setting)}” must be set in both slots, and must not be a deployment slot setting."
        has_unread_containers = has_site_containers
    elif image := _get_image(config):
        release = _identify_by_image(image)
    elif has_site_containers:
        try:
            release = _identify_by_main_container(access, path)
        except AccessDeniedError as error:
            if error.category is not ErrorCategory.PERMISSION:
                raise
            # Listing the containers needs the Reader role. Without it, fall back to the deployment history.
            release = _identify_by_deployment(access, path, site)
            advice = SITE_CONTAINERS_ADVICE
            has_unread_containers = True
    else:
        release = _identify_by_deployment(access, path, site)
        advice = CODE_ADVICE
    return Slot(name, site, config, release, advice, has_unread_containers)


def _get_runtime(config: Mapping[str, object]) -> str:
    return str(config.get("linuxFxVersion") or config.get("windowsFxVersion") or "")


def _get_image(config: Mapping[str, object]) -> str:
    """Return the image of a single-container app, or ""."""
    runtime = _get_runtime(config)
    if not runtime.upper().startswith(CONTAINER_PREFIX):
        return ""
    return runtime[len(CONTAINER_PREFIX) :].strip()


def _identify_by_main_container(access: ConnectionConfig, path: str) -> HostedDeployment | None:
    """Identify a release by the image of the site container that receives requests. The others are sidecars."""
    for container in iter_collection(access, f"{path}/sitecontainers", "The site containers"):
        properties = container["properties"]
        if properties["isMain"]:
            return _identify_by_image(properties["image"].strip())
    return None


def _identify_by_setting(access: ConnectionConfig, path: str) -> HostedDeployment | None:
    """Identify a slot's release by the configured app setting. Return None if that is empty or is not swapped."""
    name = get_release_setting(access)
    if name.lower() in fetch_sticky_names(access)["AppSetting"]:
        return None  # a sticky setting stays with its slot, so it does not follow the release
    app_settings = fetch_properties(access, f"{path}/config/appsettings/list", "The app settings", method="POST")
    version = sanitise_text(app_settings.get(name))
    if not version:
        return None
    # A setting does not tell when the release was created, or whether it has served production.
    return HostedDeployment(version, created_at=None, ready=True, served_production=None, version=version)


def _identify_by_image(image: str) -> HostedDeployment | None:
    """Identify a release by an image name such as "registry/app:1.2@sha256:…", if it has a digest or a specific tag."""
    _, tag, digest = split_image(image)
    has_unique_tag = tag not in FLOATING_TAGS
    if not digest and not has_unique_tag:
        return None  # the name says nothing about the content
    short_digest = digest[: len("sha256:") + 12]
    version = tag if has_unique_tag else short_digest
    # An image name does not tell when the release was created, or whether it has served production.
    return HostedDeployment(
        image, created_at=None, ready=True, served_production=None, version=version, image_digest=digest
    )


def _identify_by_deployment(access: ConnectionConfig, path: str, site: Mapping[str, object]) -> HostedDeployment | None:
    """Return the slot's active, successful deployment, or None. Whether it has served production is unknown."""
    if not _is_running(site):
        return None  # deployments are listed by a service inside the slot (Kudu), which may not respond
    for deployment in iter_collection(access, f"{path}/deployments", "The deployments"):
        properties = deployment["properties"]
        if properties.get("active") and properties.get("status") == DEPLOYMENT_SUCCEEDED:
            _, _, deployment_id = deployment["id"].rpartition("/")
            deployed_at = parse_timestamp(properties.get("end_time"), default_zone=UTC)
            author = sanitise_text(properties.get("author"))
            return HostedDeployment(deployment_id, deployed_at, ready=True, served_production=None, author=author)
    return None


def _list_releases(slots: SlotPair) -> tuple[HostedDeployment, ...]:
    """List the releases in the production and staging slots, newest first."""
    production = slots.production.release
    staging = slots.staging.release
    releases = [replace(production, served_production=True)] if production else []
    if not staging or staging.reference == slots.production.reference:
        return tuple(releases)
    return (staging, *releases) if _is_staging_newer(slots, staging) else (*releases, staging)


def _is_staging_newer(slots: SlotPair, staging: HostedDeployment) -> bool:
    """Infer whether staging has the newer release, because images have no date to compare.

    A swap leaves the older release in staging, so it is newer only if never swapped, or changed since the last swap.
    """
    swapped_at = parse_timestamp(dig(slots.production.site, "slotSwapStatus", "timestampUtc"), default_zone=UTC)
    changed_at = staging.created_at or parse_timestamp(slots.staging.site.get("lastModifiedTimeUtc"), default_zone=UTC)
    if swapped_at is None:
        return True
    # The swap itself modifies the slot shortly afterwards, so ignore changes in that period.
    return changed_at is not None and changed_at > swapped_at + SWAP_CLEANUP_TIME


def _get_traffic(slots: SlotPair) -> Traffic:
    """Return each release's percentage of the production traffic, or the reason why that is unknown."""
    production = slots.production
    staging = slots.staging
    routed = slots.routed_percentages  # production traffic diverted to other slots, by slot host name
    if not production.is_running:
        return Traffic({}, "The production slot is stopped.")
    if not production.reference:
        return Traffic({}, "The release in production cannot be identified.")
    if routed:
        routes_only_to_staging = list(routed) == [staging.site.get("defaultHostName")]
        if not staging.reference or not routes_only_to_staging:
            return Traffic({}, "Some production traffic is routed to a slot with an unknown release.")

    # If both slots run the same release, it gets all the traffic however that is routed.
    staging_percent = sum(routed.values()) if staging.reference != production.reference else 0
    shares = {production.reference: 100 - staging_percent}
    if staging_percent:
        shares[staging.reference] = staging_percent
    return Traffic(shares)


def _is_running(site: Mapping[str, object]) -> bool:
    return site["state"] == "Running" and site.get("enabled") is not False
