"""A team of one says once whether it works without a second person. The record tells it, and it ends by itself.

It is a rule of the organisation like any other, and holds only as long as nobody else takes part.
"""

from __future__ import annotations

from django.db import transaction

from apps.accounts.dual_control import Loosening, agreement_needed
from apps.accounts.models import Organisation, Person
from apps.accounts.permission_codes import ADMINISTER, APPROVE
from apps.accounts.permissions import may
from apps.approvals import events
from apps.approvals.models import Rule
from apps.approvals.outdated_questions import hold_for_change, take_back_outdated
from apps.approvals.rules.deciders import takes_part
from apps.approvals.rules.wording import says
from apps.timeline.audit_log import record
from apps.timeline.exceptions import YES, Answer, Refused, no

NAME = "We work without a second person"
BECAUSE = "Nobody else here takes part in changing production. It ends as soon as somebody does."
KINDS = ["rollback.start", "rollback.step", "rollback.skip", "rollback.adopt", "rollback.retry", "hotfix.gate"]


def may_work_alone(person: Person) -> Answer:
    """Answer whether there is anything to decide: the person looks after this organisation, nobody else takes part in
    changing production, and it was not settled before."""
    if not (answer := may(person, ADMINISTER)):
        return answer
    if takes_part(person.organisation_id).exclude(pk=person.pk).exists():
        return no("Somebody else here takes part in changing production.")
    if Rule.objects.filter(organisation_id=person.organisation_id, active=True, demand__alone=True).exists():
        return no("This is settled already: see the rules.")
    return YES


@transaction.atomic
def work_alone(organisation: Organisation, *, by: Person) -> Rule:
    """Let whoever is alone here change production without a second person, with all that is lost accepted by name.

    Raises Refused where somebody else takes part, or could agree until lately.
    """
    answer = may_work_alone(by)
    if not answer:
        raise Refused(f"{answer.because} Nothing was changed.", code="not_alone")
    agreement_needed(Loosening("rule.make", organisation, NAME, {}, frozenset({APPROVE})), by=by)
    locked = hold_for_change(organisation)
    rule = Rule.objects.create(
        organisation=organisation, name=NAME, because=BECAUSE, kinds=KINDS, demand={"alone": True}
    )
    record(events.RULE_MADE, rule, by=by, name=rule.name, says=says(rule, {}))
    take_back_outdated(organisation, by=by, name=rule.name, locked=locked)
    return rule
