"""Seed data and connection details for the Teams simulator."""

from hashlib import sha256

from rollback_portal.simulators.server.world import ConnectionDetails, State, default_settings
from rollback_portal.simulators.shared.organisations import ORGANISATIONS, Organisation

WORKFLOW_ORIGIN = "https://simulated.environment.api.powerplatform.com"
INVOKE_PATH = "/powerautomate/automations/direct/workflows/{workflow}/triggers/manual/paths/invoke"

GREETING = {
    "id": "1700000000100",
    "card": {"type": "AdaptiveCard", "body": [{"type": "TextBlock", "text": "Rollback Portal is connected."}]},
    "thread": "",
    "edited": False,
}


def build_initial_state(epoch: float) -> State:
    """Create a team with one channel, a workflow and an app for every organisation."""
    return {
        "simulation": default_settings(switched_on=True, cloud="public"),  # `switched_on` enables workflows
        "channels": {
            get_channel_id(organisation): {
                "name": organisation.channels[0],
                "organisation": organisation.slug,
                "messages": [GREETING],
            }
            for organisation in ORGANISATIONS
        },
        "workflows": {
            _derive_id(organisation, "workflow"): {
                "channel": get_channel_id(organisation),
                "signature": _derive_id(organisation, "sig"),
            }
            for organisation in ORGANISATIONS
        },
        "apps": {
            _derive_id(organisation, "app"): {
                "secret": get_app_secret(organisation),
                "channel": get_channel_id(organisation),
            }
            for organisation in ORGANISATIONS
        },
        "last": 0,  # the most recent message ID
    }


def describe_connection(state: State, organisation: Organisation) -> ConnectionDetails:
    return {
        "settings": {"channel": get_channel_id(organisation)},
        "credentials": {
            "webhook_url": _build_webhook_url(organisation),
            "app_id": _derive_id(organisation, "app"),
            "tenant": _derive_id(organisation, "tenant"),
        },
        "objects": {
            "app_secret": get_app_secret(organisation),
            "greeting": GREETING["id"],
            "view": f"/teams/view/{organisation.slug}",
        },
    }


def get_channel_id(organisation: Organisation) -> str:
    return f"19:{_derive_id(organisation, 'channel')}@thread.tacv2"


def get_app_secret(organisation: Organisation) -> str:
    return f"simulated-app-secret-{organisation.slug}"


def get_bot_token(app_id: str) -> str:
    return f"simulated-bot-token-{app_id}"


def _build_webhook_url(organisation: Organisation) -> str:
    path = INVOKE_PATH.format(workflow=_derive_id(organisation, "workflow"))
    query = f"api-version=1&sp=%2Ftriggers%2Fmanual%2Frun&sv=1.0&sig={_derive_id(organisation, 'sig')}"
    return f"{WORKFLOW_ORIGIN}:443{path}?{query}"


def _derive_id(organisation: Organisation, kind: str) -> str:
    return sha256(f"{kind} of {organisation.slug}".encode()).hexdigest()[:32]
