"""HTML for the simulated customer sites: the home page and the share page."""

from html import escape

from rollback_portal.simulators.server.index import render_document
from rollback_portal.simulators.server.world import World

from .visitor_state import Visit, can_open_link, resolve_visit

SAMPLE_LINK_COUNT = 9
REFRESH_SECONDS = 3


def render_home(world: World, current_visit: Visit) -> str:
    """Render the version served at each domain, and a sample of share links."""
    organisation = current_visit.organisation
    rows = ""
    for alias_index, domain in enumerate(organisation.domains):
        domain_visit = resolve_visit(world, organisation.slug, alias_index)
        if domain_visit:
            rows += f"<tr><td>{escape(domain)}<td><b>{escape(domain_visit.version)}</b>"
            rows += f"<td><code>{domain_visit.deployment}</code>"
    body = (
        f'<h1 data-version="{escape(current_visit.version)}">{escape(organisation.name)}</h1>'
        f"<p>Simulated customer-facing site. Live version: <b>{escape(current_visit.version)}</b>.</p>"
        f"<table><tr><th>Domain<th>Version<th>Deployment{rows}</table>{_render_share_links(world, current_visit)}"
    )
    return render_document(f"{organisation.name}", body, refresh_seconds=REFRESH_SECONDS)


def render_share(current_visit: Visit, link: str, opens: bool) -> str:
    """Render a share page, or its error page."""
    if opens:
        body = f"<h1>Shared with you</h1><p>Link {escape(link)} opens. Served by {escape(current_visit.version)}.</p>"
    else:
        body = "<h1>This link cannot be opened</h1>"
        body += f"<p>Something went wrong (500). Served by {escape(current_visit.version)}.</p>"
    return render_document("Shared page", body)


def _render_share_links(world: World, current_visit: Visit) -> str:
    """Render sample share links and whether each opens, or "" if the simulated site has no share domain."""
    # A site with share links has three domains, in this order: portal, share and API.
    share_domain_index = 1
    share_visit = resolve_visit(world, current_visit.organisation.slug, alias_index=share_domain_index)
    has_share_domain = len(current_visit.organisation.domains) >= 3
    if not has_share_domain or share_visit is None:
        return ""
    links = [f"{number:05d}" for number in range(SAMPLE_LINK_COUNT)]
    working_links = [link for link in links if can_open_link(world, share_visit, link)]
    list_html = ""
    for link in links:
        status_html = "opens" if link in working_links else "<b>fails</b>"
        list_html += f'<li><a href="share/{link}">Share link {link}</a> {status_html}</li>'
    summary = f"{len(working_links)} of {SAMPLE_LINK_COUNT} share links open"
    return f'<h2 data-open-links="{len(working_links)}">{summary}</h2><ul>{list_html}</ul>'
