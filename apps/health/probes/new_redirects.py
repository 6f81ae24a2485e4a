"""Decides whether a TLS or DNS failure after a redirect is the fault of the release that redirects there."""

from __future__ import annotations

from dataclasses import replace
from urllib.parse import urljoin, urlsplit

from apps.deployments.models import MAX_PATH_LENGTH, Environment
from apps.health.models import KnownPage
from apps.health.probes.redirects import RedirectChain
from apps.providers.runners import borrow_connection
from rollback_portal.runner.network.edge_failures import EDGE_OUTAGES, POSSIBLE_EDGE_OUTAGES, EdgeFailure


def attribute_redirect(chain: RedirectChain, environment: Environment, path: str) -> RedirectChain:
    """Count an edge failure as the release's if the path's known page is on another origin. Safe in any thread."""
    if len(chain.hops) == 1:
        return chain
    origin = _get_origin(chain.final.url)
    # Unless a handshake has just succeeded, the portal's own trust store or clock may be at fault.
    is_https = urlsplit(chain.first.url).scheme == "https"
    causes = POSSIBLE_EDGE_OUTAGES if is_https else EDGE_OUTAGES | {EdgeFailure.DNS}
    if chain.final.edge_failure not in causes or any(_get_origin(hop.url) == origin for hop in chain.hops[:-1]):
        return chain
    pages = KnownPage.objects.filter(
        environment=environment.pk, path=path[:MAX_PATH_LENGTH], public_url=environment.public_url
    )
    with borrow_connection():
        known = pages.order_by("updated_at").last()
    if known is None:
        return chain
    known_origins = {_get_origin(urljoin(chain.first.url, page.url)) for page in known.variants}
    # Only the end of a chain is stored. One that left the first origin may have passed through the failing one.
    if known_origins != {_get_origin(chain.first.url)}:
        return chain
    return replace(chain, hops=[*chain.hops[:-1], replace(chain.final, edge_failure=None, local_failure=None)])


def _get_origin(url: str) -> str:
    parts = urlsplit(url)
    return f"{parts.scheme}://{parts.netloc.lower().removesuffix(':443')}"
