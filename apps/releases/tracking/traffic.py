"""Blue/green traffic split between two deployments: the older is blue, the newer is green. No I/O."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from apps.deployments.models import Deployment, HostState

COLOURS = ("blue", "green")


@dataclass(frozen=True)
class TrafficSlot:
    """The blue or the green deployment, with its share of the traffic.

    `percent` is None if traffic is split by public URL; `addresses` then lists the URLs that this deployment serves.
    """

    name: str
    deployment: Deployment
    percent: float | None
    addresses: tuple[str, ...] = ()


def get_traffic_slots(
    live: Deployment | None, newest_first: Sequence[Deployment], host: HostState
) -> list[TrafficSlot]:
    """Return the blue (older) and green (newer) deployments with their traffic, or [] unless exactly two are known.

    `host` must be empty if the provider's report predates the last change.
    """
    by_reference = {deployment.reference: deployment for deployment in newest_first}
    shares = _get_shares(live, newest_first, host)
    are_all_registered = all(reference in by_reference for reference in shares)
    if len(shares) != len(COLOURS) or not are_all_registered:
        return []

    deployments = [by_reference[reference] for reference in shares]
    deployments.sort(key=lambda deployment: deployment.deployed_at)
    slots = []
    for colour, deployment in zip(COLOURS, deployments, strict=True):
        urls = sorted(url for url, reference in host.reference_by_url.items() if reference == deployment.reference)
        slots.append(TrafficSlot(colour, deployment, shares[deployment.reference], tuple(urls)))
    return slots


def _get_shares(
    live: Deployment | None, newest_first: Sequence[Deployment], host: HostState
) -> dict[str, float | None]:
    """Return the traffic percentage by deployment reference. The percentages are None if traffic is split by URL."""
    if host.percent_by_reference:
        return dict(host.percent_by_reference)
    is_split_by_url = len(set(host.reference_by_url.values())) > 1
    if is_split_by_url:
        return dict.fromkeys(host.reference_by_url.values())

    # No split was reported, so pair the live release with an idle standby. A stuck rollout is not a usable standby.
    if live is None or host.stuck_reason:
        return {}
    standby = _find_standby(live, newest_first)
    return {live.reference: 100, standby.reference: 0} if standby else {}


def _find_standby(live: Deployment, newest_first: Sequence[Deployment]) -> Deployment | None:
    """Return the idle deployment that could take all traffic: one newer than `live`, else one that was live before."""
    previously_live = None
    for deployment in newest_first:
        # `usable`: the host can still serve it. `confirmed`: the host lists it. None means unknown, which is accepted.
        is_unavailable = deployment.usable is False or deployment.confirmed is False or deployment.has_missing_image
        if deployment.pk == live.pk or is_unavailable:
            continue
        is_newer_than_live = deployment.deployed_at > live.deployed_at
        if is_newer_than_live:
            return deployment
        has_been_live = deployment.served_at is not None
        if previously_live is None and has_been_live:
            previously_live = deployment
    return previously_live
