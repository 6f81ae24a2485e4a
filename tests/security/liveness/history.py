"""Plays a seed: the team's choices at set-up, ordinary events, and an outage during which some users are absent."""

from __future__ import annotations

from random import Random

from apps.deployments.freezes import start_freeze
from apps.deployments.models import Freeze
from apps.deployments.services import change_environment, change_service
from rollback_portal.simulators import Simulators
from tests.security.liveness.episodes import SCHEDULES, Episodes
from tests.security.liveness.installation import NAMES, Installation, get_person
from tests.security.liveness.model import ROLES, RULES, Member, Permission, PlaybookKind, Team
from tests.security.liveness.outage import Outage, declare

EVENT_COUNT = 7
MAX_TEAM_SIZE = 3
OWNER_ROLES = (("admin",), ("admin", "incident-commander"))
COLLEAGUE_ROLES = (*((role,) for role in ROLES), ("admin", "technical-lead"))


class History:
    """An event that does not apply to the team at the time does nothing."""

    def __init__(self, seed: int, simulators: Simulators, log: list[str]) -> None:
        self.seed, self.random, self.log = seed, Random(seed), log
        owner = Member(NAMES[0], self.random.choice(OWNER_ROLES))
        [playbook] = self.random.choices(list(PlaybookKind), (2, 1, 1))
        # Any ten consecutive seeds have every combination of these two.
        rule, approves_each_fix = RULES[seed % len(RULES)], bool(seed % 2)
        log.append(f"{owner} sets up with {rule}, {approves_each_fix=}, {playbook}")
        self.team = Team(rule, approves_each_fix, playbook, [owner])
        self.installation = Installation(simulators, self.team, log)

    def play(self) -> None:
        weights = {
            self.add_user: 6,
            self.remove_user: 6,
            self.freeze: 3,
            self.pass_time: 3,
            self.rename: 3,
            self.rotate_token: 2,
            self.change_rule: 2,
            self.leave_incident_open: 2,
            self.leave_run_stopped: 1,
            self.recover_from_outage: 0.5,
        }
        if self.random.random() < 0.6:
            self.add_user()
        for event in self.random.choices(list(weights), list(weights.values()), k=EVENT_COUNT):
            event()
        self.recover_from_outage()
        # The history may have changed the rule, which would leave some combinations with an episode untested.
        self.installation.set_rule_on_server(RULES[self.seed % len(RULES)])
        for episode in SCHEDULES[self.seed % len(SCHEDULES)]:
            episode(Episodes(self.installation, self.random))
            self.team.end_absences()

    def add_user(self) -> None:
        if len(self.team.members) >= MAX_TEAM_SIZE:
            return
        administrator = self._choose(Permission.ADMINISTER)
        member = self.installation.build_member(*self.random.choice(COLLEAGUE_ROLES))
        self.log.append(f"{member} joins")
        if self.team.can_invite(administrator):
            self.installation.invite(member, administrator)
        else:
            self.installation.add_on_server(member)

    def remove_user(self) -> None:
        administrator = self._choose(Permission.ADMINISTER)
        if colleagues := [member for member in self.team.members if member != administrator]:
            member = self.random.choice(colleagues)
            if (self.seed + len(self.team.former_members)) % 3 == 0:
                self.installation.demote(member, administrator)
                return
            self.log.append(f"{administrator.name} deactivates {member.name}")
            page = self.installation.open(administrator, "people:person", get_person(member).pk)
            page = page.submit("people:deactivate_person")
            could_roll_back = self.team.can_complete(self.team.rollback_action)
            self.team.remove(member)
            if confirmation := page.find_form("people:deactivate_person"):
                confirmation.submit()
            elif could_roll_back:
                assert self.team.can_complete(self.team.rollback_action), "The team was locked out without a warning."

    def change_rule(self) -> None:
        administrator, rule = self._choose(Permission.ADMINISTER), self.random.choice(RULES)
        if self.team.can_widen_rule(administrator):
            self.log.append(f"{administrator.name} selects {rule}")
            self.installation.set_rule(rule, administrator)

    def freeze(self) -> None:
        author, stops = self._choose(Permission.FREEZE), self.random.choice(("rollbacks", "deployments"))
        if not Freeze.objects.active().filter(stops=stops).exists():
            self.log.append(f"{author.name} freezes {stops}")
            organisation = self.installation.organisation
            start_freeze(organisation, by=get_person(author), stops=stops, scope="organisation", reason="A sale")

    def pass_time(self) -> None:
        hours = self.random.choice((5, 48, 200))
        self.log.append(f"{hours} hours pass")
        self.installation.pass_time(hours)

    def rename(self) -> None:
        administrator, project = self._choose(Permission.ADMINISTER), self.installation.projects[0]
        subject = self.random.choice(("service", "environment", "role"))
        self.log.append(f"{administrator.name} renames the {subject}")
        environment, name = project.environment, f"renamed-{len(self.log)}"
        if subject == "service":
            change_service(environment.service, by=get_person(administrator), slug=name, name=name)
        elif subject == "environment":
            change_environment(environment, by=get_person(administrator), name=name)
        else:
            page = self.installation.open(administrator, "people:role", self.team.members[-1].roles[-1])
            page.submit("people:update_role", name=name)
        environment.refresh_from_db()

    def rotate_token(self) -> None:
        self.log.append("The token is rotated")
        self.installation.rotate_token(self.installation.projects[0], self._choose(Permission.ADMINISTER))

    def leave_incident_open(self) -> None:
        declare(self.installation, self.installation.projects[:1], self.random.choice(("P2", "P3")), self.random)

    def leave_run_stopped(self) -> None:
        Outage(self.installation, self.installation.projects[:1], self.random).abandon_run()
        self.log.append("  The run stops, and is forgotten")

    def recover_from_outage(self) -> None:
        on_call = self._choose(Permission.PROPOSE)
        for member in self.team.members:
            if member != on_call and self.random.random() < 0.65:
                self.log.append(f"{member.name} is absent")
                member.is_present = False
        projects = self.installation.projects[: self.random.choice((1, 1, 1, 2))]
        Outage(self.installation, projects, self.random).recover()
        self.team.end_absences()

    def _choose(self, permission: Permission) -> Member:
        return self.random.choice(self.team.list_present(permission))
