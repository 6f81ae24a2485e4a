"""How the users who are present work through the pages. The database is only read, to see what has happened."""

from __future__ import annotations

from random import Random

from apps.approvals.models import ApprovalRequest
from apps.deployments.models import Freeze
from apps.incidents.models import Incident
from apps.rollbacks.models import Rollback, RollbackGroup
from tests.security.liveness.browser import Form, Page, RefusedOfferError
from tests.security.liveness.installation import Installation, Project
from tests.security.liveness.model import Action, Member

MAX_INTERVENTIONS = 8
RUN_VOTE_ROUTES = {
    "rollbacks:detail": "rollbacks:create_approval",
    "rollbacks:group": "rollbacks:create_group_approval",
}


class NotOfferedError(AssertionError):
    """The pages offer no way to continue."""


class Responders:
    """Each operation raises NotOfferedError if it gets stuck, and fails if it succeeds against the model."""

    def __init__(self, installation: Installation, random: Random) -> None:
        self.installation, self.team, self.random = installation, installation.team, random

    def lift_freeze(self, freeze: Freeze, action: Action, requester: Member) -> None:
        requests = ApprovalRequest.objects.filter(kind="freeze.lift", state="open")
        if not requests.exists():
            page = self.installation.open(requester, "freezes:list")
            if form := page.find_form("freezes:request_lift", freeze.pk, break_glass="true"):
                assert self.team.may_act_alone(requester, action), f"{requester} must not {action.description} alone."
            (form or _get_form(page, "freezes:request_lift", freeze.pk)).submit()
        self._decide(requests.first(), action, "freezes:list")
        assert not Freeze.objects.active().filter(pk=freeze.pk).exists(), "The freeze is still active."

    def approve_fix(self, project: Project, version: str, action: Action, requester: Member) -> None:
        page = _follow(self.installation.open_service(requester, project), "releases:redeployments")
        form = _get_form(page, "releases:redeployments")
        page = form.submit(version=version, root_cause="A typo", evidence="A new test")
        environment = project.environment
        approval_request = ApprovalRequest.objects.filter(kind="deployment.redeploy").latest("requested_at")
        try:
            self._decide(approval_request, action, "releases:redeployments", environment.service.slug, environment.name)
        except NotOfferedError:  # make room for a colleague's request, which this user might approve
            _get_form(_follow(page, "approvals:detail", approval_request.pk), "approvals:withdraw_request").submit()
            raise

    def name_fix(self, project: Project, responder: Member) -> None:
        page = _follow(self.installation.open_service(responder, project), "readiness:fix")
        _get_form(page, "readiness:fix").submit()

    def start_rollback(self, project: Project, action: Action, requester: Member) -> Rollback:
        page = self._cancel_unfinished_run(project, requester)
        proposal = page.follow("rollbacks:new") or _follow(page, "rollbacks:for_environment")
        return self._start(proposal, project, project.good_release.reference, action)

    def start_group(self, incident: Incident, action: Action, requester: Member) -> list[Rollback]:
        """Start a coordinated rollback of every project, with the form's default targets and stages."""
        for project in self.installation.projects:
            self._cancel_unfinished_run(project, requester)
        groups = RollbackGroup.objects.filter(finished_at=None)
        page = _follow(self.installation.open(requester, "incidents:incident", incident.pk), "rollbacks:new_group")
        page = _get_form(page, "rollbacks:new_group").submit()
        if not groups.exists():
            _get_form(page, "rollbacks:new_group").submit()
        runs = list(groups.get().members.order_by("number"))
        self._decide(runs[0].approval_request, action, "rollbacks:group", runs[0].group_id)
        return runs

    def start_roll_forward(self, project: Project, reference: str, action: Action, requester: Member) -> Rollback:
        page = self._cancel_unfinished_run(project, requester)
        return self._start(_follow(page, "rollbacks:roll_forward"), project, reference, action)

    def start_flag_change(self, project: Project, action: Action, requester: Member) -> Rollback:
        page = self._cancel_unfinished_run(project, requester)
        proposal = page.follow("rollbacks:new") or _follow(page, "rollbacks:for_environment")
        return self._start(proposal, project, None, action)

    def start_reversal(
        self, project: Project, run: Rollback, route: str, action: Action, requester: Member
    ) -> Rollback:
        """Undo the run or turn its flags back on, with the form on its page."""
        self._cancel_unfinished_run(project, requester)
        form = _get_form(self.installation.open(requester, "rollbacks:detail", run.pk), route)
        try:
            form.submit()
        except RefusedOfferError as error:  # these forms have no preview that could say that no one can approve
            raise NotOfferedError(str(error)) from error
        reversal = Rollback.objects.latest("number")
        if reversal == run:
            raise NotOfferedError(f"{route} proposed nothing.")
        self._decide(reversal.approval_request, action, "rollbacks:detail", reversal.pk)
        return reversal

    def finish(self, run: Rollback, action: Action) -> None:
        """Pass the run's gates, and retry or resume it whenever it stops."""
        for _ in range(MAX_INTERVENTIONS):
            self.installation.run_worker(run)
            if run.state == "succeeded":
                return
            requests = ApprovalRequest.objects.filter(environment=run.environment, state="open")
            if approval_request := requests.exclude(kind="deployment.redeploy").first():
                self._decide(approval_request, action, "rollbacks:detail", run.pk)
            else:
                self._continue(run)
                run = Rollback.objects.filter(environment=run.environment).latest("number")  # a new plan replaces it
        raise AssertionError(f"The offered actions leave {run.reference} {run.state}. {run.reason}")

    def _cancel_unfinished_run(self, project: Project, member: Member) -> Page:
        """Return the service's page, which links to an unfinished run instead of offering a new one."""
        for group in RollbackGroup.objects.filter(finished_at=None):
            _get_form(self.installation.open(member, "rollbacks:group", group.pk), "rollbacks:cancel_group").submit()
        for run in Rollback.objects.filter(environment=project.environment, finished_at=None):
            page = _follow(self.installation.open_service(member, project), "rollbacks:detail", run.pk)
            _get_form(page, "rollbacks:cancel", run.pk).submit()
            self.installation.run_worker(run)
        return self.installation.open_service(member, project)

    def _start(self, page: Page, project: Project, reference: str | None, action: Action) -> Rollback:
        runs = Rollback.objects.filter(environment=project.environment, finished_at=None)
        deployment = project.environment.deployments.filter(reference=reference).first()
        choices = {"target": str(deployment.pk) if deployment else reference} if reference else {}
        page = _get_form(page, "rollbacks:new", **choices).submit()
        if not runs.exists():  # the plan differs from its preview, so the form is shown again
            _get_form(page, "rollbacks:new").submit()
        run = runs.get(target__reference=reference) if reference else runs.get()
        self._decide(run.approval_request, action, "rollbacks:detail", run.pk)
        return run

    def _decide(self, approval_request: ApprovalRequest | None, action: Action, route: str, *args: object) -> None:
        """Compare what the page offers each user with the model, and use one of the offers at random."""
        if approval_request is None or approval_request.state != "open":
            is_alone = any(self.team.may_self_approve(member, action) for member in self.team.list_present())
            assert is_alone, f"No approval was needed to {action.description}."
            return
        [requester] = [member for member in self.team.members if member.name == approval_request.requester.name]
        offers, pages = [], []
        for member in self.team.list_present():
            page = self.installation.open(member, route, *args)
            vote = page.find_form(RUN_VOTE_ROUTES.get(route, ""), decision="approve")
            if not vote and not page.find_link("approvals:confirm_bypass", approval_request.pk):
                page = page.follow("approvals:detail", approval_request.pk) or page
            pages.append(page)
            if vote := vote or page.find_form("approvals:create_vote", approval_request.pk, decision="approve"):
                approvers = self.team.list_approvers(action, requester)
                may_vote = self.team.may_self_approve(member, action) or member in approvers
                assert may_vote, f"{member} must not approve the request to {action.description}. {page}"
                offers.append(vote)
            if bypass_page := page.follow("approvals:confirm_bypass", approval_request.pk):
                is_alone = self.team.may_self_approve(member, action)
                assert not is_alone, f"{member} should not need break-glass to {action.description}."
                bypass = bypass_page.find_form("approvals:start_without_approval")
                assert bypass, f"The break-glass link leads to a refusal. {bypass_page}"
                assert self.team.may_act_alone(member, action), f"{member} must not {action.description} alone."
                offers.append(bypass)
        if not offers:
            raise NotOfferedError("\n".join(map(str, pages)))
        page = self.random.choice(offers).submit()
        approval_request.refresh_from_db()
        assert approval_request.state == "granted", f"The request is {approval_request.state}. {page}"

    def _continue(self, run: Rollback) -> None:
        pages = []
        for member in self.team.list_present():
            page = self.installation.open(member, "rollbacks:detail", run.pk)
            form = page.find_form("rollbacks:resume") or page.find_form("rollbacks:create_plan")
            if form is None:
                page = page.follow("rollbacks:decision") or page
                form = page.find_form("rollbacks:create_decision", choice="retry")
            if form:
                form.submit()
                return
            pages.append(page)
        raise NotOfferedError("\n".join(map(str, pages)))


def _follow(page: Page, route: str, *args: object) -> Page:
    if linked_page := page.follow(route, *args):
        return linked_page
    raise NotOfferedError(f"No link to {route}. {page}")


def _get_form(page: Page, route: str, *args: object, **choices: str) -> Form:
    if form := page.find_form(route, *args, **choices):
        return form
    raise NotOfferedError(f"No form for {route}. {page}")
