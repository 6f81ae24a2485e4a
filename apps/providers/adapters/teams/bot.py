"""Post, answer and change messages as the bot of a Teams app, by the Bot Connector service.

Sources: Microsoft's botframework-connector (paths, statuses) and “Send proactive messages” of msteams-docs. What a bot
has posted it can change by its name, but not read.
"""

from __future__ import annotations

import hashlib
import time
from typing import Any
from urllib.parse import quote

from apps.providers.adapters.teams import cards
from rollback_portal.sdk.api_client import Api, Denied, credential
from rollback_portal.sdk.contract import Access, Finding, Outcome, OutcomeKind, ProviderError, Sending
from rollback_portal.sdk.http_client import Answer, NotSent
from rollback_portal.sdk.outcomes import LOOK, dig, outcome_of, quoted, unknown
from rollback_portal.sdk.redaction import redact, secrets_in
from rollback_portal.sdk.shared.status_pages import beforehand

NAME = "Microsoft Teams"
SERVICE = "https://smba.trafficmanager.net/teams"
SCOPE = "https://api.botframework.com/.default"
COMMON = "botframework.com"  # the tenant of apps that are for several
RENEWED_BEFORE_SECONDS = 300
API = Api(NAME, SERVICE, lambda access: {"Authorization": f"Bearer {credential(access, 'token', NAME)}"})
SIGN_IN = Api("Microsoft's sign-in", "https://login.microsoftonline.com", lambda access: {})
_kept: dict[str, tuple[str, float]] = {}  # of which app and secret: the token, and the epoch at which it ends


def is_set_up(access: Access) -> bool:
    """Say whether the connection is made by an app."""
    return bool(access.credentials.get("app_secret"))


def post(access: Access, channel: str, card: dict[str, Any], sending: Sending, thread: str = "") -> Outcome:
    """Post a card in a channel, or below the message called `thread`. Its name stands in the evidence as `id`."""
    activity = cards.envelope(card)
    if thread:
        path, body = f"{_conversation(channel, thread)}/activities", activity
    else:
        path = "/v3/conversations"
        body = {"isGroup": True, "channelData": {"channel": {"id": channel}}, "activity": activity}
    signed = beforehand(lambda: _signed_in(access))
    answer = API.change(signed, sending, "POST", path, body=body)
    if not answer.ok:
        return _refusal(signed, answer, f"post the message in {quoted(channel)}")
    told = answer.json()
    name = dig(told, "id") if thread else dig(told, "activityId")
    if not isinstance(name, str) or not name:
        return unknown(f"{NAME} answered {answer.status}, but named no message. {LOOK}", answer)
    evidence = {"channel": quoted(channel), "id": f"{thread.partition('/')[0]}/{name}" if thread else name}
    return Outcome(OutcomeKind.SUCCEEDED, f"{NAME} posted the message.", status=answer.status, evidence=evidence)


def change(access: Access, channel: str, name: str, card: dict[str, Any], sending: Sending) -> Outcome:
    """Make the message called `name` show this card instead. Repeating it changes nothing more."""
    signed = beforehand(lambda: _signed_in(access))
    path = f"{_conversation(channel, name)}/activities/{quote(name.rpartition('/')[2], safe='')}"
    answer = API.change(signed, sending, "PUT", path, body=cards.envelope(card))
    if not answer.ok:
        return _refusal(signed, answer, "change the message")
    evidence = {"channel": quoted(channel), "id": name}
    return Outcome(OutcomeKind.SUCCEEDED, f"{NAME} changed the message.", status=answer.status, evidence=evidence)


def findings(access: Access) -> list[Finding]:
    """Sign in, and look whether the app is where it should post. Posts nothing, raises nothing."""
    channel = access.settings.get("channel", "").strip()
    try:
        signed = _signed_in(access)
        found = [Finding("ok", "The app may sign in.", "sign-in")]
    except ProviderError as error:
        return [Finding("error", str(error), "sign-in")]
    if not channel:
        text = "No channel is set. Enter its id (19:…@thread.tacv2), which stands in the link to the channel."
        return [*found, Finding("error", text, "channel")]
    try:
        answer = API.read(signed, f"{_conversation(channel)}/pagedmembers", {"pageSize": 1})
        if not answer.ok:
            raise API.unreadable(signed, answer, f"The channel {quoted(channel)}")
    except ProviderError as error:
        return [*found, Finding("error", f"{error} Add the app to the channel's team.", "channel")]
    return [*found, Finding("ok", "The app is in the channel. It may post, answer and change its messages.", "channel")]


def _conversation(channel: str, name: str = "") -> str:
    """Return the path of a channel, or of the thread in which a message stands: the first part of its name."""
    thread = f";messageid={name.partition('/')[0]}" if name else ""
    return f"/v3/conversations/{quote(channel + thread, safe='')}"


def _refusal(signed: Access, answer: Answer, doing: str) -> Outcome:
    if answer.status == 401:
        _kept.clear()  # what the app may do can have changed
    return outcome_of(answer, doing, API.said(signed, answer))


def _signed_in(access: Access) -> Access:
    """Return the access with the app's token, which is kept in this process until shortly before it ends.

    The token becomes one of the credentials, so it is masked wherever they are. Raises ProviderError.
    """
    app, secret = str(access.credentials.get("app_id") or "").strip(), credential(access, "app_secret", NAME)
    tenant = str(access.credentials.get("tenant") or "").strip() or COMMON
    if not app:
        raise NotSent(f"The connection to {NAME} has no “app_id”. Nothing was sent; enter it in the connection.")
    name = hashlib.sha256("\n".join((access.base_url, tenant, app, secret)).encode()).hexdigest()
    token, ends = _kept.get(name, ("", 0.0))
    if ends - time.time() < RENEWED_BEFORE_SECONDS:
        token, ends = _kept[name] = _token(access, tenant, app, secret)
    return Access(access.base_url, access.settings, {**access.credentials, "token": token}, access.name)


def _token(access: Access, tenant: str, app: str, secret: str) -> tuple[str, float]:
    """Exchange the app's secret for a token. Raises ProviderError; nothing was posted then."""
    form = {"grant_type": "client_credentials", "client_id": app, "client_secret": secret, "scope": SCOPE}
    # Microsoft signs in elsewhere than it posts; a gateway, or a simulator, does both.
    asking = Access("" if _is_microsoft(access.base_url) else access.base_url, {}, access.credentials)
    answer = SIGN_IN.read(asking, f"/{quote(tenant, safe='')}/oauth2/v2.0/token", method="POST", form=form)
    if answer.status in (400, 401):
        said = redact(quoted(dig(answer.json(), "error_description")), secrets_in(access.credentials))
        why = f"Microsoft does not let the app sign in ({answer.status}): “{said}”."
        raise Denied(f"{why} Check its id, its secret and the tenant.")
    if not answer.ok:
        raise SIGN_IN.unreadable(asking, answer, "A token for the app")
    token, lasts = dig(answer.json(), "access_token"), dig(answer.json(), "expires_in")
    if not isinstance(token, str) or not token:
        raise ProviderError("Microsoft's sign-in answered without a token.")
    return token, time.time() + (float(lasts) if isinstance(lasts, int | float) else 0.0)


def _is_microsoft(base_url: str) -> bool:
    host = base_url.partition("://")[2].partition("/")[0].partition(":")[0]
    return not host or host.endswith((".trafficmanager.net", ".teams.microsoft.com", ".teams.microsoft.us"))
