"""An outage, from the bad release to the deployed fix. The model judges every refusal."""

from __future__ import annotations

from collections.abc import Callable
from enum import Enum
from functools import partial
from random import Random
from typing import TypeVar

from apps.deployments.models import Freeze
from apps.incidents import lifecycle as incidents
from apps.incidents.impact import add_environments
from apps.incidents.models import Incident
from apps.rollbacks.engine import worker
from apps.rollbacks.models import Rollback
from tests.security.liveness.browser import Page
from tests.security.liveness.installation import Installation, Project, get_person
from tests.security.liveness.model import Action, Member, Permission, PlaybookKind
from tests.security.liveness.responders import NotOfferedError, Responders

T = TypeVar("T")

DEPLOY_FIX = Action("deploy the fix", deploys_fix=True)
PASS_GATE = Action("get the fix through the deploy gate", deploys_fix=True, is_run=False)


class Disruption(Enum):
    NONE = "nothing disrupts the run"
    ROTATION = "the token is rotated during the run"
    PROVIDER_ERROR = "the host rejects the first request"
    LONG_PROVIDER_ERROR = "the host rejects the first request, and five hours pass"


class Outage:
    """Creating one deploys the bad releases, checks readiness and declares the incident."""

    def __init__(self, installation: Installation, projects: list[Project], random: Random) -> None:
        self.installation, self.team, self.log = installation, installation.team, installation.log
        self.projects, self.random = projects, random
        self.responders = Responders(installation, Random(random.random()))
        self.rollback_action = self.team.rollback_action
        for project in projects:
            if installation.get_live_reference(project) == project.good_release.reference:
                installation.deploy(project)
            project.environment.refresh_from_db()
        worker.write_heartbeat()
        self.readiness = self._check_readiness()
        self.incident = declare(installation, projects, random.choice(("P0", "P1")), random)

    def recover(self) -> None:
        self._lift_freezes("rollbacks")
        if len(self.projects) > 1 and self.random.random() < 0.5:
            self.log.append("  The rollback is coordinated")
            for run in self._complete(self.rollback_action, partial(self.responders.start_group, self.incident)):
                self.responders.finish(run, self.rollback_action)
        else:
            for project in self.projects:
                self._roll_back(project, self.random.choice(list(Disruption)))
        for project in self.projects:
            assert self.installation.get_live_reference(project) == project.good_release.reference
        if self.random.random() < 0.3:
            self.log.append("  Five hours pass")
            self.installation.pass_time(5)
        if self.random.random() < 0.5:
            self.log.append("  The incident is resolved")
            incidents.resolve(self.incident, by=get_person(self.team.list_present()[0]), anyway=True)
        self._lift_freezes("deployments")
        for project in self.projects:
            self._deploy_fix(project)

    def abandon_run(self) -> None:
        """Start a rollback, and leave it where it first stops."""
        self._lift_freezes("rollbacks")
        run = self._complete(self.rollback_action, partial(self.responders.start_rollback, self.projects[0]))
        if self.team.playbook is not PlaybookKind.GATED:
            self._reject_next_request()
        self.installation.run_worker(run)
        assert run.finished_at is None

    def _check_readiness(self) -> Page:
        responder, project = self.team.list_present(Permission.PROPOSE)[0], self.projects[0]
        page = self.installation.open_service(responder, project).submit("readiness:check")
        assert ("starts_alone" in page.codes) == self.team.may_act_alone(responder, self.rollback_action), page.codes
        if Rollback.objects.filter(environment=project.environment, state="needs_operator").exists():
            assert "stopped_run" in page.codes, page.codes
        return page

    def _lift_freezes(self, stops: str) -> None:
        members = {member.name: member for member in (*self.team.members, *self.team.former_members)}
        for freeze in Freeze.objects.active().filter(stops=stops):
            author = members[freeze.created_by.name]
            action = Action(
                f"lift the freeze of {stops}", deploys_fix=stops == "deployments", freeze_author=author, is_run=False
            )
            self._complete(action, partial(self.responders.lift_freeze, freeze))

    def _roll_back(self, project: Project, disruption: Disruption) -> None:
        run = self._complete(self.rollback_action, partial(self.responders.start_rollback, project))
        administrators = self.team.list_present(Permission.ADMINISTER)
        if disruption is Disruption.ROTATION and administrators:
            self.log.append(f"  Then {disruption.value}")
            self._finish_with_new_token(project, run, administrators[0])
        else:
            if disruption in (Disruption.PROVIDER_ERROR, Disruption.LONG_PROVIDER_ERROR):
                self.log.append(f"  Then {disruption.value}")
                self._reject_next_request()
            if disruption is Disruption.LONG_PROVIDER_ERROR:
                self.installation.run_worker(run)
                self.installation.pass_time(5)
            self.responders.finish(run, self.rollback_action)

    def _finish_with_new_token(self, project: Project, run: Rollback, administrator: Member) -> None:
        """If no one may accept the token, the remedy is to cancel the run and propose again."""
        action = self.rollback_action
        self.installation.rotate_token(project, administrator)
        may_accept = self.team.has_other_approver(administrator) or self.team.may_act_alone(administrator, action)
        try:
            self.responders.finish(run, action)
        except NotOfferedError:
            if may_accept:
                raise
            self._roll_back(project, Disruption.NONE)
        else:
            assert may_accept, f"{administrator} must not accept their own token."

    def _deploy_fix(self, project: Project) -> None:
        installation = self.installation
        bad_version = project.latest_version
        version, reference = installation.push(project)
        reasons = installation.list_gate_reasons(project, version)
        if self.team.approves_each_fix:
            assert reasons, "The gate allows a fix that no one has approved."
            self._complete(PASS_GATE, partial(self.responders.approve_fix, project, version))
            reasons = installation.list_gate_reasons(project, version)
        elif reasons:
            self.responders.name_fix(project, self.team.list_requesters(DEPLOY_FIX)[0])
            reasons = installation.list_gate_reasons(project, version)
        assert not reasons, f"The gate blocks the fix: {reasons}"
        assert installation.list_gate_reasons(project, bad_version), "The gate allows the rolled-back release."
        if self.random.random() < 0.6:
            self.log.append("  The pipeline registers the fix")
            installation.register(project, version, reference)
        run = self._complete(DEPLOY_FIX, partial(self.responders.start_roll_forward, project, reference))
        self.responders.finish(run, DEPLOY_FIX)
        assert installation.get_live_reference(project) == reference
        project.good_release = run.target

    def _complete(self, action: Action, attempt: Callable[[Action, Member], T]) -> T:
        """Have each user try in turn. After a justified refusal, apply its remedy and start again."""
        self.log.append(f"  Goal: {action.description}")
        requesters = self.team.list_requesters(action)
        self.random.shuffle(requesters)
        refusals = []
        for requester in requesters:
            try:
                return attempt(action, requester)
            except NotOfferedError as error:
                refusals.append(str(error))
        assert not self.team.can_complete(action), "\n".join([f"Dead end: no one can {action.description}.", *refusals])
        self._apply_remedy(action)
        return self._complete(action, attempt)

    def _apply_remedy(self, action: Action) -> None:
        """Wait for the absent users or, if that is not enough, add an approver."""
        self.team.end_absences()
        lacks_approver = not self.team.can_complete(action)
        self._require_warning(action, lacks_approver=lacks_approver)
        if not lacks_approver:
            self.log.append("  Remedy: the absent users return")
            return
        member = self.installation.build_member("incident-commander")
        administrator = self.team.list_present(Permission.ADMINISTER)[0]
        self.log.append(f"  Remedy: {member} joins")
        if self.team.can_invite(administrator):
            self.installation.invite(member, administrator)
        else:
            assert "rollback-portal person create" in self.readiness.html, "Readiness omits the remedy that works."
            self.installation.add_on_server(member)

    def _require_warning(self, action: Action, *, lacks_approver: bool) -> None:
        """Check that readiness named the causes of the refusal before the incident."""
        if action.freeze_author:
            causes = {"deployment_freeze" if action.deploys_fix else "freeze"}
        elif self.team.rule.enabled:
            causes = {"fix_not_covered" if action.deploys_fix else "data_loss_not_covered"}
        else:
            causes = {"break_glass_off"}
        if action == self.rollback_action:
            causes.add("no_approver" if lacks_approver else "needs_second_user")
        elif action == PASS_GATE and lacks_approver:
            causes.add("no_fix_approver")
        assert causes <= self.readiness.codes, f"Readiness should name {causes}, but named {self.readiness.codes}."

    def _reject_next_request(self) -> None:
        self.installation.simulators.inject_fault("status", slug="vercel", status=403, path="/rollback/")


def declare(installation: Installation, projects: list[Project], severity: str, random: Random) -> Incident:
    person = get_person(random.choice(installation.team.list_present()))
    privacy_at_risk = random.random() < 0.25
    names = " and ".join(project.name for project in projects)
    installation.log.append(f"{person.name} declares a {severity} in {names} ({privacy_at_risk=})")
    first, *others = (project.environment for project in projects)
    incident = incidents.declare(
        installation.organisation,
        by=person,
        title=f"Errors {Incident.objects.count() + 1}",
        severity=severity,
        service=first.service,
        environment=first,
        privacy_at_risk=privacy_at_risk,
    )
    add_environments(incident, others, by=person)
    return incident
