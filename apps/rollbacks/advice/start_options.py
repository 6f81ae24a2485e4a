"""Decides which recipients of a proposal's notification could start it themselves."""

from __future__ import annotations

from collections.abc import Sequence

from django.utils import timezone

from apps.accounts.models import Person
from apps.accounts.permission_codes import PROPOSE
from apps.accounts.permissions import list_roles_with_permission
from apps.approvals.break_glass.bypass import plan_bypass
from apps.approvals.break_glass.rule import BreakGlassRule, EmergencyAction, load_rule, may_use
from apps.approvals.models import ApprovalRequest
from apps.approvals.requests import may_start_without_approvers, needs_no_approvers
from apps.approvals.rules import START_KIND, get_people_with_login
from apps.rollbacks.models import Rollback

START_HINT = "You can start it yourself in the portal."
BREAK_GLASS_HINT = "If it cannot wait for approval, you can start it yourself in the portal with break-glass."
CHANNEL_HINT = (
    "If it cannot wait for approval, anyone who may propose in every environment that it changes can start it in the "
    "portal with break-glass."
)


class StartOptions:
    """How the requests, which are decided together, could start without another vote."""

    def __init__(self, requests: Sequence[ApprovalRequest]) -> None:
        self.requests = requests
        self.first = requests[0]
        self.now = timezone.now()
        self.needs_no_approval = self.first.kind == START_KIND and all(map(needs_no_approvers, requests))
        self.rule = BreakGlassRule()
        self.actions: list[EmergencyAction] = []
        if self.first.kind == START_KIND and self.first.organisation.break_glass_allowed:
            self.rule = load_rule(self.first.organisation_id)
            self.actions = list(plan_bypass(self.first.requester, self.first, now=self.now).actions.values())

    def add_hint(self, text: str, person: Person) -> str:
        return f"{text}\n{self._get_hint(person)}".rstrip()

    @property
    def channel_hints(self) -> list[str]:
        """The lines for a message that has many readers."""
        return [CHANNEL_HINT] if self.actions and self._may_bypass(self.first.requester) else []

    def list_extra_recipients(self, *, has_approvers: bool) -> list[Person]:
        """For an automatic proposal, return its owner if they can start it or, without approvers, everyone who can."""
        automatic_runs = Rollback.objects.filter(approval_request=self.first, automatic_proposal__isnull=False)
        if not (self.needs_no_approval or self.actions) or not automatic_runs.exists():
            return []
        candidates = [self.first.requester]
        if not has_approvers:
            organisation_id = self.first.organisation_id
            slugs = [role.slug for role in list_roles_with_permission(organisation_id, PROPOSE, self.first)]
            candidates = list(get_people_with_login(organisation_id).filter(roles__slug__in=slugs).distinct())
        return [person for person in candidates if self._get_hint(person)]

    def _get_hint(self, person: Person) -> str:
        if self.needs_no_approval:
            may_start = all(may_start_without_approvers(person, request, now=self.now) for request in self.requests)
            return START_HINT if may_start else ""
        return BREAK_GLASS_HINT if self._may_bypass(person) else ""

    def _may_bypass(self, person: Person) -> bool:
        return bool(self.actions) and all(may_use(person, action, self.rule) for action in self.actions)
