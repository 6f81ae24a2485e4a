"""The action that a user can take on a firing alert."""

from __future__ import annotations

from dataclasses import dataclass
from urllib.parse import urlencode

from django import template
from django.urls import reverse

from apps.accounts.models import Person
from apps.accounts.permission_codes import PROPOSE
from apps.accounts.permissions import may
from apps.detection.models import Alert
from apps.incidents.permissions import may_declare

register = template.Library()


@dataclass(frozen=True)
class AlertAction:
    label: str
    url: str


@register.simple_tag
def find_alert_action(alert: Alert, person: Person) -> AlertAction | None:
    """Offer to roll back the environment of a matched alert, or to declare an incident for an unmatched one."""
    if alert.ended_at:
        return None
    if environment := alert.environment:
        if environment.archived_at or not may(person, PROPOSE, environment):
            return None
        return AlertAction("Roll back", f"{reverse('rollbacks:new')}?alert={alert.pk}")
    if not may_declare(person):
        return None
    query = urlencode({"title": alert.title})
    return AlertAction("Declare incident", f"{reverse('incidents:new')}?{query}")
