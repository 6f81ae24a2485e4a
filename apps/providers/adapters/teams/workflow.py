"""Post by the address of a Power Automate workflow, for whoever may not install an app in Teams.

The address holds its own signature, so it is a secret. Its workflow takes a card, answers 202 and posts it later; what
was posted can be neither read nor changed. Sources: “Create workflows” of msteams-docs, and the request trigger of
Azure Logic Apps, which refuses a GET by name, and so tells that an address is good without posting anything.
"""

from __future__ import annotations

from typing import Any
from urllib.parse import parse_qs, urlsplit

from apps.providers.adapters.teams import cards
from rollback_portal.sdk.api_client import Api, Denied, credential
from rollback_portal.sdk.contract import Access, Finding, Outcome, OutcomeKind, ProviderError, Sending
from rollback_portal.sdk.http_client import Answer
from rollback_portal.sdk.outcomes import dig, outcome_of, refused

NAME = "Microsoft Teams"
API = Api("The workflow of Microsoft Teams", "", lambda access: {})
SHOWN = "the workflow's address"
RETIRED = (".webhook.office.com", "outlook.office.com", "outlook.office365.com")
ONLY_POST = "TriggerRequestMethodNotValid"  # the refusal of a GET by an address that is good
ADVICE = {
    "WorkflowTriggerIsNotEnabled": "The workflow is switched off or deleted. Turn it on in Power Automate.",
    "WorkflowNotFound": "There is no such workflow any more. Make one in the channel and enter its address.",
    "WorkflowTriggerNotFound": "There is no such workflow any more. Make one in the channel and enter its address.",
    "DirectApiAuthorizationRequired": "The address lacks its signature (&sig=…), or the workflow lets only some people "
    "start it: choose “Anyone” in its trigger, and copy the address again.",
    "AuthorizationFailed": "The signature in the address (&sig=…) is not valid. Copy the address again.",
}


def post(access: Access, card: dict[str, Any], sending: Sending) -> Outcome:
    """Hand a card to the workflow, once."""
    there, path = _target(access)
    answer = API.change(there, sending, "POST", path, body=cards.envelope(card), shown=SHOWN)
    if answer.ok:
        text = "The workflow took the message. Whether Teams shows it, the workflow's run history tells."
        return Outcome(OutcomeKind.SUCCEEDED, text, status=answer.status)
    if why := _why(answer):
        return refused(f"{why} Nothing was posted.", answer=answer)
    return outcome_of(answer, "post the message", API.said(there, answer))


def findings(access: Access) -> list[Finding]:
    """Look whether the address leads to a workflow that is on. Posts nothing, raises nothing."""
    try:
        there, path = _target(access)
        if (urlsplit(str(access.credentials["webhook_url"])).hostname or "").endswith(RETIRED):
            text = (
                "This is the address of an Office 365 connector, which Microsoft has retired. Make a workflow instead."
            )
            return [Finding("error", text, "sign-in")]
        answer = API.read(there, path, shown=SHOWN)
        if why := _why(answer):
            raise Denied(why)
        if not answer.ok and _code(answer) != ONLY_POST and answer.status != 405:
            raise API.unreadable(there, answer, "The workflow")
    except ProviderError as error:
        return [Finding("error", str(error), "sign-in")]
    text = "By a workflow messages can be posted, but not changed, and they do not stand in one thread."
    return [Finding("ok", "The workflow's address is good.", "sign-in"), Finding("ok", text, "rights")]


def _target(access: Access) -> tuple[Access, str]:
    """Return the origin and the path of the address. An address of the connection itself takes the origin's place."""
    address = credential(access, "webhook_url", NAME)
    parts = urlsplit(address)
    if parts.scheme != "https" or not parts.hostname:
        raise Denied("The workflow's address must be the whole address that begins with https://.")
    signature = parse_qs(parts.query).get("sig", [""])[0]
    secrets = {**access.credentials, "path": f"{parts.path}?{parts.query}", "signature": signature}
    return Access(access.base_url or f"https://{parts.netloc}", access.settings, secrets), secrets["path"]


def _why(answer: Answer) -> str:
    return "" if answer.ok else ADVICE.get(str(_code(answer)), "")


def _code(answer: Answer) -> Any:
    try:
        return dig(answer.json(), "error", "code")
    except ProviderError:
        return None
