"""A channel as a page in the browser: what the portal has said there, and what people do about it. Renews itself.

Buttons are pressed and commands typed in the name of whoever is chosen; the portal hears of it over Socket Mode.
"""

import re
from datetime import UTC, datetime
from html import escape
from typing import Any
from urllib.parse import quote

from apps.providers.simulation.index import document
from apps.providers.simulation.messages import Request, Response, page
from apps.providers.simulation.organisations import ORGANISATIONS
from apps.providers.simulation.routing import Routes
from apps.providers.simulation.world import World

from . import interactions

ROUTES = Routes()
REFRESH_SECONDS = 3
WHISPERS = 3
SPECIAL = re.compile(r"<([^<>]+)>|(https?://[^\s<>]+)")  # what Slack makes of a text: links, and calls to people
BOLD = re.compile(r"(?<!\w)\*([^*\n]+)\*(?!\w)")


@ROUTES.add("GET", "/view/{organisation}/{channel}")
def channel(world: World, request: Request, organisation: str, channel: str) -> Response:
    """The messages of a channel, newest first."""
    workspace = world.state("slack")["workspaces"].get(organisation, {"channels": {}})
    for record in workspace["channels"].values():
        if channel in (record["id"], record["name"]):
            return page(_html(world, workspace, record, request.first("as")))
    return page(document("No such channel", "<h1>No such channel</h1>"), 404)


@ROUTES.add("GET", "/view/{channel}")
def first_channel(world: World, request: Request, channel: str) -> Response:
    """The first organisation's channel of that name or id."""
    for organisation in ORGANISATIONS:
        for record in world.state("slack")["workspaces"][organisation.slug]["channels"].values():
            if channel in (record["id"], record["name"]):
                return page(_html(world, world.state("slack")["workspaces"][organisation.slug], record, ""))
    return page(document("No such channel", "<h1>No such channel</h1>"), 404)


@ROUTES.add("POST", "/view/{organisation}/{channel}", mutates=False)
def act(world: World, request: Request, organisation: str, channel: str) -> Response:
    """Somebody presses a button, or types a command, on the page."""
    form = request.form()
    order = {**form, "organisation": organisation, "channel": channel, "over_line": True}
    try:
        if form.get("ts"):
            interactions.press(world, order)
        else:
            name, _, text = form.get("typed", "").strip().partition(" ")
            interactions.command(world, {**order, "command": name, "text": text})
    except LookupError as missing:
        return page(document("Nobody heard it", f"<h1>Nobody heard it</h1><p>{escape(str(missing))}</p>"), 409)
    back = f"{quote(channel)}?as={quote(form.get('user', ''))}"
    return page("", 303, location=back)


def _html(world: World, workspace: dict[str, Any], record: dict[str, Any], chosen: str) -> str:
    rows = "".join(_message(workspace, message, _people(workspace, chosen)) for message in reversed(record["messages"]))
    title = f"#{record['name']} · {workspace['team']['name']}"
    empty = "<p>Nothing has been said here yet.</p>"
    body = (
        f"<h1>{escape(title)}</h1><p>Simulated Slack channel. Newest first.</p>{_command(workspace, chosen)}"
        f"{_whispers(world, workspace, record)}{rows or empty}{_direct(workspace)}"
    )
    return document(title, body, refresh_seconds=REFRESH_SECONDS)


def _people(workspace: dict[str, Any], chosen: str) -> str:
    people = "".join(
        f'<option value="{escape(key)}"{" selected" if key == chosen else ""}>{escape(user["real_name"])}</option>'
        for key, user in workspace["users"].items()
        if not user["is_bot"]
    )
    return f'<label>as <select name="user">{people}</select></label>'


def _command(workspace: dict[str, Any], chosen: str) -> str:
    typed = '<input name="typed" value="/rollback link" aria-label="Command">'
    return f'<form method="post">{typed} <button>Type it</button> {_people(workspace, chosen)}</form><hr>'


def _whispers(world: World, workspace: dict[str, Any], record: dict[str, Any]) -> str:
    """What only one person sees: the newest whispers of the channel, and the newest answer to a command."""
    shown = [one for one in workspace["ephemeral"] if one["channel"] == record["id"]][-WHISPERS:]
    told = [(f"Only {workspace['users'][one['user']]['real_name']} sees this", one) for one in reversed(shown)]
    told += [
        ("Only who typed the command sees this", one)
        for one in interactions.answers(world, workspace["organisation"])[-1:]
    ]
    return "".join(f"<div data-whisper><small>{escape(who)}</small>{_parts(one)}</div><hr>" for who, one in told)


def _parts(message: dict[str, Any]) -> str:
    return "".join(_block(block) for block in message["blocks"]) or f"<p>{_mrkdwn(message['text'])}</p>"


def _direct(workspace: dict[str, Any]) -> str:
    names = [one["name"] for one in workspace["channels"].values() if one.get("is_im")]
    links = "".join(f'<li><a href="{escape(name)}">{escape(name)}</a></li>' for name in names)
    return f"<h2>Direct messages</h2><ul>{links}</ul>" if links else ""


def _message(workspace: dict[str, Any], message: dict[str, Any], people: str) -> str:
    name = workspace["users"].get(message["user"], {"real_name": message["user"]})["real_name"]
    at = datetime.fromtimestamp(float(message["ts"]), UTC).strftime("%H:%M:%S UTC")
    parts = _parts(message)
    if 'name="action"' in parts:
        parts = (
            f'<form method="post"><input type="hidden" name="ts" value="{escape(message["ts"])}">{parts}{people}</form>'
        )
    for key, user in workspace["users"].items():
        parts = parts.replace(f"<mark>@{key}</mark>", f"<mark>@{escape(user['real_name'])}</mark>")
    answers = " in a thread" if message.get("thread_ts") else ""
    edited = " (edited)" if message.get("edited") else ""
    ts = escape(message["ts"])
    return (
        f'<article id="{ts}" data-ts="{ts}"><p><b>{escape(name)}</b> <small>{at}{answers}{edited}</small></p>'
        f"{parts}</article><hr>"
    )


def _block(block: dict[str, Any]) -> str:
    kind = block.get("type")
    if kind == "divider":
        return "<hr>"
    if kind == "header":
        return f"<h3>{_text(block.get('text'))}</h3>"
    if kind == "actions":
        return "<p>" + " ".join(_button(element) for element in block.get("elements", [])) + "</p>"
    if kind == "context":
        return "<p><small>" + " · ".join(_text(element) for element in block.get("elements", [])) + "</small></p>"
    fields = "".join(f"<li>{_text(field)}</li>" for field in block.get("fields") or [])
    return f"<p>{_text(block.get('text'))}</p>" + (f"<ul>{fields}</ul>" if fields else "")


def _button(element: dict[str, Any]) -> str:
    label = _text(element.get("text"))
    url = str(element.get("url", ""))
    if url.startswith(("http://", "https://")):
        return f'<a href="{escape(url)}">[{label}]</a>'
    return f'<button name="action" value="{escape(str(element.get("action_id", "")))}">{label}</button>'


def _text(text: Any) -> str:
    if isinstance(text, dict):
        said = str(text.get("text", ""))
        return _plain(said) if text.get("type") == "plain_text" else _mrkdwn(said)
    return _mrkdwn(str(text or ""))


def _mrkdwn(text: str) -> str:
    """A text as Slack shows it: only what stands in real angle brackets calls anybody."""
    found, end = [], 0
    for special in SPECIAL.finditer(text):
        found += [_plain(text[end : special.start()]), _special(special[1] or special[2])]
        end = special.end()
    return BOLD.sub(r"<b>\1</b>", "".join([*found, _plain(text[end:])])).replace("\n", "<br>")


def _special(inner: str) -> str:
    address, _, label = inner.partition("|")
    if address.startswith(("http://", "https://")):
        return f'<a href="{_plain(address)}">{_plain(label or address)}</a>'
    if not inner.startswith(("@", "!", "#")):
        return escape(f"<{inner}>")
    return f"<mark>{escape('@' + inner.lstrip('@!'))}</mark>"


def _plain(text: str) -> str:
    return escape(text.replace("&lt;", "<").replace("&gt;", ">").replace("&amp;", "&"))
