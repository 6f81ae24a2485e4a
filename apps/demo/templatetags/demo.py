"""The demo's section of the sign-in page."""

from __future__ import annotations

from django import template
from django.http import HttpRequest

from apps.demo import access
from apps.demo.teams import TEAMS

FEATURED_ROLES = {
    "incident-commander": "Start here. Approves rollbacks and leads incidents.",
    "stakeholder": "Follows the incident without technical detail.",
    "reliability-partner": "Maintains playbooks and drills, and reviews the metrics.",
}

register = template.Library()


@register.inclusion_tag("demo/_sign_in.html", takes_context=True)
def demo_sign_in(context: template.RequestContext) -> dict[str, object]:
    """Render the "Sign in as" buttons for a visitor on this machine, and a hint for any other."""
    return {**build_accounts_context(context.request), "next": context.get("next", "/")}


def build_accounts_context(request: HttpRequest) -> dict[str, object]:
    password = access.get_password_for(request)  # empty for a remote visitor
    accounts = access.list_accounts() if password else []
    main_team = TEAMS[0]
    accounts_by_role = {account.role: account for account in accounts if account.team_name == main_team.name}
    captions_by_account = {
        accounts_by_role[role]: caption for role, caption in FEATURED_ROLES.items() if role in accounts_by_role
    }
    return {
        "is_demo": access.is_running_demo(),
        "password": password,
        "progress": access.load_progress(),
        "featured_accounts": captions_by_account,
        "other_accounts": [account for account in accounts if account not in captions_by_account],
    }
