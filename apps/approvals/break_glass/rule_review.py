"""Asks colleagues to confirm an emergency rule that was chosen alone, and administrators one that an upgrade widened.

The rule is in force either way, so a confirmation grants nothing and is only an audit event.
"""

from __future__ import annotations

from dataclasses import dataclass
from uuid import UUID

from django.db import transaction

from apps.accounts.models import Organisation, Person
from apps.accounts.permission_codes import ADMINISTER, APPROVE, PROPOSE, SEE_INTERNAL
from apps.accounts.permissions import get_permissions
from apps.approvals import events
from apps.approvals.baseline.unreviewed import get_organisation_events, get_unconfirmed_break_glass_parts
from apps.approvals.break_glass.rule import BreakGlassRule, load_rule
from apps.approvals.models import Baseline
from apps.core.exceptions import ALLOWED, ApplicationError, PermissionResult, deny
from apps.people.users import get_cached_duplicates
from apps.timeline.audit_log import record_event


@dataclass(frozen=True)
class RuleReview:
    """Why a user should look at the rule. `baseline` is the latest in which someone else chose a part of it alone."""

    baseline: Baseline | None
    follows_upgrade: bool

    @property
    def baseline_number(self) -> int:
        return self.baseline.number if self.baseline else 0

    @property
    def reason(self) -> str:
        if self.baseline is None:
            return "Break-glass covers more since the upgrade."
        return f"{self.baseline.person.name if self.baseline.person else 'An administrator'} chose this rule alone."


def may_confirm_rule(person: Person) -> PermissionResult:
    permissions = get_permissions(person)
    if SEE_INTERNAL in permissions and permissions & {ADMINISTER, APPROVE, PROPOSE}:
        return ALLOWED
    return deny("Only administrators, and users who can propose or approve everywhere, can confirm the rule.")


def find_rule_review(person: Person) -> RuleReview | None:
    """Return the review that awaits the person, if any."""
    if not (person.organisation.break_glass_allowed and may_confirm_rule(person)):
        return None
    parts = get_unconfirmed_break_glass_parts(person.organisation_id).select_related("baseline__person")
    latest = parts.defer("baseline__changes").order_by("baseline__number").last()
    baseline = latest.baseline if latest and _is_independent(person, latest.baseline) else None
    follows_upgrade = ADMINISTER in get_permissions(person) and has_unread_upgrade(person.organisation_id)
    return RuleReview(baseline, follows_upgrade) if baseline or follows_upgrade else None


@transaction.atomic
def confirm_rule(*, by: Person, baseline_number: int) -> None:
    """Record the review that the person was shown. Idempotent. Raises ApplicationError if the rule has grown since."""
    may_confirm_rule(by).raise_if_denied()
    by.organisation.refresh_from_db(from_queryset=Organisation.objects.select_for_update(no_key=True))
    review = find_rule_review(by)
    if review is None:
        return
    if review.baseline_number > baseline_number:
        raise ApplicationError("The emergency rule has changed. Read it again before you confirm.", code="stale_plan")
    record_event(
        events.BREAK_GLASS_CONFIRMED,
        by.organisation,
        by=by,
        scope=load_rule(by.organisation_id).scope,
        baseline=review.baseline_number,
        follows_upgrade=review.follows_upgrade,
    )


def describe_upgrade(rule: BreakGlassRule) -> list[str]:
    """Return the paragraphs that tell an administrator what the upgrade changed."""
    return [
        "Break-glass and self-approval are now one emergency rule, which stays in force when users join or leave. "
        "A team of one can complete every request without a reason.",
        "In a larger team, anyone who can propose can use it with a reason, including the user who enabled it. It "
        "can be used throughout an incident, and covers every affected environment, "
        "coordinated rollbacks, step approvals and retries. It can be used again before the last use is reviewed.",
        f"Deploying the fix, including redeployment requests, is {'covered' if rule.covers_fix else 'not covered'}. "
        f"Steps that lose data are {'covered' if rule.covers_data_loss else 'not covered'}.",
    ]


def _is_independent(person: Person, baseline: Baseline) -> bool:
    if baseline.person_id is None:  # chosen before an upgrade, by any of the administrators at that time
        return ADMINISTER not in get_permissions(person) or person.created_at > baseline.created_at
    return person.pk != baseline.person_id and (person.pk, baseline.person_id) not in get_cached_duplicates(person)


def has_unread_upgrade(organisation_id: UUID) -> bool:
    """Return whether no administrator has confirmed or changed the rule since the upgrade."""
    history = get_organisation_events(
        organisation_id, events.BREAK_GLASS_UPGRADED, events.BREAK_GLASS_CONFIGURED, events.BREAK_GLASS_CONFIRMED
    )
    kinds = history.exclude(details__contains={"follows_upgrade": False}).order_by("seq").values_list("kind", flat=True)
    return kinds.last() == events.BREAK_GLASS_UPGRADED.name
