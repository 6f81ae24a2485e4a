"""Requests and page readers for the tests of restores and service starts."""

from dataclasses import asdict, dataclass, field, replace

from apps.rollbacks.planning.plan_types import load_plan
from rollback_portal.runner.protocol import JobResult, JobStatus
from rollback_portal.runner.recovery_protocol import RestartableService
from tests.databases.compose_host import ComposeHost
from tests.support.clients import sign_in

BUSY = "Another job is still changing [compose.shop] on the runner."
NEW_DATA = {"orders": ["before", "after"]}
NAMED_RESTORE = """
version: 1
slug: named
name: Named restore
approvals: {all_of: [technical-lead]}
inputs: {point: {kind: text, title: Point, default: p1}}
steps:
  - {name: Go back, use: hosting.restore_release, with: {deployment: "{target.reference}", point: "{inputs.point}"}}
"""


def get_page(person, url, **query):
    response = sign_in(person, force=True).get(url, query)
    assert response.status_code == 200
    return response.text


def list_actions(run):
    return [step["action"] for step in load_plan(run)["steps"]]


def get_error_code(response):
    assert response.status_code >= 400
    return response.json()["code"]


@dataclass
class StartingHost(ComposeHost):
    allows_restart: bool = True
    is_switching: bool = False
    is_unhealthy: bool = False
    stopped: set[str] = field(default_factory=set)

    def run(self, job, attempt=None):
        if "service" in job.arguments:
            if self.is_switching:
                return JobResult(JobStatus.REJECTED, BUSY)
            assert attempt.permit()
            self.changes.append((job.operation, job.arguments["service"]))
            self.stopped.discard(job.arguments["service"])
            return JobResult(JobStatus.FINISHED, "Done.", exit_code=int(self.is_unhealthy), data={"changed": True})
        result = super().run(job, attempt)
        if job.operation != "status":
            return result
        problem = "has exited" if "db" in self.stopped else "is unhealthy" if self.is_unhealthy else ""
        data = {"is_switching": self.is_switching, "dependencies": [{"name": "db", "problem": problem}]}
        if self.allows_restart:
            roles = {"web": "application", "db": "data_store"}
            services = [RestartableService(name, role, name not in self.stopped) for name, role in roles.items()]
            data["restartable_services"] = list(map(asdict, services))
        return replace(result, data={**result.data, **data})


def request(team, verb, service, person=None, **fields):
    body = {"playbook": f"{verb}-service", "inputs": {"service": service}, **fields}
    return team.post(f"/incidents/{team.incident.pk}/rollbacks", person, **body)
