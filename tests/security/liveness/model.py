"""What a team's own choices allow, as the manual states it. Imports nothing from the product."""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import Enum, Flag, auto
from math import inf

WAITING_PERIOD_HOURS = 7 * 24


class Permission(Flag):
    ADMINISTER = auto()
    PROPOSE = auto()
    APPROVE = auto()
    FREEZE = auto()


RESPONDER = Permission.PROPOSE | Permission.FREEZE
STAGING_ROLE = "staging-responder"  # may see and propose only in staging
ROLES = {
    "admin": RESPONDER | Permission.ADMINISTER,
    "incident-commander": RESPONDER | Permission.APPROVE,
    "technical-lead": RESPONDER | Permission.APPROVE,
    "on-call-engineer": RESPONDER | Permission.APPROVE,
    "founder": Permission.FREEZE | Permission.APPROVE,
}


class PlaybookKind(Enum):
    BUILT_IN = auto()
    GATED = auto()
    LOSES_DATA = auto()


@dataclass(frozen=True)
class EmergencyRule:
    enabled: bool = False
    covers_fix: bool = False
    covers_data_loss: bool = False


RULES = (
    EmergencyRule(),
    EmergencyRule(enabled=True),
    EmergencyRule(enabled=True, covers_fix=True),
    EmergencyRule(enabled=True, covers_data_loss=True),
    EmergencyRule(enabled=True, covers_fix=True, covers_data_loss=True),
)


@dataclass
class Member:
    name: str
    roles: tuple[str, ...]
    is_present: bool = True

    @property
    def is_limited(self) -> bool:
        return self.roles == (STAGING_ROLE,)

    def has(self, permission: Permission) -> bool:
        if self.is_limited:
            return permission is Permission.PROPOSE
        return any(permission in ROLES[role] for role in self.roles)

    def __str__(self) -> str:
        return f"{self.name} ({', '.join(self.roles)})"


@dataclass(frozen=True)
class Action:
    """Something that needs a second user unless the emergency rule covers it."""

    description: str
    deploys_fix: bool = False
    loses_data: bool = False
    changes_production: bool = True
    freeze_author: Member | None = None  # set if the action lifts a freeze
    is_run: bool = True
    reaches_staging: bool = False  # it runs in the limited user's environment, or changes a host that they share


@dataclass
class Team:
    rule: EmergencyRule
    approves_each_fix: bool
    playbook: PlaybookKind
    members: list[Member]
    former_members: list[Member] = field(default_factory=list)  # deactivated, or now only stakeholders
    hours_since_removal: float = inf
    hours_since_approver_removal: float = inf
    hours_since_production_removal: float = inf  # of a user who was not limited to staging

    @property
    def rollback_action(self) -> Action:
        return Action("roll back", loses_data=self.playbook is PlaybookKind.LOSES_DATA)

    def list_present(self, permission: Permission | None = None) -> list[Member]:
        return [member for member in self.members if member.is_present and (not permission or member.has(permission))]

    def list_requesters(self, action: Action) -> list[Member]:
        return self.list_present(Permission.FREEZE if action.freeze_author else Permission.PROPOSE)

    def list_approvers(self, action: Action, requester: Member) -> list[Member]:
        permission = Permission.FREEZE if action.freeze_author else Permission.APPROVE
        return [member for member in self.list_present(permission) if member != requester]

    def has_other_approver(self, member: Member) -> bool:
        return any(approver != member for approver in self.list_present(Permission.APPROVE))

    def is_team_of_one(self) -> bool:
        return len(self.members) == 1 and self.hours_since_removal >= WAITING_PERIOD_HOURS

    def may_self_approve(self, member: Member, action: Action) -> bool:
        if not self.rule.enabled or member.is_limited:
            return False
        if not action.is_run or action.reaches_staging:
            return self.is_team_of_one()
        has_colleague = any(other != member and not other.is_limited for other in self.members)
        return not has_colleague and self.hours_since_production_removal >= WAITING_PERIOD_HOURS

    def may_act_alone(self, member: Member, action: Action) -> bool:
        if self.may_self_approve(member, action):
            return True
        return (
            self.rule.enabled
            and member.has(Permission.PROPOSE)
            and not (member.is_limited and action.changes_production)
            and (self.rule.covers_fix or not action.deploys_fix)
            and (self.rule.covers_data_loss or not action.loses_data)
            and (action.freeze_author == member or action.freeze_author not in self.members)
        )

    def can_complete(self, action: Action) -> bool:
        return any(
            self.may_act_alone(requester, action) or self.list_approvers(action, requester)
            for requester in self.list_requesters(action)
        )

    def can_invite(self, administrator: Member) -> bool:
        return self.has_other_approver(administrator) or self.hours_since_approver_removal >= WAITING_PERIOD_HOURS

    def can_widen_rule(self, administrator: Member) -> bool:
        return self.has_other_approver(administrator) or self.is_team_of_one()

    def remove(self, member: Member) -> None:
        self.members.remove(member)
        self.former_members.append(member)
        self.hours_since_removal = 0
        if not member.is_limited:
            self.hours_since_production_removal = 0
        if member.has(Permission.APPROVE):
            self.hours_since_approver_removal = 0

    def pass_time(self, hours: int) -> None:
        self.hours_since_removal += hours
        self.hours_since_approver_removal += hours
        self.hours_since_production_removal += hours

    def end_absences(self) -> None:
        for member in self.members:
            member.is_present = not member.is_limited  # they take no part in production's incidents
