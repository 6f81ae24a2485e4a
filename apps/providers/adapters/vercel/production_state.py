"""Read from Vercel what production serves, which alias job is under way, and what could be served instead.

Vercel tells "what is live" in several places, and not every one is always filled; the strongest answer that
is there wins. Source: REST API reference (projects, deployments) and the status loop of Vercel's own command
line.
"""

from __future__ import annotations

import time
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

from apps.providers.adapters.vercel import client, deployments
from rollback_portal.sdk.capabilities.hosting import Live, Pinned
from rollback_portal.sdk.contract import Access, ProviderError
from rollback_portal.sdk.outcomes import dig

JOB_IS_STALE_AFTER_SECONDS = 600  # a job older than this no longer counts as under way


@dataclass(frozen=True)
class Job:
    """The last request to move production addresses. `kind` is rollback or promote; times are datetimes."""

    kind: str
    status: str
    target: str
    requested_at: datetime | None

    @property
    def under_way(self) -> bool:
        """Say whether Vercel is moving addresses for it now."""
        if self.status not in ("pending", "in-progress"):
            return False
        age = time.time() - self.requested_at.timestamp() if self.requested_at else 0
        return age < JOB_IS_STALE_AFTER_SECONDS


@dataclass(frozen=True)
class Production:
    """One look at a project: its name, what is live, the last job, and the reason given for a rollback."""

    name: str
    live: Live
    job: Job | None
    reason: str = ""
    rolled_back_at: datetime | None = None
    paused: bool = False
    project_id: str = ""  # empty where Vercel does not tell it
    assigns: bool | None = None  # whether new releases get the production addresses by themselves; None: not said
    protected_hours: float = 0  # how long a page that is open may go on using the server it came from
    stages: tuple[float, ...] = ()  # the shares in percent through which each release goes; empty: at once to everybody
    rights: Mapping[str, Any] = field(default_factory=dict)  # what the token may do in the project, where Vercel tells

    @property
    def by_hand(self) -> bool | None:
        """Whether people promote each release; None while something else holds them back, or Vercel does not say."""
        moving = self.job is not None and self.job.under_way
        return None if self.assigns is None or self.pinned or self.paused or moving else not self.assigns

    @property
    def pinned(self) -> Pinned | None:
        """How production is pinned to an older release, or None.

        After a rollback Vercel stops giving production addresses to new releases until one is promoted. The last
        job says so where it succeeded. One that failed or had nothing to do changes no pin, and an old one is no longer
        told: then the reason that Vercel keeps while rolled back says so.
        """
        if self.job and self.job.under_way:
            return None
        if self.job and self.job.status == "succeeded":
            rolled_back = self.job.kind == "rollback"
            return Pinned(self.job.target, self.job.requested_at, self.reason) if rolled_back else None
        if self.rolled_back_at and self.live.reference:
            return Pinned(self.live.reference, self.rolled_back_at, self.reason)
        return None

    def brings(self, wanted: str) -> bool:
        """Say whether some addresses are on `wanted` and nothing says that the others will not follow.

        A finished job can be ahead of the list of addresses.
        """
        last = self.job is None or (self.job.target == wanted and self.job.status != "failed")
        return last and wanted in self.live.addresses.values()


def project(access: Access) -> dict[str, Any]:
    """Return the project as Vercel describes it. Raises ProviderError."""
    query = {"rollbackInfo": "true", **client.scope(access)}
    answer = client.API.read(access, f"/v9/projects/{client.project_path(access)}", query)
    body = answer.json() if answer.ok else None
    if not isinstance(body, dict):
        raise client.API.unreadable(access, answer, f"The project {access.settings.get('project_id')}")
    return body


def production(access: Access) -> Production:
    """Return what production serves and what is moving it. Raises ProviderError."""
    body = project(access)
    job = job_of(dig(body, "lastAliasRequest"))
    live = _from_addresses(body) or _from_project(body, job) or _from_elsewhere(access)
    if job and job.under_way:
        live = Live(live.reference, live.source, live.addresses, moving_to=job.target)
    name = str(dig(body, "name") or access.settings.get("project_id"))
    why = dig(body, "rollbackDescription")
    assigns = dig(body, "autoAssignCustomDomains")
    return Production(
        name,
        live,
        job,
        reason=str(dig(why, "description") or ""),
        rolled_back_at=client.moment(dig(why, "createdAt")),
        paused=dig(body, "paused") is True,
        project_id=str(dig(body, "id") or ""),
        assigns=assigns if isinstance(assigns, bool) else None,
        protected_hours=protected_hours(body),
        stages=stages(body),
        rights=dig(body, "permissions") or {},
    )


def protected_hours(project: Any) -> float:
    """Return for how many hours skew protection holds in a project; 0 where it is off."""
    seconds = dig(project, "skewProtectionMaxAge")
    return seconds / 3600 if isinstance(seconds, int | float) else 0.0


def stages(project: Any) -> tuple[float, ...]:
    """Return the stages of the project's rolling releases, in percent; empty where it has none."""
    each = [dig(one, "targetPercentage") for one in dig(project, "rollingRelease", "stages") or []]
    return tuple(float(share) for share in each if isinstance(share, int | float))


def job_of(request: Any) -> Job | None:
    """Return the job that a `lastAliasRequest` describes, or None."""
    target = dig(request, "toDeploymentId")
    if not isinstance(target, str):
        return None
    status, kind = str(dig(request, "jobStatus") or ""), str(dig(request, "type") or "")
    return Job(kind, status, target, client.moment(dig(request, "requestedAt")))


def failed_addresses(access: Access, kind: str) -> dict[str, str]:
    """Return the addresses that the last job could not move, with the deployment they still point to."""
    version = "v1" if kind == "promote" else "v9"
    path = f"/{version}/projects/{client.project_path(access)}/{kind}/aliases"
    try:
        body = client.API.read(access, path, {"failedOnly": "true", "limit": 20, **client.scope(access)}).json()
    except ProviderError:
        return {}  # only a detail of a failure that is already certain
    found = {}
    for item in dig(body, "aliases") or []:
        alias = dig(item, "alias")
        name = alias if isinstance(alias, str) else dig(alias, "alias")
        if name and dig(item, "status") in ("failed", None):
            found[str(name)] = str(dig(alias, "deploymentId") or "")
    return found


def _from_addresses(body: Mapping[str, Any]) -> Live | None:
    found = {}
    for alias in dig(body, "alias") or []:
        production_alias = str(dig(alias, "target") or dig(alias, "environment")).lower() == "production"
        reference = dig(alias, "deployment", "id")
        if production_alias and not dig(alias, "redirect") and isinstance(reference, str):
            found[str(dig(alias, "domain"))] = reference
    if not found:
        return None
    together = set(found.values())
    return Live(together.pop() if len(together) == 1 else "", "the production addresses", found)


def _from_project(body: Mapping[str, Any], job: Job | None) -> Live | None:
    reference = dig(body, "targets", "production", "id")
    if isinstance(reference, str):
        return Live(reference, "the project's production target")
    if job and job.status == "succeeded":
        return Live(job.target, "the last finished request to move addresses")
    return None


def _from_elsewhere(access: Access) -> Live:
    answer = client.API.read(
        access, f"/projects/{client.project_path(access)}/production-deployment", client.scope(access)
    )
    reference = dig(answer.json(), "deployment", "id") if answer.ok else None
    if isinstance(reference, str):
        return Live(reference, "the production deployment")
    try:
        newest = next((one for one in deployments.deployments(access).found if one.served_production), None)
    except ProviderError:
        newest = None  # an endpoint of last resort; its absence is no error of its own
    return Live(newest.reference, "the newest deployment that served production") if newest else Live("", "nothing")
