"""What the approval form must ask of its viewer."""

from __future__ import annotations

from django import template

from apps.accounts.authentication import ReauthenticationMethods, get_reauthentication_methods, has_recent_sign_in
from apps.web.requests import Request

register = template.Library()


@register.simple_tag
def get_reauth_methods(request: Request) -> ReauthenticationMethods | None:
    """Return how the viewer can reauthenticate, or None if they signed in recently."""
    return None if has_recent_sign_in(request) else get_reauthentication_methods(request.user)
