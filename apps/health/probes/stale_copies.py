"""Tells a cache's routine refresh from an expired copy that it serves because the origin server fails."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence

from apps.health.probes.redirects import RedirectChain
from apps.health.probes.responses import CacheState, read_cache_state

REFRESH_POLL_SECONDS = 0.5
MAX_REFRESH_SECONDS = 2.0  # no further request starts after this


def list_cache_states(chain: RedirectChain) -> list[CacheState | None]:
    return [read_cache_state(hop.response) for hop in chain.hops if hop.response]


def await_refreshes(
    chains: Sequence[RedirectChain], retry: Callable[[list[str]], list[RedirectChain]]
) -> list[RedirectChain]:
    """Request stale pages again, and replace those that the cache has refreshed by then.

    nginx also says STALE to the request that starts a background update. Only a copy that stays stale is a bad sign.
    """
    results = list(chains)
    pending = [index for index, chain in enumerate(chains) if _may_be_refreshing(chain)]
    deadline = time.monotonic() + MAX_REFRESH_SECONDS
    while pending and time.monotonic() < deadline:
        time.sleep(REFRESH_POLL_SECONDS)
        repeats = retry([chains[index].first.url for index in pending])
        for index, repeat in zip(pending, repeats, strict=True):
            if repeat.final.response and not any(list_cache_states(repeat)):
                results[index] = repeat
        pending = [index for index in pending if results[index] is chains[index]]
    return results


def _may_be_refreshing(chain: RedirectChain) -> bool:
    states = list_cache_states(chain)
    return CacheState.STALE in states and CacheState.ORIGIN_FAILED not in states
