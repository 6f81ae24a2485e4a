"""The channels of Teams at the first start, and how to connect to them."""

from hashlib import sha256
from typing import Any

from apps.providers.simulation.organisations import ORGANISATIONS, Organisation
from apps.providers.simulation.world import State, habits

HOST = "https://simulated.environment.api.powerplatform.com"
INVOKE = "/powerautomate/automations/direct/workflows/{workflow}/triggers/manual/paths/invoke"

GREETING = {
    "id": "1700000000100",
    "card": {"type": "AdaptiveCard", "body": [{"type": "TextBlock", "text": "The Rollback Portal is connected."}]},
    "thread": "",
    "edited": False,
}


def start(epoch: float) -> State:
    """A team with one channel, a workflow and an app for every organisation."""
    return {
        "simulation": habits(switched_on=True),
        "channels": {
            channel(o): {"name": o.channels[0], "organisation": o.slug, "messages": [GREETING]} for o in ORGANISATIONS
        },
        "workflows": {_id(o, "workflow"): {"channel": channel(o), "signature": _id(o, "sig")} for o in ORGANISATIONS},
        "apps": {_id(o, "app"): {"secret": app_secret(o), "channel": channel(o)} for o in ORGANISATIONS},
        "last": 0,
    }


def describe(state: State) -> dict[str, Any]:
    """Settings, credentials and objects; the first organisation's at the top."""
    each = {
        o.slug: {
            "settings": {"channel": channel(o)},
            "credentials": {"webhook_url": _address(o), "app_id": _id(o, "app"), "tenant": _id(o, "tenant")},
            "objects": {
                "app_secret": app_secret(o),
                "greeting": GREETING["id"],
                "view": f"/teams/view/{o.slug}",
            },
        }
        for o in ORGANISATIONS
    }
    return {**each[ORGANISATIONS[0].slug], "organisations": each}


def channel(organisation: Organisation) -> str:
    """The id of an organisation's channel."""
    return f"19:{_id(organisation, 'channel')}@thread.tacv2"


def app_secret(organisation: Organisation) -> str:
    """The secret of an organisation's app."""
    return f"simulated-app-secret-{organisation.slug}"


def token(app: str) -> str:
    """The token that an app signs in with."""
    return f"simulated-bot-token-{app}"


def _address(organisation: Organisation) -> str:
    path = INVOKE.format(workflow=_id(organisation, "workflow"))
    query = f"api-version=1&sp=%2Ftriggers%2Fmanual%2Frun&sv=1.0&sig={_id(organisation, 'sig')}"
    return f"{HOST}:443{path}?{query}"


def _id(organisation: Organisation, what: str) -> str:
    return sha256(f"{what} of {organisation.slug}".encode()).hexdigest()[:32]
