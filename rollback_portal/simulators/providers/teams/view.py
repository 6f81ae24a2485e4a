"""Auto-refreshing browser view of a simulated Teams channel, newest message first."""

from html import escape
from typing import Any

from rollback_portal.simulators.server.index import render_document
from rollback_portal.simulators.server.messages import Request, Response, html_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World

ROUTES = Routes()
REFRESH_SECONDS = 3


@ROUTES.add("GET", "/view/{organisation}")
def channel_page(world: World, request: Request, organisation: str) -> Response:
    """Render the messages in an organisation's channel."""
    for channel in world.state("teams")["channels"].values():
        if channel["organisation"] == organisation:
            messages_html = "".join(_render_message(message) for message in reversed(channel["messages"]))
            title = f"{channel['name']} · Teams"
            body = f"<h1>{escape(title)}</h1><p>Simulated channel. Newest first.</p>"
            body += messages_html or "<p>No messages yet.</p>"
            return html_response(render_document(title, body, refresh_seconds=REFRESH_SECONDS))
    return html_response(render_document("Channel not found", "<h1>Channel not found</h1>"), 404)


def _render_message(message: dict[str, Any]) -> str:
    card = message["card"]
    body = "".join(f"<p>{_render_text(element)}</p>" for element in card["body"])
    actions = card.get("actions") or []
    buttons = " ".join(f'<a href="{escape(action["url"])}">[{escape(action["title"])}]</a>' for action in actions)
    labels = []
    if message["thread"]:
        labels.append("in a thread")
    if message["edited"]:
        labels.append("edited")
    caption = " ".join(labels)
    return f'<article data-id="{message["id"]}"><small>{caption}</small>{body}<p>{buttons}</p></article><hr>'


def _render_text(element: dict[str, Any]) -> str:
    """Render an Adaptive Card text element as HTML. It has either plain `text` or styled fragments in `inlines`."""
    runs = element.get("inlines") or [{"text": element.get("text", "")}]
    html = ""
    for text_run in runs:
        text = escape(text_run["text"])
        html += f"<b>{text}</b>" if text_run.get("weight") else text
    return html
