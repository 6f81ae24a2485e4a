"""Requests the scripts and stylesheets that freshly loaded pages name. Call it outside a transaction.

A CDN can cache an error or the HTML fallback under an asset's URL, so a request for an asset that does not exist yet
can break it for visitors. URLs therefore come only from a page that was just loaded, and never during a rollout.
"""

from __future__ import annotations

import codecs
import hashlib
import time
from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from http import HTTPStatus
from urllib.parse import urlsplit

from apps.deployments.services import SecretHeaders
from apps.health.assets import AssetCheck, BrokenAsset
from apps.health.documents import AssetKind, Document, parse_document, resolve_url
from apps.health.markup import is_html
from apps.health.probes.probing import PathResult
from apps.health.probes.redirects import REDIRECT_STATUSES, RedirectChain, follow_urls
from apps.health.probes.responses import Responder
from apps.providers.runners import ProbeRoute
from rollback_portal.sdk.network import egress_policy

MAX_ASSETS = 20
BATCH_SIZE = 6  # a browser's connections to one host; a larger burst can trip a limit that answers 503
MAX_CHECK_SECONDS = 10.0  # no further batch starts after this
EDGE_PATHS = ("/cdn-cgi/", "/_vercel/")  # the CDN serves these itself, so they can break without a release
SITE_RESPONDERS = (Responder.APPLICATION, Responder.CACHE)
SHELL_ADVICE = "Monitor an API path that it calls, with a secret header if that needs a sign-in, or run a smoke test."


@dataclass(frozen=True)
class Page:
    """What a monitored path returned. The document is empty unless that was HTML."""

    path: str
    chain: RedirectChain
    document: Document


def read_pages(results: Iterable[PathResult]) -> list[Page]:
    """Return a page for each path that served one. The results must not have been trimmed."""
    pages = []
    for path, chain in {result.path: result.chain for result in results if result.has_page}.items():
        response = chain.final.response
        if response and response.ok:
            document = parse_document(response, chain.final.url) if is_html(response) else Document()
            if chain.final.is_truncated:  # its content may follow the part that was read
                document = Document(document.assets)
            pages.append(Page(path, chain, document))
    return pages


def compute_asset_digest(pages: Sequence[Page]) -> str:
    """Identify the pages' list of assets. Queries are ignored, because some change with every page load."""
    names = {page.path for page in pages} | {url.partition("?")[0] for url in _group_by_asset(pages)}
    return hashlib.sha256(" ".join(sorted(names)).encode()).hexdigest()[:16]


def check_assets(pages: Sequence[Page], route: ProbeRoute | None, headers: SecretHeaders) -> AssetCheck:
    """Request up to MAX_ASSETS assets of the pages' own origins. Never raises."""
    pages_by_url = _group_by_asset(pages)
    urls = list(pages_by_url)[:MAX_ASSETS]
    deadline = time.monotonic() + MAX_CHECK_SECONDS
    heads: dict[str, RedirectChain] = {}
    gets: dict[str, RedirectChain] = {}
    redirected_count = 0
    for start in range(0, len(urls), BATCH_SIZE):
        batch = urls[start : start + BATCH_SIZE]
        heads |= _request(batch, route, "HEAD", headers)
        gets |= _request([url for url in batch if _needs_get(heads[url])], route, "GET", headers)
        targets = {url: target for url in batch if (target := _find_redirect(gets.get(url), pages_by_url[url][0]))}
        followed = _request(list(set(targets.values())), route, "GET", headers)
        gets |= {url: followed[target] for url, target in targets.items()}
        redirected_count += len(followed)
        is_rate_limited = any(chain.responder is Responder.RATE_LIMIT for chain in (heads | gets).values())
        if is_rate_limited or time.monotonic() >= deadline:
            break

    loaded = {url for url, chain in (heads | gets).items() if _has_loaded(chain)}
    problems = {url: problem for url, chain in gets.items() if (problem := _find_problem(chain))}
    names = {url: pages_by_url[url][0].chain.format_url(url) for url in pages_by_url}
    broken_names = {names[url] for url in problems}  # URLs that differ only in their query share a name
    return AssetCheck(
        paths=tuple(page.path for page in pages),
        shell_paths=list_shell_paths(pages),
        digest=compute_asset_digest(pages),
        loaded_count=len(loaded),
        broken=tuple(
            BrokenAsset(
                url=names[url],
                paths=tuple(page.path for page in pages_by_url[url]),
                problem=problem,
                is_essential=_is_shell_script(url, pages_by_url[url]),
            )
            for url, problem in problems.items()
        ),
        unknown_urls=tuple(names[url] for url in urls if url not in loaded and names[url] not in broken_names),
        other_origin_count=len({asset.url for page in pages for asset in page.document.assets} - pages_by_url.keys()),
        over_limit_urls=tuple(name for url, name in names.items() if url not in urls and name not in broken_names),
        request_count=len(heads) + len(gets) + redirected_count,
    )


def _is_shell_script(url: str, pages: Sequence[Page]) -> bool:
    assets = (asset for page in pages if page.document.is_shell for asset in page.document.assets)
    return any(asset.url == url and asset.kind is not AssetKind.STYLESHEET for asset in assets)


def list_shell_paths(pages: Sequence[Page]) -> tuple[str, ...]:
    """Return the largest group of paths that return the same shell."""
    groups = defaultdict(list)
    for page in pages:
        if page.document.is_shell:
            groups[frozenset(asset.url.partition("?")[0] for asset in page.document.assets)].append(page.path)
    return max(map(tuple, groups.values()), key=len, default=())


def describe_shell(shell_paths: Sequence[str], path_count: int, *, is_signed_in: bool) -> str:
    """Return a warning if several paths, or the only one, return the same shell, and no other path is signed in."""
    if is_signed_in:
        return ""
    if len(shell_paths) > 1:
        subject = f"{', '.join(shell_paths)} return the same application shell"
    elif shell_paths and path_count == 1:
        subject = f"{shell_paths[0]} returns only an application shell"
    else:
        return ""
    return f"{subject}, which loads even if the API or the sign-in is broken. {SHELL_ADVICE}"


def _group_by_asset(pages: Sequence[Page]) -> dict[str, list[Page]]:
    """Return the pages that name each asset of their own origin. Pages and kinds take turns; preloads come last."""
    references = []
    for page in pages:
        counts: Counter[AssetKind] = Counter()
        for url, kind in page.document.assets:
            if _is_same_origin(url, page.chain.final.url) and not urlsplit(url).path.startswith(EDGE_PATHS):
                counts[kind] += 1
                references.append(((kind is AssetKind.PRELOAD, counts[kind]), url, page))
    pages_by_url: dict[str, dict[str, Page]] = defaultdict(dict)
    for _, url, page in sorted(references, key=lambda reference: reference[0]):
        pages_by_url[url][page.path] = page
    return {url: list(by_path.values()) for url, by_path in pages_by_url.items()}


def _is_same_origin(url: str, page_url: str) -> bool:
    try:
        is_same_endpoint = egress_policy.parse_host_and_port(url) == egress_policy.parse_host_and_port(page_url)
        return is_same_endpoint and urlsplit(url).scheme == urlsplit(page_url).scheme
    except ValueError, egress_policy.AddressNotAllowedError:
        return False


def _request(
    urls: Sequence[str], route: ProbeRoute | None, method: str, headers: SecretHeaders
) -> dict[str, RedirectChain]:
    # `follow_urls` would follow a redirect to another origin of the same site.
    chains = follow_urls(urls, route, method, headers, api_urls=urls, follow_redirects=False) if urls else []
    return dict(zip(urls, chains, strict=True))


def _find_redirect(asset: RedirectChain | None, page: Page) -> str:
    """Return the URL on the same origin to which a visitor's request for the asset is redirected, or ""."""
    if asset is None or asset.final.response is None or asset.status not in REDIRECT_STATUSES:
        return ""
    hops = [*page.chain.hops, asset.final]
    if any(hop.sent_credentials or (hop.response and "set-cookie" in hop.response.headers) for hop in hops):
        return ""  # a visitor has a session, and may not be redirected
    target = resolve_url(asset.final.url, asset.final.response.headers.get("location", ""))
    return target if target and _is_same_origin(target, asset.final.url) else ""


def _needs_get(head: RedirectChain) -> bool:
    """Some servers mishandle HEAD, and only a body shows whether a response is an HTML page."""
    if not head.final.is_measured or head.responder in (Responder.RATE_LIMIT, Responder.CHALLENGE):
        return False
    return not (head.final.response and "content-type" in head.final.response.headers and _has_loaded(head))


def _has_loaded(chain: RedirectChain) -> bool:
    response = chain.final.response
    return response is not None and chain.responder in SITE_RESPONDERS and response.ok and not is_html(response)


def _find_problem(chain: RedirectChain) -> str:
    response = chain.final.response
    if response is None or chain.responder not in SITE_RESPONDERS:
        return ""
    is_missing = response.status in (HTTPStatus.NOT_FOUND, HTTPStatus.GONE)
    # Unless its bucket may be listed, S3 answers 403 for a missing file.
    is_missing |= response.status == HTTPStatus.FORBIDDEN and b"<Code>AccessDenied</Code>" in response.body
    if is_missing or response.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
        return f"returned {response.status}"
    # Browsers run a classic script that is only labelled as HTML, as generated scripts often are.
    is_markup = response.body.removeprefix(codecs.BOM_UTF8).lstrip().startswith(b"<")
    return "returned HTML" if response.ok and is_html(response) and is_markup else ""
