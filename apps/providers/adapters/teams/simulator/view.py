"""A channel of Teams as a page in the browser, newest first. Renews itself."""

from html import escape
from typing import Any

from apps.providers.simulation.index import document
from apps.providers.simulation.messages import Request, Response, page
from apps.providers.simulation.routing import Routes
from apps.providers.simulation.world import World

ROUTES = Routes()
REFRESH_SECONDS = 3


@ROUTES.add("GET", "/view/{organisation}")
def channel(world: World, request: Request, organisation: str) -> Response:
    """The messages of an organisation's channel."""
    for one in world.state("teams")["channels"].values():
        if one["organisation"] == organisation:
            rows = "".join(_message(message) for message in reversed(one["messages"]))
            title = f"{one['name']} · Teams"
            body = f"<h1>{escape(title)}</h1><p>Simulated channel. Newest first.</p>"
            return page(
                document(
                    title, body + (rows or "<p>Nothing has been said here yet.</p>"), refresh_seconds=REFRESH_SECONDS
                )
            )
    return page(document("No such channel", "<h1>No such channel</h1>"), 404)


def _message(message: dict[str, Any]) -> str:
    card = message["card"]
    parts = "".join(f"<p>{_text(one)}</p>" for one in card["body"])
    buttons = " ".join(
        f'<a href="{escape(one["url"])}">[{escape(one["title"])}]</a>' for one in card.get("actions") or []
    )
    about = " ".join(["in a thread"] * bool(message["thread"]) + ["edited"] * message["edited"])
    return f'<article data-id="{message["id"]}"><small>{about}</small>{parts}<p>{buttons}</p></article><hr>'


def _text(element: dict[str, Any]) -> str:
    runs = element.get("inlines") or [{"text": element.get("text", "")}]
    return "".join(f"<b>{escape(one['text'])}</b>" if one.get("weight") else escape(one["text"]) for one in runs)
