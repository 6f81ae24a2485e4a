"""Post through a Power Automate workflow URL, for users who cannot install a Teams app.

The URL contains its signature, so it is a secret. The workflow accepts a card, returns 202 and posts it asynchronously;
the message can be neither read nor updated. Sources: “Create workflows” in msteams-docs, and the Azure Logic Apps
request trigger, whose specific error for a GET validates a URL without posting anything.
"""

from __future__ import annotations

from dataclasses import replace
from urllib.parse import parse_qs, urlsplit

from rollback_portal.adapters.teams import cards
from rollback_portal.sdk.api_client import AccessDeniedError, ApiClient, require_credential
from rollback_portal.sdk.contract import (
    AttemptContext,
    ConnectionConfig,
    ErrorCause,
    Finding,
    Outcome,
    OutcomeKind,
    ProviderError,
)
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import classify_error_response, dig, rejected_outcome

DISPLAY_NAME = "Microsoft Teams"
API = ApiClient("The Microsoft Teams workflow", "", lambda access: {})
REDACTED_URL_LABEL = "the workflow URL"
RETIRED_HOSTS = (".webhook.office.com", "outlook.office.com", "outlook.office365.com")
METHOD_NOT_VALID_CODE = "TriggerRequestMethodNotValid"  # returned for a GET to a valid URL
ADVICE_BY_ERROR_CODE = {
    "WorkflowTriggerIsNotEnabled": "The workflow is turned off or was deleted. Turn it on in Power Automate.",
    "WorkflowNotFound": "Workflow not found. Create a workflow in the channel and enter its URL.",
    "WorkflowTriggerNotFound": "Workflow not found. Create a workflow in the channel and enter its URL.",
    "DirectApiAuthorizationRequired": (
        "The URL has no signature (&sig=…), or the workflow restricts who can trigger it. Select “Anyone” in the "
        "trigger and copy the URL again."
    ),
    "AuthorizationFailed": "The URL's signature (&sig=…) is invalid. Copy the URL again.",
}


def post_card(access: ConnectionConfig, card: dict[str, object], attempt: AttemptContext) -> Outcome:
    """Send a card to the workflow, without retrying."""
    workflow_access, path = _split_webhook_url(access)
    response = API.mutate(
        workflow_access, attempt, "POST", path, body=cards.wrap_in_activity(card), shown=REDACTED_URL_LABEL
    )
    if response.ok:
        text = "The workflow accepted the message. Check the workflow's run history to confirm delivery."
        return Outcome(OutcomeKind.SUCCEEDED, text, status=response.status)
    if advice := _get_advice(response):  # only recognised error codes have advice
        return rejected_outcome(f"{advice} Nothing was posted.", response=response)
    return classify_error_response(response, "post the message", API.extract_error_text(workflow_access, response))


def run_checks(access: ConnectionConfig) -> list[Finding]:
    """Check that the URL belongs to an enabled workflow. Posts nothing and never raises."""
    try:
        workflow_access, path = _split_webhook_url(access)
        host = urlsplit(str(access.credentials["webhook_url"])).hostname or ""
        if host.endswith(RETIRED_HOSTS):
            text = (
                "This is an Office 365 connector URL. Microsoft has retired these connectors. Create a "
                "workflow instead."
            )
            return [Finding("error", text, code="sign-in")]
        _probe_workflow(workflow_access, path)
    except ProviderError as error:
        return [Finding.from_error(error, "sign-in")]
    return [
        Finding("ok", "The workflow URL is valid.", code="sign-in"),
        Finding("ok", "A workflow can post messages, but cannot edit them or reply in threads.", code="rights"),
    ]


def _probe_workflow(access: ConnectionConfig, path: str) -> None:
    """Send a GET, which posts nothing. Raise ProviderError unless the response shows that the workflow is usable."""
    response = API.read(access, path, shown=REDACTED_URL_LABEL)  # the URL is secret, so a label is logged instead
    if advice := _get_advice(response):  # only recognised error codes have advice
        raise AccessDeniedError(advice, cause=ErrorCause.from_status(response.status))
    is_usable = response.ok or _is_method_rejected(response)  # a valid workflow URL rejects GET
    if not is_usable:
        raise API.build_read_error(access, response, "The workflow")


def _is_method_rejected(response: Response) -> bool:
    return _get_error_code(response) == METHOD_NOT_VALID_CODE or response.status == 405


def _split_webhook_url(access: ConnectionConfig) -> tuple[ConnectionConfig, str]:
    """Return a config for the URL's origin, and its path. The connection's base URL overrides the origin."""
    webhook_url = require_credential(access, "webhook_url", DISPLAY_NAME)
    parts = urlsplit(webhook_url)
    if parts.scheme != "https" or not parts.hostname:
        raise AccessDeniedError("The workflow URL must be a full URL that starts with https://.")
    base_url = access.base_url or f"https://{parts.netloc}"
    path = f"{parts.path}?{parts.query}"
    signature = parse_qs(parts.query).get("sig", [""])[0]
    # The path and signature are secret. As credentials, they are redacted from messages.
    credentials = {**access.credentials, "path": path, "signature": signature}
    return replace(access, base_url=base_url, credentials=credentials), path


def _get_advice(response: Response) -> str:
    return "" if response.ok else ADVICE_BY_ERROR_CODE.get(str(_get_error_code(response)), "")


def _get_error_code(response: Response) -> object:
    return dig(response.json_or_none(), "error", "code")
