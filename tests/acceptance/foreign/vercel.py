"""Fake Vercel, following its documentation: projects, deployments, and asynchronous rollback and promote."""

from __future__ import annotations

import re
import socket
import time
from dataclasses import dataclass
from typing import Any

from tests.acceptance.foreign.server import FakeProvider, FakeResponse, JournalEntry

SWITCH_PATH_RE = re.compile(r"^/v\d+/projects/([^/]+)/(rollback|promote)/([^/]+)$")


@dataclass
class AliasJob:
    """A request to switch production, and the time at which it takes effect."""

    kind: str
    source: str
    target: str
    requested_at: float
    done_at: float
    fails: bool = False


class FakeVercel(FakeProvider):
    """One project, with an API that depends on `variant`.

    The variants are full, minimal (no users, lists or aliases), aliases_only (no targets.production) and bare (minimal,
    and without job status).
    """

    def __init__(
        self,
        bound_socket: socket.socket,
        deployments: dict[str, str],
        live: str,
        *,
        token: str,
        team: str = "",
        prefix: str = "",
        variant: str = "full",
        delay: float = 0.2,
    ) -> None:
        self.deployments, self.live, self.token, self.team = dict(deployments), live, token, team
        self.variant, self.delay, self.project = variant, delay, "prj_foreign"
        self.job: AliasJob | None = None
        self.next_job_fails = False
        self.created_ms: dict[str, int] = {}  # by deployment; the default is long ago
        super().__init__(bound_socket, prefix)

    @property
    def serving(self) -> str:
        """The deployment that production currently points to."""
        with self.lock:
            self._complete_due_job()
            return self.live

    def respond(self, entry: JournalEntry) -> FakeResponse:
        if entry.headers.get("authorization") != f"Bearer {self.token}":
            return _error_response(403, "forbidden", "Not authorized")
        if self.team and entry.query.get("teamId") != [self.team]:
            return _error_response(403, "forbidden", "You don't have access to this team")
        self._complete_due_job()
        if entry.method == "POST" and (match := SWITCH_PATH_RE.match(entry.path)):
            return self._start_switch(entry, *match.groups())
        if entry.method == "GET":
            return self._handle_get(entry)
        return _error_response(404, "not_found", "The requested path could not be found")

    def _handle_get(self, entry: JournalEntry) -> FakeResponse:
        path = entry.path
        if re.match(rf"^/v\d+/projects/{self.project}$", path):
            return FakeResponse(200, self._serialize_project(entry.query.get("rollbackInfo") == ["true"]))
        if match := re.match(r"^/v\d+/deployments/([^/]+)$", path):
            commit = self.deployments.get(match[1])
            return (
                FakeResponse(200, self._serialize_deployment(match[1], "id"))
                if commit
                else _error_response(404, "not_found", "No deployment")
            )
        if self.variant == "full":
            if re.match(r"^/v\d+/user$", path):
                return FakeResponse(200, {"user": {"id": "usr_1", "email": "ci@foreign.example", "username": "ci"}})
            if re.match(r"^/v\d+/deployments$", path):
                deployments = [
                    self._serialize_deployment(deployment_id, "uid") for deployment_id in reversed(self.deployments)
                ]
                return FakeResponse(
                    200,
                    {"deployments": deployments, "pagination": {"count": len(deployments), "next": None, "prev": None}},
                )
        return _error_response(404, "not_found", "The requested path could not be found")

    def _start_switch(self, entry: JournalEntry, project: str, kind: str, target: str) -> FakeResponse:
        """Start an asynchronous rollback or promotion; return 409 if the target is live or about to be."""
        if project != self.project:
            return _error_response(404, "not_found", "Project not found")
        if target not in self.deployments:
            return _error_response(404, "not_found", "Deployment not found")
        if target == (self.job.target if self.job and self.job.done_at > time.time() else self.live):
            return _error_response(409, "conflict", "The deployment is already current")
        now = time.time()
        self.job = AliasJob(kind, self.live, target, now, now + self.delay, self.next_job_fails)
        self.next_job_fails = False
        entry.effect = f"{kind} {target}"
        return FakeResponse(201)

    def _complete_due_job(self) -> None:
        job = self.job
        if job and not job.fails and job.done_at <= time.time():
            self.live = job.target

    def _serialize_project(self, with_job: bool) -> dict[str, Any]:
        """Return the project with the fields of this API variant; `with_job` adds the status of the last switch."""
        domain = {"environment": "production", "redirect": None, "redirectStatusCode": None, "gitBranch": None}
        alias = [
            {"domain": name, "target": "PRODUCTION", "deployment": {"id": self.live}, **domain}
            for name in ("portal.example.com", "www.portal.example.com")
        ]
        project: dict[str, Any] = {"id": self.project, "name": "portal", "accountId": self.team or "usr_1"}
        if self.variant in {"full", "aliases_only"}:
            project["alias"] = alias
        if self.variant != "aliases_only":
            project["targets"] = {"production": self._serialize_deployment(self.live, "id")}
        if with_job and self.variant != "bare":
            project["lastAliasRequest"] = self._serialize_last_job()
        return project

    def _serialize_last_job(self) -> dict[str, Any] | None:
        if (job := self.job) is None:
            return None
        final_status = "failed" if job.fails else "succeeded"
        return {
            "fromDeploymentId": job.source,
            "toDeploymentId": job.target,
            "jobStatus": final_status if job.done_at <= time.time() else "in-progress",
            "requestedAt": int(job.requested_at * 1000),
            "type": job.kind,
        }

    def _serialize_deployment(self, deployment_id: str, id_field: str) -> dict[str, Any]:
        """Return a deployment; `id_field` names its ID key, which is "uid" in lists and "id" elsewhere."""
        default_ms = 1_780_000_000_000 + 60_000 * list(self.deployments).index(deployment_id)
        created_ms = self.created_ms.get(deployment_id, default_ms)
        return {
            id_field: deployment_id,
            "name": "portal",
            "projectId": self.project,
            "ownerId": self.team or "usr_1",
            "url": f"portal-{deployment_id[-4:].lower()}.vercel.app",
            "created": created_ms,
            "createdAt": created_ms,
            "state": "READY",
            "readyState": "READY",
            "readySubstate": "PROMOTED",
            "target": "production",
            "isRollbackCandidate": deployment_id != self.live,
            "aliasAssigned": True,
            "meta": {"githubCommitSha": self.deployments[deployment_id]},
        }


def _error_response(status: int, code: str, message: str) -> FakeResponse:
    return FakeResponse(status, {"error": {"code": code, "message": message}})
