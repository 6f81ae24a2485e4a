"""Seed data and connection details for the Twilio simulator."""

from hashlib import md5

from rollback_portal.simulators.server.world import ConnectionDetails, State, default_settings
from rollback_portal.simulators.shared.organisations import ORGANISATIONS, Organisation


def build_initial_state(epoch: float) -> State:
    """Create an account with one phone number for every organisation."""
    return {
        "simulation": default_settings(
            trial=False,
            verified=[],  # the recipients that a trial account may contact
            stopped=[],  # the recipients who have unsubscribed
            countries_off=[],  # blocked dialling prefixes
            registered=True,  # whether the sender is registered for texts to +1 numbers
            extra_numbers=[],
        ),
        "accounts": {
            _get_account_sid(organisation): {
                "name": organisation.name,
                "token": get_auth_token(organisation),
                "number": f"+1500555{number:04d}",
            }
            for number, organisation in enumerate(ORGANISATIONS, start=6)  # +15005550006 is Twilio's test number
        },
        "orders": {},  # queued texts and calls by SID
    }


def describe_connection(state: State, organisation: Organisation) -> ConnectionDetails:
    return {
        "settings": {
            "account_sid": _get_account_sid(organisation),
            "sender": state["accounts"][_get_account_sid(organisation)]["number"],
        },
        "credentials": {"auth_token": get_auth_token(organisation)},
        "objects": {},
    }


def get_auth_token(organisation: Organisation) -> str:
    return f"simulated-auth-token-{organisation.slug}"


def _get_account_sid(organisation: Organisation) -> str:
    return f"AC{md5(organisation.slug.encode(), usedforsecurity=False).hexdigest()}"
