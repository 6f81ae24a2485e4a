"""The demo's section of the sign-in page."""

from __future__ import annotations

from django import template

from apps.demo import access
from apps.demo.teams import TEAMS

FEATURED_ROLES = {
    "incident-commander": "Leads the open incident and proposes the rollback.",
    "stakeholder": "Follows the incident without technical detail.",
    "reliability-partner": "Maintains playbooks and drills, and reviews the metrics.",
}

register = template.Library()


@register.inclusion_tag("demo/_sign_in.html", takes_context=True)
def demo_sign_in(context: template.RequestContext) -> dict[str, object]:
    """Render the "Sign in as" buttons for a visitor on this machine, and a hint for any other."""
    password = access.get_password_for(context.request)
    accounts = access.list_accounts() if password else []
    main_accounts = {account.role: account for account in accounts if account.team_name == TEAMS[0].name}
    featured = {main_accounts[role]: text for role, text in FEATURED_ROLES.items() if role in main_accounts}
    return {
        "is_demo": access.is_running_demo(),
        "password": password,
        "featured_accounts": featured,
        "other_accounts": [account for account in accounts if account not in featured],
        "next": context.get("next", "/"),
    }
