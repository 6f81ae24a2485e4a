"""Pages and their equivalent API operations enforce the same permissions."""

from __future__ import annotations

from tests.security.pairs import EQUIVALENT_PAGES, EXEMPT_OPERATIONS
from tests.security.routes import API_PREFIX, OPERATIONS, PAGES
from tests.security.table import AccessRule, find_access_rule
from tests.security.world import PERSONAS

OPERATION_NAMES = sorted({route.name.removeprefix(API_PREFIX) for route in OPERATIONS})
METHODS = {route.name: route.method for route in OPERATIONS}


def test_every_operation_has_an_equivalent_page_or_an_exemption() -> None:
    assert sorted([*EQUIVALENT_PAGES, *EXEMPT_OPERATIONS]) == OPERATION_NAMES, (
        "Add the equivalent page or an exemption to tests/security/pairs.py."
    )
    assert {page.removeprefix("POST ") for page in EQUIVALENT_PAGES.values()} <= {page.name for page in PAGES}


def test_page_and_operation_allow_the_same_personas() -> None:
    """Compares the rules only; `test_route_enforces_its_access_rule` checks them against the portal."""
    mismatches = []
    for operation, page in EQUIVALENT_PAGES.items():
        # A page is either "name" (GET) or "POST name".
        method, _, name = page.rpartition(" ")
        api_rule, page_rule = (
            find_access_rule(METHODS[API_PREFIX + operation], API_PREFIX + operation),
            find_access_rule(method or "GET", name),
        )
        assert api_rule, operation
        assert page_rule, page
        if (api_rule.permissions, api_rule.personas) != (page_rule.permissions, page_rule.personas):
            mismatches.append(
                f"{operation} allows {format_allowed_personas(api_rule)}, but {page} allows "
                f"{format_allowed_personas(page_rule)}"
            )
    assert not mismatches, "\n".join(mismatches)


def format_allowed_personas(rule: AccessRule) -> str:
    return (
        ", ".join(persona for persona, permissions in PERSONAS.items() if rule.allows(persona, permissions)) or "no one"
    )
