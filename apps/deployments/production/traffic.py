"""Which of two deployments takes which share of the traffic: the older is the blue one, the newer the green. Pure."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from apps.deployments.models import Deployment

COLOURS = ("blue", "green")


@dataclass(frozen=True)
class Colour:
    """One of the two. `percent` is None where only some of the public addresses lead to it: then `addresses` says."""

    name: str
    deployment: Deployment
    percent: float | None
    addresses: tuple[str, ...] = ()

    def as_json(self) -> dict[str, Any]:
        """Return it for programs."""
        return {
            "colour": self.name,
            "deployment": str(self.deployment.pk),
            "version": self.deployment.version,
            "percent": self.percent,
            "addresses": list(self.addresses),
        }


def colours(live: Deployment | None, newest_first: Sequence[Deployment], said: Mapping[str, Any]) -> list[Colour]:
    """Return both colours, the older first; empty where there is nothing to switch to, or one of them is not known.

    `said` is what the host answered, {shares, addresses}; empty where its answer is older than the last change.
    """
    known = {row.reference: row for row in newest_first}
    addresses: Mapping[str, str] = said.get("addresses") or {}
    shares: dict[str, float | None] = dict(said.get("shares") or {})
    if not shares and len(set(addresses.values())) > 1:
        shares = dict.fromkeys(addresses.values())
    if not shares and live is not None and not said.get("stuck_reason"):  # a stuck release is no standby
        beside = _standing_by(live, newest_first)
        shares = {live.reference: 100, beside.reference: 0} if beside else {}
    if len(shares) != len(COLOURS) or not set(shares) <= set(known):
        return []
    pair = sorted((known[reference] for reference in shares), key=lambda row: row.deployed_at)
    return [
        Colour(
            name, row, shares[row.reference], tuple(sorted(one for one in addresses if addresses[one] == row.reference))
        )
        for name, row in zip(COLOURS, pair, strict=True)
    ]


def _standing_by(live: Deployment, newest_first: Sequence[Deployment]) -> Deployment | None:
    """Return what could take all traffic at once: a newer release that was taken out, else the one before."""
    there = [row for row in newest_first if row.usable is not False and row.pk != live.pk]
    newer = [row for row in there if row.deployed_at > live.deployed_at]
    older = [row for row in there if row.deployed_at <= live.deployed_at and row.served_at]
    return next(iter([*newer, *older]), None)
