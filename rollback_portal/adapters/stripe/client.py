"""Client for the Stripe API. Sources: stripe/openapi (fixtures3.json), docs.stripe.com/keys and /rate-limits."""

from __future__ import annotations

from typing import NamedTuple

from rollback_portal.sdk.api_client import ApiClient, Query, require_credential
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError
from rollback_portal.sdk.outcomes import dig, sanitise_text

API = ApiClient(
    "Stripe",
    "https://api.stripe.com",
    lambda access: {"Authorization": f"Bearer {require_credential(access, 'api_key', 'Stripe')}"},
)


class ListPage(NamedTuple):
    """One page of a list, newest first."""

    rows: list[object]
    has_more: bool


def fetch_balance(access: ConnectionConfig) -> dict[str, object]:
    """Return Stripe's balance object. Raises ProviderError."""
    response = API.read(access, "/v1/balance")
    if response.ok:
        body = response.json()
        if dig(body, "object") != "balance" or not isinstance(dig(body, "livemode"), bool):
            raise ProviderError(f"Stripe returned {response.status}, but the response is not a valid balance.")
        return dict(body)
    if dig(response.json_or_none(), "error", "code") == "more_permissions_required":
        raise ProviderError(
            "The key does not have permission to read the balance. Grant it “Balance: Read” in the Stripe Dashboard."
        )
    raise API.build_read_error(access, response, "The balance")


def list_currencies(body: dict[str, object]) -> list[str]:
    """Return the balance's currencies, sorted. The amounts are confidential and deliberately omitted."""
    available = dig(body, "available") or []
    pending = dig(body, "pending") or []
    currencies = [dig(fund, "currency") for fund in (*available, *pending)]
    return sorted({sanitise_text(currency).upper() for currency in currencies if currency})


def fetch_list_page(access: ConnectionConfig, path: str, query: Query, subject: str, permission: str) -> ListPage:
    """Return one page of a list. Raises ProviderError.

    `permission` names the key permission that the endpoint requires.
    """
    response = API.read(access, path, query)
    if response.ok:
        body = response.json()
        rows = dig(body, "data")
        if not isinstance(rows, list):
            raise ProviderError(f"Stripe returned {response.status}, but the response is not a valid list.")
        return ListPage(rows, has_more=bool(dig(body, "has_more")))
    if dig(response.json_or_none(), "error", "code") == "more_permissions_required":
        raise ProviderError(
            f"{subject} could not be read: the key is missing a permission. Grant it “{permission}” in the "
            "Stripe Dashboard."
        )
    raise API.build_read_error(access, response, subject)
