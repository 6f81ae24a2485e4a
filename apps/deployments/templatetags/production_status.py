"""Tells pages about production, including those of the providers app, which cannot import this one."""

from django import template

from apps.deployments.production.separation import find_shared_use
from apps.providers.models import Connection

register = template.Library()


@register.filter
def shares_production_credential(connection: Connection) -> bool:
    """Return whether an ambient credential is all that the connection shares with production."""
    shared_use = find_shared_use(connection)
    return shared_use is not None and bool(shared_use.shared_credential)
