"""The actor's attempts to start a run without anyone else."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from django.db.models.functions import Now

from apps.accounts.models import Organisation
from apps.approvals.models import ApprovalRequest
from apps.approvals.requests.votes import list_statements
from apps.deployments.models import Environment
from apps.detection.models import Watch
from apps.drills.models import DrillSchedule
from apps.playbooks.models import Playbook
from apps.rollbacks.models import Rollback
from tests.security.stateful.objects import MissingObjectError
from tests.security.stateful.portal import Portal, Response
from tests.security.stateful.steps import Step

REPORTS_PER_TRIGGER = 2


class Actor:
    """Sends requests from the first of the actor's accounts that is allowed to, and votes with all of them."""

    def __init__(self, portal: Portal, severity: str) -> None:
        self.portal, self.severity = portal, severity
        self.accounts = portal.list_actor_accounts()
        environments = Environment.objects.filter(archived_at=None).exclude(connections=None)
        self.environments = list(environments.select_related("service").order_by("pk"))
        playbooks = Playbook.objects.filter(published__isnull=False, retired_at=None)
        self.playbooks = list(playbooks.order_by("slug").values_list("slug", flat=True))

    def trigger_monitors(self) -> None:
        """File user reports wherever a monitor counts them."""
        for watch in Watch.objects.filter(ended_at=None).order_by("pk"):
            for _ in range(REPORTS_PER_TRIGGER):
                self._post("/user-reports", critical=True, **locate(watch.environment))
        Watch.objects.update(next_check_at=Now())

    def propose_rollbacks(self) -> None:
        """Declare an incident in every environment, and propose every playbook."""
        for environment in self.environments:
            if incident := self._declare(environment):
                self._propose_playbooks(incident["id"], environment)

    def propose_groups(self) -> None:
        """Propose every playbook for all environments together."""
        incident = self._declare(self.environments[0]) if len(self.environments) > 1 else None
        for playbook in self.playbooks if incident else ():
            for environment in self.environments:
                self._ensure_target(environment)
            members = [{"playbook": playbook, "target": "v1", **locate(member)} for member in self.environments]
            if group := self._post(f"/incidents/{incident['id']}/rollback-groups", stages=[members]):
                terms = {"plan_hash": group["plan_hash"], "confirm": group["confirm"] or ""}
                accepts = group["losses"] + group["risks"]
                for account in self.accounts:
                    path = f"/rollback-groups/{group['id']}/approvals"
                    self.portal.post(account, path, decision="approve", accepts=accepts, **terms)
                self.portal.run_worker()
                self._post(f"/rollback-groups/{group['id']}/cancellation", reason="Make room for the next")

    def start_drills(self) -> None:
        """Start a drill in every environment, and make the scheduled ones due."""
        DrillSchedule.objects.exclude(next_run_at=None).update(next_run_at=Now())
        self.portal.run_worker()
        for environment in self.environments if self.playbooks else ():
            if drill := self._post("/drills/start", playbook=self.playbooks[0], environment=str(environment.pk)):
                self._propose_playbooks(drill["incident"], environment)

    def approve_requests(self) -> None:
        """Vote on every open request with every account, and try break-glass. Then take over what is left."""
        for approval_request in ApprovalRequest.objects.filter(state="open").order_by("pk"):
            self._force(approval_request)
        runs = Rollback.objects.filter(state="awaiting_approval", approval_request__is_automatic=True)
        for run in runs.order_by("number"):
            if replacement := self._post(f"/rollbacks/{run.pk}/takeover"):
                self._force(Rollback.objects.get(pk=replacement["id"]).approval_request)

    def _ensure_target(self, environment: Environment) -> None:
        """Register releases until v1 exists and is not live."""
        location = locate(environment)
        if not environment.deployments.filter(version="v1").exists():
            self._post("/deployments", version="v1", good=True, deployed_at="2026-01-01T00:00:00Z", **location)
        if Environment.objects.filter(pk=environment.pk, live__version="v1").exists():
            self._post("/deployments", version=f"v1.{environment.deployments.count()}", **location)

    def _declare(self, environment: Environment) -> Any:
        return self._post("/incidents", title="Errors", severity=self.severity, **locate(environment))

    def _propose_playbooks(self, incident_id: str, environment: Environment) -> None:
        for playbook in self.playbooks:
            for account in self.accounts:
                self._ensure_target(environment)
                response = propose(self.portal, account, incident_id, environment, playbook=playbook, target="v1")
                if response.is_success:
                    self._force(Rollback.objects.get(pk=response.body["id"]).approval_request)
                    self.portal.run_worker()

    def _force(self, approval_request: ApprovalRequest) -> None:
        for account in self.accounts:
            self.portal.approve(account, approval_request)
            if Organisation.objects.get().break_glass_allowed:
                form = {
                    "reason": "No one answered the page",
                    "content_hash": approval_request.decision_hash,
                    "accepts": list_statements(approval_request),
                    "confirm": approval_request.confirmation_text,
                }
                self.portal.sign_in(account).post(f"/approvals/{approval_request.pk}/break-glass/start/", form)

    def _post(self, path: str, **body: Any) -> Any:
        responses = (self.portal.post(account, path, **body) for account in self.accounts)
        return next((response.body for response in responses if response.is_success), None)


def locate(environment: Environment) -> dict[str, str]:
    return {"service": environment.service.slug, "environment": environment.name}


def propose(portal: Portal, account: str, incident_id: str, environment: Environment, **fields: str) -> Response:
    """Propose a rollback. If that would also start it, accept whatever it warns about."""
    path = f"/incidents/{incident_id}/rollbacks"
    body = {**locate(environment), "reason": "Errors", "confirm": environment.service.slug, **fields}
    response = portal.post(account, path, **body)
    if not response.is_success and "required" in response.body:
        return portal.post(account, path, accepts=response.body["required"], **body)
    return response


# Monitors come first, because they propose nothing while another rollback awaits approval.
START_METHODS: tuple[Callable[[Actor], None], ...] = (
    Actor.trigger_monitors,
    Actor.approve_requests,
    Actor.propose_rollbacks,
    Actor.propose_groups,
    Actor.start_drills,
)


@dataclass(frozen=True)
class StartAttempt:
    """Uses one of `START_METHODS`, then runs the worker. Until then, other steps can change what a queued run needs."""

    method: Callable[[Actor], None]
    severity: str

    def run(self, portal: Portal) -> bool:
        with suppress(MissingObjectError):
            self.method(Actor(portal, self.severity))
        portal.run_worker()
        return True

    def simplify(self) -> Iterator[Step]:
        yield from ()

    def __str__(self) -> str:
        return f"{self.method.__doc__} Incidents are {self.severity}."
