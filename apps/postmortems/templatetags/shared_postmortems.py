"""Lets status pages link to a shared post-mortem. It is a filter because their app cannot import this one."""

from django import template

from apps.incidents.models import Incident
from apps.postmortems.sharing import find_shared_version

register = template.Library()


@register.filter
def has_shared_postmortem(incident: Incident) -> bool:
    return find_shared_version(incident) is not None
