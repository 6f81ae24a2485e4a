"""Smaller incidents that the team meets after its outage. Each goal must be reached exactly if the model allows it."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from random import Random

from apps.deployments.freezes import start_freeze
from apps.incidents import lifecycle as incidents
from apps.people.roles.changes import create_role, set_grant
from apps.rollbacks.models import Rollback
from apps.timeline.audit_log import SYSTEM
from tests.deployments.factories import EnvironmentFactory
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.support.outcomes import make_worse
from tests.security.liveness.installation import Installation, Project, get_person
from tests.security.liveness.model import STAGING_ROLE, WAITING_PERIOD_HOURS, Action, Member, Permission
from tests.security.liveness.outage import declare
from tests.security.liveness.responders import NotOfferedError, Responders

FLAG_STEP = "{name: Turn it off, use: flags.flags_off, with: {flags: [new-share-links]}}"


class Episodes:
    def __init__(self, installation: Installation, random: Random) -> None:
        self.installation, self.team, self.random = installation, installation.team, random
        self.responders = Responders(installation, random)

    def roll_back_separate_staging(self) -> None:
        staging = self.installation.create_project("sandbox", "staging")
        self.installation.deploy(staging)
        self._roll_back_as_limited_user(
            staging, Action("roll back staging", changes_production=False, reaches_staging=True)
        )

    def roll_back_shared_staging(self) -> None:
        staging = self._create_shared_staging(self.installation.create_project("shared"))
        self.installation.deploy(staging)
        self._roll_back_as_limited_user(
            staging, Action("roll back production's host from staging", reaches_staging=True)
        )

    def roll_back_beside_limited_user(self) -> None:
        """An administrator is left alone. They roll back while a staging user is in the team, and after they leave."""
        installation = self.installation
        owner = self.team.list_present(Permission.ADMINISTER)[0]
        for member in [member for member in self.team.members if member != owner]:
            installation.deactivate(member, owner)
        installation.pass_time(WAITING_PERIOD_HOURS + 1)
        shared = installation.create_project("cart")
        contractor = self._add_limited_user(self._create_shared_staging(shared))
        rounds = [[installation.create_project(name)] for name in ("mail", "blog")]
        self.random.choice(rounds).append(shared)
        for projects in rounds:
            if projects is rounds[-1]:
                installation.deactivate(contractor, owner)
            self._leave_alone(owner)
            for project in projects:
                installation.deploy(project)
                declare(installation, [project], "P1", self.random)
                action = Action(f"roll back {project.name}", reaches_staging=project is shared)
                self._attempt(action, partial(self.responders.start_rollback, project))

    def undo_rollback(self) -> None:
        project = self.installation.create_project("search")
        faulty = self.installation.deploy(project)
        declare(self.installation, [project], "P1", self.random)
        if run := self._attempt(Action("roll back"), partial(self.responders.start_rollback, project)):
            undo = partial(self.responders.start_reversal, project, make_worse(run), "rollbacks:create_undo")
            self._leave_alone(self._choose_responder())
            if self._attempt(Action("undo the rollback"), undo):
                assert self.installation.get_live_reference(project) == faulty.reference

    def restore_flag(self) -> None:
        installation = self.installation
        flags = ConnectionFactory(
            organisation=installation.organisation, simulators=installation.simulators, provider="launchdarkly"
        )
        project = installation.create_project("links", flags=flags)
        installation.deploy(project)
        installation.publish("links-off", "applies_to: {services: [links]}", FLAG_STEP)
        incident = declare(installation, [project], "P1", self.random)
        if run := self._attempt(Action("turn off the flag"), partial(self.responders.start_flag_change, project)):
            responder = self._choose_responder()
            if self.random.random() < 0.5:
                incidents.resolve(incident, by=get_person(responder), anyway=True)
            self._leave_alone(responder)
            restore = partial(self.responders.start_reversal, project, run, "rollbacks:create_flag_restoration")
            self._attempt(Action("turn the flag back on", deploys_fix=True), restore)

    def lift_freeze_of_demoted_author(self) -> None:
        installation = self.installation
        administrator = self.team.list_present(Permission.ADMINISTER)[0]
        author = installation.build_member("technical-lead")
        installation.add_on_server(author)
        freeze = start_freeze(
            installation.organisation, by=get_person(author), stops="rollbacks", scope="organisation", reason="A sale"
        )
        installation.demote(author, administrator)
        declare(installation, installation.projects[:1], "P1", self.random)
        self._leave_alone(self._choose_responder())
        action = Action("lift the freeze", freeze_author=author, is_run=False)
        self._attempt(action, partial(self.responders.lift_freeze, freeze))

    def _create_shared_staging(self, production: Project) -> Project:
        environment = EnvironmentFactory(
            service=production.environment.service,
            name="staging",
            kind="staging",
            connections={"hosting": production.hosting},
        )
        staging, good = replace(production, environment=environment), production.good_release
        staging.good_release = self.installation.register(staging, good.version, good.reference, good=True)
        return staging

    def _add_limited_user(self, staging: Project) -> Member:
        role = create_role(self.installation.organisation, name=STAGING_ROLE, permission_codes=[], by=SYSTEM)
        set_grant(role, staging.environment, permission_codes=["see", "see_internal", "declare", "propose"], by=SYSTEM)
        member = self.installation.build_member(STAGING_ROLE)
        self.installation.add_on_server(member)
        return member

    def _roll_back_as_limited_user(self, staging: Project, action: Action) -> None:
        self._leave_alone(self._add_limited_user(staging))
        declare(self.installation, [staging], "P3", self.random)
        self._attempt(action, partial(self.responders.start_rollback, staging))

    def _choose_responder(self) -> Member:
        return self.random.choice(self.team.list_present(Permission.PROPOSE))

    def _leave_alone(self, responder: Member) -> None:
        self.installation.log.append(f"Only {responder} is present")
        for member in self.team.members:
            member.is_present = member == responder

    def _attempt(self, action: Action, start: Callable[[Action, Member], Rollback | None]) -> Rollback | None:
        """Have each user try in turn, and return the finished run if there is one."""
        self.installation.log.append(f"  Goal: {action.description}")
        refusals = []
        for requester in self.team.list_requesters(action):
            try:
                run = start(action, requester)
            except NotOfferedError as error:
                refusals.append(str(error))
            else:
                if run:
                    self.responders.finish(run, action)
                return run
        assert not self.team.can_complete(action), "\n".join([f"Dead end: no one can {action.description}.", *refusals])
        return None


# Their number is coprime with that of the rules, so consecutive seeds combine each with each. A freeze comes last,
# because it may stay.
SCHEDULES = (
    (Episodes.restore_flag, Episodes.undo_rollback),
    (Episodes.roll_back_separate_staging, Episodes.lift_freeze_of_demoted_author),
    (Episodes.roll_back_shared_staging,),
    (Episodes.restore_flag, Episodes.roll_back_beside_limited_user),
    (Episodes.undo_rollback, Episodes.roll_back_separate_staging),
    (Episodes.roll_back_shared_staging, Episodes.undo_rollback),
    (Episodes.lift_freeze_of_demoted_author,),
)
