"""Decides which recipients of a proposal's notification could start it themselves."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from django.db.models import QuerySet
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

    def list_starters(self) -> list[Person]:
        """For a monitor's proposal that needs no approver, return everyone who can start it."""
        if not self.needs_no_approval:
            return []
        return [person for person in self._get_responders() if self._get_hint(person)]

    def list_non_approvers(self, approvers: Collection[Person]) -> list[Person]:
        """For a monitor's proposal, return the responders who cannot approve it but should know of it.

        These are the people involved in it or, if no one can approve, everyone who could propose it instead.
        """
        if self.needs_no_approval:
            return []
        responders = self._get_responders()
        if approvers:
            responders = responders.filter(pk__in=[self.first.requester_id, *self.first.involved_ids])
        return [person for person in responders if person not in approvers]

    def _get_responders(self) -> QuerySet[Person]:
        """Return those who may propose in the environment if this is a monitor's proposal, and otherwise no one."""
        automatic_runs = Rollback.objects.filter(approval_request=self.first, automatic_proposal__isnull=False)
        if self.first.kind != START_KIND or not automatic_runs.exists():
            return Person.objects.none()
        organisation_id = self.first.organisation_id
        slugs = [role.slug for role in list_roles_with_permission(organisation_id, PROPOSE, self.first)]
        return get_people_with_login(organisation_id).filter(roles__slug__in=slugs).distinct()

    def _get_hint(self, person: Person) -> str:
        if self.needs_no_approval:
            may_start = all(may_start_without_approvers(person, request, now=self.now) for request in self.requests)
            return START_HINT if may_start else ""
        return BREAK_GLASS_HINT if self._may_bypass(person) else ""

    def _may_bypass(self, person: Person) -> bool:
        return bool(self.actions) and all(may_use(person, action, self.rule) for action in self.actions)
