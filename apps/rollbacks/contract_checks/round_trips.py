"""Selects what the contract checks change and change back: the live release, or one feature flag."""

from __future__ import annotations

from dataclasses import dataclass

from rollback_portal.sdk.capabilities.hosting import HostedDeployment, SupportsHosting
from rollback_portal.sdk.contract import ActionCall, ConnectionConfig, ObservedState, Provider, find_action
from rollback_portal.sdk.shared.hosting.actions import PROMOTE, ROLLBACK
from rollback_portal.sdk.shared.hosting.base import BaseHostingProvider

FLAGS_OFF, FLAGS_ON = "flags_off", "flags_on"


class CheckFailedError(Exception):
    """The adapter or the project does not behave as the contract requires."""


@dataclass(frozen=True)
class Switch:
    """A call, and the name of the state that it leads to."""

    call: ActionCall
    label: str


@dataclass(frozen=True)
class RoundTrip:
    """A switch away from the current state, and the one that restores it."""

    away: Switch
    back: Switch
    is_auto_promotion_off: bool = False


def toggles_flags(provider: Provider) -> bool:
    return all(find_action(provider, name) for name in (FLAGS_OFF, FLAGS_ON))


def has_contract_checks(provider: Provider) -> bool:
    is_hosted = isinstance(provider, BaseHostingProvider) and not provider.requires_runner
    return (is_hosted and isinstance(provider, SupportsHosting)) or toggles_flags(provider)


def select_round_trip(provider: Provider, access: ConnectionConfig, target_name: str) -> RoundTrip:
    """Read the current state. `target_name` is a release or a flag key. Raises CheckFailedError or ProviderError."""
    if isinstance(provider, BaseHostingProvider) and isinstance(provider, SupportsHosting):
        status, pin = provider.live_and_pinned(access)  # a pin keeps production on one release
        releases = list(status.deployments or provider.deployments(access).deployments)
        releases_by_reference = {release.reference: release for release in releases}
        if len(releases_by_reference) < len(releases):
            raise CheckFailedError("The adapter lists two releases with the same reference.")
        live = releases_by_reference.get(status.reference)
        if live is None or status.moving_to:  # `moving_to` is set during a rollout
            raise CheckFailedError("No single listed release serves all traffic. Finish any rollout or traffic split.")
        return RoundTrip(
            _build_release_switch(ROLLBACK.name, _select_target(releases, live, target_name)),
            _build_release_switch(PROMOTE.name, live),
            is_auto_promotion_off=bool(pin or status.by_hand),
        )

    turn_off = Switch(ActionCall(FLAGS_OFF, {"flags": [target_name]}, target_name), f"{target_name}=off")
    turn_on = Switch(ActionCall(FLAGS_ON, {"flags": [target_name]}, target_name), f"{target_name}=on")
    observation = provider.observe(access, turn_off.call)
    if observation.state is ObservedState.UNREADABLE:
        raise CheckFailedError(observation.summary)
    return RoundTrip(turn_on, turn_off) if observation.state is ObservedState.DESIRED else RoundTrip(turn_off, turn_on)


def _select_target(releases: list[HostedDeployment], live: HostedDeployment, target_name: str) -> HostedDeployment:
    """Return the named release, or else the latest usable release before the live one."""
    if target_name:
        candidates = [release for release in releases if target_name in (*release.references, release.version)]
    else:
        older = releases[releases.index(live) + 1 :]  # the provider lists the newest first
        # `is_candidate` is None if the provider does not say whether it can roll back to the release.
        candidates = [release for release in older if release.ready and release.is_candidate is not False]
        # Vercel rolls back only to a release that has been live.
        candidates.sort(key=lambda release: release.served_production is False)
    target = next((release for release in candidates if release != live), None)
    if target is None:
        raise CheckFailedError("No rollback target was found. Deploy twice, or name another release as the target.")
    return target


def _build_release_switch(action: str, release: HostedDeployment) -> Switch:
    return Switch(ActionCall(action, {"deployment": release.reference}), release.version or release.reference)
