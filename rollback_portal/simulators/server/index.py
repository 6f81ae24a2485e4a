"""The simulators' index page, and their connection details in the format of `POST /connections`."""

from html import escape

from rollback_portal.simulators.shared.organisations import ORGANISATIONS

from .world import World

STYLE = (
    "<style>body{font:16px/1.5 system-ui,sans-serif;max-width:44rem;margin:2rem auto;padding:0 1rem;"
    "overflow-wrap:anywhere;color:#12161c;background:#f5f6f8}a{color:#12161c}code{font-size:.9em}li{margin:.25rem 0}"
    "th,td{text-align:left;padding:.25rem 1rem .25rem 0}</style>"
)


def render_document(title: str, body: str, *, refresh_seconds: int = 0) -> str:
    """Wrap trusted `body` markup in a minimal HTML page. Only `title` is escaped."""
    refresh_tag = f'<meta http-equiv="refresh" content="{refresh_seconds}">' if refresh_seconds else ""
    return (
        f'<!doctype html><html lang="en"><head><meta charset="utf-8"><title>{escape(title)}</title>{refresh_tag}'
        f'<meta name="viewport" content="width=device-width,initial-scale=1">{STYLE}</head>'
        f"<body>{body}</body></html>"
    )


def render_index(world: World) -> str:
    """Render the index page with links to the sites, channels, incidents and journal."""
    sites = "".join(
        f'<li><a href="/site/{organisation.slug}/">{escape(organisation.name)}: public site</a></li>'
        for organisation in ORGANISATIONS
    )
    channels = "".join(
        f'<li><a href="/slack/view/{organisation.slug}/{channel}">{escape(organisation.name)} #{channel}</a></li>'
        for organisation in ORGANISATIONS
        for channel in organisation.channels
    )
    channels += "".join(
        f'<li><a href="/teams/view/{organisation.slug}">{escape(organisation.name)} in Teams</a></li>'
        for organisation in ORGANISATIONS
    )
    incidents = "".join(
        f'<li><a href="/pagerduty/view/{organisation.slug}/incidents">{escape(organisation.name)}: incidents</a></li>'
        for organisation in ORGANISATIONS
    )
    slugs = ", ".join(f"<code>/{slug}/</code>" for slug in world.simulators)
    return render_document(
        "Provider simulators",
        "<h1>Provider simulators</h1>"
        f"<p>Simulated providers: {slugs}. No requests are sent to the real services.</p>"
        f"<h2>Customer-facing sites</h2><ul>{sites}</ul><h2>Channels</h2><ul>{channels}</ul>"
        f"<h2>PagerDuty</h2><ul>{incidents}</ul>"
        '<h2>Testing</h2><ul><li><a href="/_control/journal">Journal of write requests</a></li>'
        '<li><a href="/_control/describe">Simulator configuration (JSON)</a></li></ul>',
    )


def describe_simulators(world: World, base_url: str, only_slug: str | None = None) -> dict[str, dict[str, object]]:
    """Return `{slug: {base_url, settings, credentials, objects}}` with the keys of `POST /connections`."""
    slugs = [slug for slug in world.simulators if only_slug in (None, slug)]
    return {slug: _describe_simulator(world, slug, f"{base_url}/{slug}") for slug in slugs}


def _describe_simulator(world: World, slug: str, url: str) -> dict[str, object]:
    """Return every organisation's connection details, with the default organisation's also at the top level."""
    simulator = world.simulators[slug]
    connections = {
        organisation.slug: simulator.describe_connection(world.state(slug), organisation)
        for organisation in ORGANISATIONS
    }
    if simulator.secondary_url_setting:  # the provider has a second URL setting, which this simulator serves too
        for connection in connections.values():
            connection["settings"][simulator.secondary_url_setting] = url
    default_connection = connections[simulator.default_organisation.slug]
    return {"base_url": url, **default_connection, "organisations": connections}
