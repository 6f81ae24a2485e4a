"""Permission checks for communications."""

from __future__ import annotations

from apps.accounts.models import Person
from apps.accounts.permission_codes import COMMUNICATE, DECLARE
from apps.accounts.permissions import Actor, may
from apps.core.exceptions import PermissionResult
from apps.incidents.models import Incident
from apps.incidents.permissions import may_lead
from apps.status_pages.models import Outage
from apps.timeline.models import Visibility


def may_post_update(by: Actor, incident: Incident) -> PermissionResult:
    return may(by, COMMUNICATE, incident)


def may_review_outage(by: Actor, outage: Outage) -> PermissionResult:
    return may(by, DECLARE, outage.environment)


def may_write_update(by: Actor, incident: Incident, audience: str = Visibility.STAKEHOLDER) -> PermissionResult:
    """Check whether `by` may submit an update, which does not imply that they may publish it.

    Anyone who may lead the incident can write to the team. Its commander can also submit a stakeholder update. Any
    responder can take command, so that update needs the approval of someone who passes `may_post_update`.
    """
    permission = may_post_update(by, incident)
    if permission:
        return permission
    is_commander = isinstance(by, Person) and by.pk == incident.commander_id
    if audience == Visibility.INTERNAL or (audience == Visibility.STAKEHOLDER and is_commander):
        return may_lead(by, incident)
    return permission
