"""Auto-refreshing browser view of a simulated Slack channel.

Button clicks, slash commands, shortcuts and modals are submitted as the selected user and reach the portal over Socket
Mode.
"""

import re
from datetime import UTC, datetime
from html import escape
from typing import Any
from urllib.parse import quote

from rollback_portal.simulators.providers.slack.workspace import Fields
from rollback_portal.simulators.server.index import render_document
from rollback_portal.simulators.server.messages import Request, Response, html_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World
from rollback_portal.simulators.shared.organisations import ORGANISATIONS

from . import interactions, modals
from .records import Channel, Modal, Workspace

ROUTES = Routes()
REFRESH_SECONDS = 3
SHORTCUT_CALLBACK_ID = "add_to_timeline"
VALUE_PREFIX = "value:"  # of the form fields that hold a modal's inputs
MAX_EPHEMERAL_MESSAGES = 3
LINK_OR_MENTION_RE = re.compile(r"<([^<>]+)>|(https?://[^\s<>]+)")  # tokens that Slack renders as links or mentions
CODE_RE = re.compile(r"`([^`\n]+)`")
BOLD_RE = re.compile(r"(?<!\w)\*([^*\n]+)\*(?!\w)")


@ROUTES.add("GET", "/view/{organisation}/{channel}")
def channel_page(world: World, request: Request, organisation: str, channel: str) -> Response:
    """Render a channel's messages, newest first. `?as=` selects the Slack user to act as."""
    workspace = world.state("slack")["workspaces"].get(organisation, {"channels": {}})
    for conversation in workspace["channels"].values():
        if channel in (conversation["id"], conversation["name"]):
            return html_response(_render_channel(world, workspace, conversation, request.query_param("as")))
    return html_response(render_document("Channel not found", "<h1>Channel not found</h1>"), 404)


@ROUTES.add("GET", "/view/{channel}")
def first_matching_channel_page(world: World, request: Request, channel: str) -> Response:
    """Render the channel with this name or ID from the first organisation that has one."""
    for organisation in ORGANISATIONS:
        workspace = world.state("slack")["workspaces"][organisation.slug]
        for conversation in workspace["channels"].values():
            if channel in (conversation["id"], conversation["name"]):
                return html_response(_render_channel(world, workspace, conversation, selected_user=""))
    return html_response(render_document("Channel not found", "<h1>Channel not found</h1>"), 404)


@ROUTES.add("GET", "/app_redirect")
def redirect_to_channel(world: World, request: Request) -> Response:
    """Open the channel with the ID in `?channel=`, like Slack's deep link."""
    return html_response("", 302, location=f"view/{quote(request.query_param('channel'), safe='')}")


@ROUTES.add("POST", "/view/{organisation}/{channel}", mutates=False)
def submit_interaction(world: World, request: Request, organisation: str, channel: str) -> Response:
    """Deliver a click, command or modal submission from the simulated channel page to the app."""
    form = request.form()
    # "over_line" sends the interaction over Socket Mode, instead of only building its payload.
    params = {**form, "organisation": organisation, "channel": channel, "over_line": True}
    try:
        _run_interaction(world, form, params)
    except LookupError as error:
        body = f"<h1>Delivery failed</h1><p>{escape(str(error))}</p>"
        return html_response(render_document("Delivery failed", body), 409)
    world.save("slack")
    # The app responds asynchronously, so the page is reloaded after a short delay.
    redirect_url = f"{quote(channel)}?as={quote(form.get('user', ''))}"
    return html_response(render_document("Sent", "<p>Waiting for the app…</p>"), refresh=f"1; url={redirect_url}")


def _run_interaction(world: World, form: dict[str, str], params: dict[str, Any]) -> None:
    """Run the interaction that the submitted form's fields identify. The default is a slash command."""
    if form.get("close"):  # a modal's close button: applying an empty response closes it
        interactions.respond_to_submission(world, params)
    elif form.get("view"):  # a modal's submit button
        values = {name.removeprefix(VALUE_PREFIX): text for name, text in form.items() if name.startswith(VALUE_PREFIX)}
        interactions.submit_modal(world, {**params, "values": values})
    elif form.get("callback_id"):
        interactions.run_message_shortcut(world, params)
    elif form.get("ts"):  # a button on a channel message
        interactions.click_button(world, params)
    elif form.get("action"):  # a button on the latest slash command response
        response = interactions.list_command_responses(world, params["organisation"])[-1]
        interactions.click_button(world, {**params, "message": response})
    else:
        command_name, _, text = form.get("typed", "").strip().partition(" ")
        interactions.run_slash_command(world, {**params, "command": command_name, "text": text})


def _render_modal(modal: Modal) -> str:
    """Render a modal as an HTML page."""
    view = modal["view"]
    blocks = "".join(
        _render_input(modal, block) if block["type"] == "input" else _render_block(block) for block in view["blocks"]
    )
    submit_button = f"<button>{_render_text_object(view['submit'])}</button> " if "submit" in view else ""
    title = _render_text_object(view["title"])
    close_label = _render_text_object(view.get("close"))
    body = (
        f'<h1>{title}</h1><p>Simulated Slack modal.</p><form method="post">'
        f'<input type="hidden" name="view" value="{escape(modal["id"])}">'
        f'<input type="hidden" name="user" value="{escape(modal["user"])}">{blocks}<p>{submit_button}'
        f'<button name="close" value="1" formnovalidate>{close_label}</button></p></form>'
    )
    # Refresh to show the app's updates, except on a form (0), where that would discard the user's input.
    refresh_seconds = 0 if submit_button else REFRESH_SECONDS
    return render_document(view["title"]["text"], body, refresh_seconds=refresh_seconds)


def _render_option(value: str, label_html: str, selected_value: str) -> str:
    selected = " selected" if value == selected_value else ""
    return f'<option value="{escape(value)}"{selected}>{label_html}</option>'


def _render_input(modal: Modal, block: dict[str, Any]) -> str:
    """Render an input block as a labelled form control, followed by its error or hint."""
    element = block["element"]
    value = modals.get_value(modal, block)
    attributes = f'name="{VALUE_PREFIX}{escape(block["block_id"])}" style="width:100%;box-sizing:border-box"'
    if not block.get("optional"):
        attributes += " required"

    if "options" in element:  # checkboxes are shown as a dropdown too, in which "No" means unchecked
        options = "".join(
            _render_option(option["value"], _render_text_object(option["text"]), selected_value=value)
            for option in element["options"]
        )
        blank_label = "No" if element["type"] == "checkboxes" else "Select an option"
        control = f'<select {attributes}><option value="">{blank_label}</option>{options}</select>'
    elif element.get("multiline"):
        control = f'<textarea {attributes} rows="4">{escape(value)}</textarea>'
    else:
        control = f'<input {attributes} value="{escape(value)}">'

    error = modal["errors"].get(block["block_id"])
    note = f'<strong role="alert">{escape(error)}</strong>' if error else _render_text_object(block.get("hint"))
    return f"<p><label><b>{_render_text_object(block['label'])}</b>{control}</label><small>{note}</small></p>"


def _render_channel(world: World, workspace: Workspace, conversation: Channel, selected_user: str) -> str:
    """Render the channel's page or, if the selected user has open modals, the top modal."""
    if open_modals := modals.list_open_modals(workspace, selected_user):
        return _render_modal(open_modals[-1])
    user_select = _render_user_select(workspace, selected_user)
    messages_html = "".join(
        _render_message(workspace, message, user_select) for message in reversed(conversation["messages"])
    )
    title = f"#{conversation['name']} · {workspace['team']['name']}"
    if not messages_html:
        messages_html = "<p>No messages yet.</p>"
    command_form = _render_command_form(workspace, selected_user)
    ephemeral_html = _render_ephemeral_messages(world, workspace, conversation)
    direct_message_links = _render_direct_message_links(workspace)
    body = (
        f"<h1>{escape(title)}</h1><p>Simulated Slack channel. "
        f"Newest first.</p>{command_form}"
        f'<form method="post"><input type="hidden" name="user" value="{escape(selected_user)}">'
        f"{ephemeral_html}</form>"
        f"{messages_html}{direct_message_links}"
    )
    return render_document(title, body, refresh_seconds=REFRESH_SECONDS)


def _render_user_select(workspace: Workspace, selected_user: str) -> str:
    options = "".join(
        _render_option(user_id, escape(user["real_name"]), selected_user)
        for user_id, user in workspace["users"].items()
        if not user["is_bot"]
    )
    return f'<label>as <select name="user">{options}</select></label>'


def _render_command_form(workspace: Workspace, selected_user: str) -> str:
    input_html = '<input name="typed" value="/rollback help" aria-label="Command">'
    return (
        f'<form method="post">{input_html} <button>Send command</button> '
        f"{_render_user_select(workspace, selected_user)}</form><hr>"
    )


def _render_ephemeral_messages(world: World, workspace: Workspace, conversation: Channel) -> str:
    """Render the channel's latest ephemeral messages and the latest slash command response."""
    channel_messages = [message for message in workspace["ephemeral"] if message["channel"] == conversation["id"]]
    html = ""
    for message in reversed(channel_messages[-MAX_EPHEMERAL_MESSAGES:]):
        recipient = workspace["users"][message["user"]]
        html += _render_ephemeral_message(f"Only visible to {recipient['real_name']}", message)
    if responses := interactions.list_command_responses(world, workspace["organisation"]):
        html += _render_ephemeral_message("Only visible to the user who ran the command", responses[-1])
    return html


def _render_ephemeral_message(label: str, message: Fields) -> str:
    return f"<div data-whisper><small>{escape(label)}</small>{_render_message_body(message)}</div><hr>"


def _render_message_body(message: dict[str, Any]) -> str:
    return "".join(_render_block(block) for block in message["blocks"]) or f"<p>{_render_mrkdwn(message['text'])}</p>"


def _render_direct_message_links(workspace: Workspace) -> str:
    names = [conversation["name"] for conversation in workspace["channels"].values() if conversation.get("is_im")]
    links = "".join(f'<li><a href="{escape(name)}">{escape(name)}</a></li>' for name in names)
    return f"<h2>Direct messages</h2><ul>{links}</ul>" if links else ""


def _render_message(workspace: Workspace, message: dict[str, Any], user_select: str) -> str:
    """Render a message with its author, time and shortcut button. Mentions show names instead of user IDs."""
    known_author = workspace["users"].get(message["user"])
    author = known_author["real_name"] if known_author else message["user"]
    time_label = datetime.fromtimestamp(float(message["ts"]), UTC).strftime("%H:%M:%S UTC")
    ts = escape(message["ts"])
    body = (
        f'<form method="post"><input type="hidden" name="ts" value="{ts}">{_render_message_body(message)}'
        f'<button name="callback_id" value="{SHORTCUT_CALLBACK_ID}">Add to incident timeline</button> '
        f"{user_select}</form>"
    )
    for user_id, user in workspace["users"].items():
        body = body.replace(f"<mark>@{user_id}</mark>", f"<mark>@{escape(user['real_name'])}</mark>")
    thread_label = " in a thread" if message.get("thread_ts") else ""
    edited_label = " (edited)" if message.get("edited") else ""
    return (
        f'<article id="{ts}" data-ts="{ts}"><p><b>{escape(author)}</b> '
        f"<small>{time_label}{thread_label}{edited_label}</small></p>"
        f"{body}</article><hr>"
    )


def _render_block(block: dict[str, Any]) -> str:
    block_type = block.get("type")
    if block_type == "divider":
        return "<hr>"
    if block_type == "header":
        return f"<h3>{_render_text_object(block.get('text'))}</h3>"
    if block_type == "actions":
        buttons = " ".join(_render_button(element) for element in block.get("elements", []))
        return f"<p>{buttons}</p>"
    if block_type == "context":
        context = " · ".join(_render_text_object(element) for element in block.get("elements", []))
        return f"<p><small>{context}</small></p>"
    fields = "".join(f"<li>{_render_text_object(field)}</li>" for field in block.get("fields") or [])
    field_list = f"<ul>{fields}</ul>" if fields else ""
    return f"<p>{_render_text_object(block.get('text'))}</p>{field_list}"


def _render_button(element: dict[str, Any]) -> str:
    label = _render_text_object(element.get("text"))
    url = str(element.get("url", ""))
    if url.startswith(("http://", "https://")):
        return f'<a href="{escape(url)}">[{label}]</a>'
    action_id = str(element.get("action_id", ""))
    return f'<button name="action" value="{escape(action_id)}">{label}</button>'


def _render_text_object(text: object) -> str:
    if isinstance(text, dict):
        content = str(text.get("text", ""))
        return _render_plain_text(content) if text.get("type") == "plain_text" else _render_mrkdwn(content)
    return _render_mrkdwn(str(text or ""))


def _render_mrkdwn(text: str) -> str:
    """Render Slack mrkdwn as HTML. Only tokens in unescaped angle brackets become mentions."""
    html = ""
    position = 0
    for match in LINK_OR_MENTION_RE.finditer(text):
        bracketed_token, bare_url = match.groups()
        html += _render_plain_text(text[position : match.start()])
        html += _render_link_or_mention(bracketed_token or bare_url)
        position = match.end()
    html += _render_plain_text(text[position:])

    html = BOLD_RE.sub(r"<b>\1</b>", html)
    html = CODE_RE.sub(r"<code>\1</code>", html)
    return html.replace("\n", "<br>")


def _render_link_or_mention(token: str) -> str:
    """Render the content of a Slack `<…>` token as a link, a mention or, if it is neither, literal text."""
    url, _, label = token.partition("|")
    if url.startswith(("http://", "https://")):
        return f'<a href="{_render_plain_text(url)}">{_render_plain_text(label or url)}</a>'
    if not token.startswith(("@", "!", "#")):  # the prefixes for a user, a group such as !here, and a channel
        return escape(f"<{token}>")
    name = token.lstrip("@!")
    return f"<mark>@{escape(name)}</mark>"


def _render_plain_text(text: str) -> str:
    return escape(text.replace("&lt;", "<").replace("&gt;", ">").replace("&amp;", "&"))
