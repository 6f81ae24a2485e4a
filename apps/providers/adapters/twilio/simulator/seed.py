"""The Twilio accounts at the first start, and how to connect to them."""

from hashlib import md5
from typing import Any

from apps.providers.simulation.organisations import ORGANISATIONS, Organisation
from apps.providers.simulation.world import State, habits


def start(epoch: float) -> State:
    """An account with one number for every organisation."""
    return {
        "simulation": habits(trial=False, verified=[], stopped=[], countries_off=[]),
        "accounts": {
            _sid(o): {"name": o.name, "token": token(o), "number": f"+1500555{number:04d}"}
            for number, o in enumerate(ORGANISATIONS, start=6)
        },
        "orders": {},
    }


def describe(state: State) -> dict[str, Any]:
    """Settings, credentials and objects; the first organisation's at the top."""
    each = {
        o.slug: {
            "settings": {"account_sid": _sid(o), "sender": state["accounts"][_sid(o)]["number"]},
            "credentials": {"auth_token": token(o)},
            "objects": {},
        }
        for o in ORGANISATIONS
    }
    return {**each[ORGANISATIONS[0].slug], "organisations": each}


def token(organisation: Organisation) -> str:
    """The auth token of an organisation's account."""
    return f"simulated-auth-token-{organisation.slug}"


def _sid(organisation: Organisation) -> str:
    return f"AC{md5(organisation.slug.encode(), usedforsecurity=False).hexdigest()}"
