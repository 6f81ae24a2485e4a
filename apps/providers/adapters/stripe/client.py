"""How Stripe's API is spoken. Sources: stripe/openapi (fixtures3.json), docs.stripe.com/keys and /rate-limits."""

from __future__ import annotations

from typing import Any

from rollback_portal.sdk.api_client import Api, credential
from rollback_portal.sdk.contract import Access, ProviderError
from rollback_portal.sdk.outcomes import dig, quoted

API = Api(
    "Stripe",
    "https://api.stripe.com",
    lambda access: {"Authorization": f"Bearer {credential(access, 'api_key', 'Stripe')}"},
)


def balance(access: Access) -> dict[str, Any]:
    """Return the balance as Stripe describes it. Raises ProviderError."""
    answer = API.read(access, "/v1/balance")
    if answer.ok:
        body = answer.json()
        if dig(body, "object") != "balance" or not isinstance(dig(body, "livemode"), bool):
            raise ProviderError(f"Stripe answered {answer.status} with something that is not a balance.")
        return dict(body)
    if dig(_body(answer), "error", "code") == "more_permissions_required":
        raise ProviderError(
            "The balance could not be read: the key lacks the right to read it. "
            "Give the restricted key “Balance: Read” in Stripe's dashboard."
        )
    raise API.unreadable(access, answer, "The balance")


def currencies(body: dict[str, Any]) -> list[str]:
    """Return the currencies that a balance speaks of, sorted; the amounts are nobody's business here."""
    funds = [*(dig(body, "available") or []), *(dig(body, "pending") or [])]
    return sorted({quoted(dig(fund, "currency")).upper() for fund in funds if dig(fund, "currency")})


def read_list(access: Access, path: str, query: dict[str, Any], what: str, right: str) -> tuple[list[Any], bool]:
    """Return a page of a list, the newest first, and whether there is more. `right` is the one that it needs.

    Raises ProviderError.
    """
    answer = API.read(access, path, query)
    if answer.ok:
        body = answer.json()
        if not isinstance(rows := dig(body, "data"), list):
            raise ProviderError(f"Stripe answered {answer.status} with something that is not a list.")
        return rows, bool(dig(body, "has_more"))
    if dig(_body(answer), "error", "code") == "more_permissions_required":
        raise ProviderError(f"{what} could not be read: the key lacks the right. Give it “{right}” in the dashboard.")
    raise API.unreadable(access, answer, what)


def _body(answer: Any) -> Any:
    try:
        return answer.json()
    except ProviderError:
        return None
