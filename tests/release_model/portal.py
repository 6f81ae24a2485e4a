"""An installation that starts empty, used as a team would: through the API, while the worker's tasks run."""

from __future__ import annotations

from dataclasses import asdict
from datetime import timedelta
from typing import Any

from django.test import Client

from apps.approvals.requests.votes import list_statements
from apps.core.exceptions import InvalidInputError
from apps.core.periodic_tasks import list_periodic_tasks
from apps.deployments.models import Deployment, Environment
from apps.playbooks import lifecycle as playbooks
from apps.rollbacks.engine.due_query import DueQuery
from apps.rollbacks.models import Rollback
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from tests.accounts.factories import OrganisationFactory, PersonFactory, TokenFactory
from tests.release_model.clock import Clock
from tests.release_model.hosts.base import Host, Webhook
from tests.release_model.journal import Registration
from tests.release_model.statements import GateQuestion, Row, TimelineEntry
from tests.support.engine import advance_due
from tests.support.targets import get_default_target

VERIFICATION_WINDOW = timedelta(minutes=2)
TICK = timedelta(seconds=20)  # every task is due again after this long
MAX_RUN_TICKS = 60
PUBLIC_URL = "http://127.0.0.1:9"  # requests to it are intercepted
PRODUCTION = {"service": "shop", "environment": "production"}
OBSERVER_PACKAGES = ("apps.releases.verification.", "apps.detection.")
TASK_PACKAGES = ("apps.releases.", "apps.checks.", *OBSERVER_PACKAGES)
# The gate refuses everything in an environment to which no playbook applies.
STAGING_PLAYBOOK = """
version: 1
slug: manual-rollback
name: Manual rollback
approvals: {any_of: [technical-lead]}
steps:
  - {name: Redeploy, manual: Redeploy the previous release.}
"""


def drop_empty(fields: dict[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in fields.items() if value}


class Portal:
    """A service whose production is on `host`. Its staging has no deployments, so its gate shows only verdicts."""

    def __init__(self, host: Host, clock: Clock) -> None:
        self.clock = clock
        self.organisation = OrganisationFactory()
        self.engineer = PersonFactory(organisation=self.organisation, roles=["admin", "incident-commander"])
        self.approver = PersonFactory(organisation=self.organisation, roles=["technical-lead"])
        self.connection = host.connect(self.organisation)
        self.last_event_number = 0
        tasks = [task for task in list_periodic_tasks() if task.function.__module__.startswith(TASK_PACKAGES)]
        self.tasks = [task for task in tasks if task.due_conditions]
        self.due_query = DueQuery([task.due_conditions for task in self.tasks])
        self._issue_tokens()
        self._create_service()

    def poll(self) -> None:
        """Wait until the host has been polled."""
        self.clock.advance(TICK)
        self.run_due_tasks()

    def wait(self, duration: timedelta) -> None:
        """Wait while nothing changes at the host. To save time, polls and probes run only on every fourth tick."""
        for tick_number in range(1, duration // TICK + 1):
            self.clock.advance(TICK)
            self.run_due_tasks(OBSERVER_PACKAGES if tick_number % 4 else TASK_PACKAGES)

    def skip(self, duration: timedelta) -> None:
        """Skip a quiet period. The worker runs only at its end."""
        self.clock.advance(duration)
        self._issue_tokens()
        self.run_due_tasks()

    def run_due_tasks(self, packages: tuple[str, ...] = TASK_PACKAGES) -> None:
        for task, is_due in zip(self.tasks, self.due_query.execute(), strict=True):
            if is_due and task.function.__module__.startswith(packages):
                task.function()

    def receive_webhook(self, webhook: Webhook) -> None:
        path = f"/hooks/{self.connection.provider}/{self.connection.pk}"
        response = Client().post(path, webhook.body, content_type="application/json", headers=webhook.headers)
        assert response.status_code < 300, response.content
        self.run_due_tasks()

    def register(self, registration: Registration, *, is_repeat: bool = False) -> str:
        """Register a deployment and return its ID. A repeat may be refused as a conflict, which returns ""."""
        fields = drop_empty(asdict(registration))
        if migration := fields.pop("migration", ""):
            fields["migrations"] = [{"id": migration, "kind": "additive", "reversible": True}]
        response = self.client.post("/api/v1/deployments", PRODUCTION | fields, content_type="application/json")
        if is_repeat and response.status_code == 409:
            return ""
        assert response.status_code in (200, 201), response.content
        return response.json()["id"]

    def declare_incident(self) -> str:
        return self._post("/incidents", title="Checkout fails", severity="P2", **PRODUCTION)["id"]

    def resolve_incident(self, incident_id: str) -> None:
        self._post(f"/incidents/{incident_id}/resolution", anyway=True)

    def run_playbook(self, incident_id: str, playbook: str, target: str | None = None) -> Rollback:
        """Propose and approve a run, and return it once the engine has stopped working on it."""
        proposal = self._post(f"/incidents/{incident_id}/rollbacks", playbook=playbook, target=target)
        run = Rollback.objects.get(pk=proposal["id"])
        self._post(
            f"/rollbacks/{run.pk}/approvals",
            self.approver_client,
            decision="approve",
            plan_hash=run.plan_hash,
            accepts=list_statements(run.approval_request),
            confirm=run.approval_request.confirmation_text,
        )
        return self._finish(run)

    def cancel(self, run: Rollback) -> None:
        if run.finished_at is None:
            self._post(f"/rollbacks/{run.pk}/cancellation", reason="The host cannot switch")
            assert self._finish(run).finished_at, f"The run is still {run.state} after its cancellation."

    def list_rows(self) -> list[Row]:
        page = self._get("/deployments", limit=200, **PRODUCTION)
        assert page["next"] is None
        marked_ids = {str(pk) for pk in Deployment.objects.exclude(rolled_back_by="").values_list("pk", flat=True)}
        return [
            Row(
                id=item["id"],
                reference=item["reference"],
                version=item["version"],
                commit=item["commit"],
                image_digest=item["image_digest"],
                migrations=tuple(migration["id"] for migration in item["migrations"]),
                is_live=item["live"],
                is_unconfirmed=item["confirmed"] is False,
                is_rolled_back=item["id"] in marked_ids,
                good=item["good"],
                target_status=item["target_status"]["state"],
                verification=item["verification"]["state"],
                verification_reason=item["verification"]["reason"],
            )
            for item in page["items"]
        ]

    def resolve_id(self, deployment_id: str) -> str:
        """Return the ID of the deployment that an ID resolves to."""
        return self._get(f"/deployments/{deployment_id}")["id"]

    def passes_gate(self, question: GateQuestion) -> bool:
        return self._get("/gate", service="shop", environment="staging", **drop_empty(asdict(question)))["pass"]

    def find_default_target(self, *, is_automatic: bool) -> str | None:
        """Return the ID of the deployment that a proposal would target if an incident began now."""
        environment = Environment.objects.get(name="production")
        try:
            return str(get_default_target(environment, before=self.clock.now(), allow_unverified=not is_automatic).pk)
        except InvalidInputError as error:
            if error.code != "no_known_good_target":
                raise
            return None

    def read_timeline(self) -> list[TimelineEntry]:
        """Return the entries since the last call."""
        events = list(Event.objects.filter(organisation=self.organisation).after(self.last_event_number))
        if events:
            self.last_event_number = events[-1].seq
        return [TimelineEntry(event.kind, event.subject_id, event.details) for event in events]

    def _finish(self, run: Rollback) -> Rollback:
        for _ in range(MAX_RUN_TICKS):
            advance_due()
            run.refresh_from_db()
            if run.state not in ("queued", "running", "cancelling"):
                break
            self.poll()
        return run

    def _create_service(self) -> None:
        self._post("/services", slug="shop", name="Shop")
        self._post(
            "/services/shop/environments",
            name="production",
            public_url=PUBLIC_URL,
            connections={"hosting": str(self.connection.pk)},
            verification_minutes=VERIFICATION_WINDOW // timedelta(minutes=1),
        )
        self._post("/services/shop/environments", name="staging", kind="staging")
        draft = playbooks.create_draft(self.organisation, by=SYSTEM, content=STAGING_PLAYBOOK)
        playbooks.publish(draft, by=SYSTEM, comment="For staging")

    def _issue_tokens(self) -> None:
        self.client = Client(headers=TokenFactory(person=self.engineer).header)
        approver_token = TokenFactory(person=self.approver, scopes=("read", "approve"))
        self.approver_client = Client(headers=approver_token.header)

    def _get(self, path: str, **query: Any) -> Any:
        response = self.client.get(f"/api/v1{path}", query)
        assert response.status_code == 200, f"GET {path}: {response.text}"
        return response.json()

    def _post(self, path: str, client: Client | None = None, **body: Any) -> Any:
        response = (client or self.client).post(f"/api/v1{path}", body, content_type="application/json")
        assert response.status_code == 201, f"POST {path}: {response.text}"
        return response.json()
