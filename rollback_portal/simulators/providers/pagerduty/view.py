"""Auto-refreshing HTML pages that show simulated incidents with their status, notes and log."""

from html import escape
from typing import Any

from rollback_portal.simulators.server.index import render_document
from rollback_portal.simulators.server.messages import Request, Response, html_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World

ROUTES = Routes()
REFRESH_SECONDS = 3


@ROUTES.add("GET", "/view/{name}")
def incident_page(world: World, request: Request, name: str) -> Response:
    """Render the page that an incident's `html_url` points to."""
    for account in world.state("pagerduty")["accounts"].values():
        if name in account["incidents"]:
            return html_response(_render_incident(account["incidents"][name]))
    return html_response(render_document("Incident not found", "<h1>Incident not found</h1>"), 404)


@ROUTES.add("GET", "/view/{organisation}/incidents")
def incident_list_page(world: World, request: Request, organisation: str) -> Response:
    """Render an account's incidents, newest first."""
    account = world.state("pagerduty")["accounts"].get(organisation, {"incidents": {}})
    list_html = "".join(
        f'<li><a href="../{incident["id"]}">{escape(incident["summary"])}</a>: {incident["status"]}</li>'
        for incident in reversed(account["incidents"].values())
    )
    body = f"<h1>{escape(organisation)} incidents</h1><ul>{list_html}</ul>"
    return html_response(render_document("Incidents", body, refresh_seconds=REFRESH_SECONDS))


def _render_incident(incident: dict[str, Any]) -> str:
    notes_html = "".join(
        f"<li><b>{escape(note['user']['summary'])}</b> {note['created_at']}<br>{escape(note['content'])}</li>"
        for note in reversed(incident["notes"])
    )
    updates_html = "".join(f"<li>{escape(update['message'])}</li>" for update in reversed(incident["status_updates"]))
    log_html = "".join(
        f"<li>{entry['created_at']} {escape(entry['summary'])}</li>" for entry in reversed(incident["log"])
    )
    body = (
        f"<h1>{escape(incident['summary'])}</h1><p>Simulated PagerDuty incident: <b>{incident['status']}</b>.</p>"
        f"<h2>Notes</h2><ul>{notes_html or '<li>None yet</li>'}</ul>"
        f"<h2>Status updates</h2><ul>{updates_html or '<li>None yet</li>'}</ul><h2>Log</h2><ul>{log_html}</ul>"
    )
    return render_document(incident["summary"], body, refresh_seconds=REFRESH_SECONDS)
