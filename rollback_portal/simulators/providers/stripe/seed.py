"""Seed data and connection details for the Stripe simulator."""

from rollback_portal.simulators.server.world import ConnectionDetails, State, default_settings
from rollback_portal.simulators.shared.organisations import ORGANISATIONS, Organisation


def get_api_key(organisation: Organisation, kind: str = "rk") -> str:
    """Return an organisation's key: `rk` is restricted to the balance, `sk` is unrestricted."""
    return f"{kind}_live_simulated_{organisation.slug.replace('-', '_')}"


def build_initial_state(epoch: float) -> State:
    """Create an account with a balance for every organisation."""
    return {
        # `balance_right` is whether restricted keys may read the balance.
        "simulation": default_settings(livemode=True, balance_right=True, failing_payments_percent=5),
        "keys": {
            get_api_key(organisation, kind): organisation.slug
            for organisation in ORGANISATIONS
            for kind in ("rk", "sk")  # a restricted key and a secret key
        },
        "accounts": {
            organisation.slug: _build_account(organisation, number)
            for number, organisation in enumerate(ORGANISATIONS, start=1)
        },
    }


def describe_connection(state: State, organisation: Organisation) -> ConnectionDetails:
    return {
        "settings": {"mode": "live"},
        "credentials": {"api_key": get_api_key(organisation)},
        "objects": {"account": state["accounts"][organisation.slug]["id"]},
    }


def _build_account(organisation: Organisation, number: int) -> dict[str, object]:
    return {
        "id": f"acct_{organisation.id_fragment[:10]}{number}",
        "available": [{"amount": 184_250 * number, "currency": "eur"}],
        "pending": [{"amount": 21_900 * number, "currency": "eur"}],
    }
