"""Read the members of a workload group from the cluster."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any

from rollback_portal.adapters.kubernetes import client
from rollback_portal.adapters.kubernetes.gitops import lookup
from rollback_portal.adapters.kubernetes.groups import spec as group_spec
from rollback_portal.adapters.kubernetes.groups.spec import CRON_JOB, MAX_MEMBERS, GroupSpec
from rollback_portal.adapters.kubernetes.workloads import digests, images, revisions
from rollback_portal.adapters.kubernetes.workloads.resources import (
    DEPLOYMENT,
    ROLLOUT,
    WORKLOAD_KINDS,
    Workload,
    WorkloadKind,
    WorkloadRef,
    fetch_by_ref,
)
from rollback_portal.adapters.kubernetes.workloads.revisions import Revision
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError
from rollback_portal.sdk.image_names import split_image
from rollback_portal.sdk.outcomes import dig

PRIMARY_NAMES = ("web", "app", "api", "server", "frontend")


class CronJob(Workload):
    """A CronJob, whose pod template is nested in its job template."""

    @property
    def template(self) -> dict[str, Any]:
        return dig(self.body, "spec", "jobTemplate", "spec", "template") or {}

    @property
    def replicas(self) -> int:
        """0 if the CronJob is suspended, otherwise 1."""
        return 0 if dig(self.body, "spec", "suspend") else 1


@dataclass(frozen=True)
class Member:
    """A workload of a group. `access` is the connection narrowed to it, for the single-workload handlers."""

    access: ConnectionConfig
    workload: Workload

    def __str__(self) -> str:
        return str(self.workload.ref)

    @property
    def is_cron_job(self) -> bool:
        return self.workload.ref.kind is CRON_JOB

    @cached_property
    def history(self) -> list[Revision]:
        """The retained revisions in order of first deployment. Raises ProviderError."""
        history = [] if self.is_cron_job else revisions.list_revisions(self.access, self.workload)
        return sorted(history, key=lambda revision: (get_creation_time(revision), int(revision.reference)))

    @cached_property
    def current(self) -> Revision | None:
        """The revision in the spec. It is None for a CronJob, and briefly after a change."""
        return revisions.find_current(self.workload, self.history)

    @cached_property
    def pods(self) -> Sequence[Mapping[str, object]]:
        """The pods of all revisions. There are none for a CronJob, or if they cannot be listed."""
        return [] if self.is_cron_job else digests.list_pods_if_readable(self.access, self.workload)

    @property
    def fingerprint(self) -> str:
        """The fingerprint of the spec's pod template, or "" until Argo Rollouts has observed a change."""
        return revisions.get_spec_fingerprint(self.workload, self.history)

    def get_image(self, revision: Revision | None = None) -> str:
        """Return the main image of a revision, or else of the spec, without the portal's digest pin."""
        template = revision.template if revision else images.unpin(self.workload.template)
        return images.get_main_image(template, self.workload.ref.name)

    def get_version(self, revision: Revision | None = None) -> str:
        """Return the version of a revision, or else of the spec. It is "" for a floating tag without a label."""
        return images.get_version(revision.template if revision else self.workload.template, self.workload.ref.name)


def fetch_members(access: ConnectionConfig) -> list[Member]:
    """Return the connection's workloads, primary first. Raises ProviderError if there are none, or only CronJobs."""
    members = list_members(access)
    selector = group_spec.get_spec(access).selector
    if not members:
        raise ProviderError(
            f"The selector {selector} matches no workload in namespace {access.settings['namespace']}. It must match "
            "the labels of the workloads themselves, not those of their pods."
        )
    if members[0].is_cron_job:  # CronJobs sort last
        raise ProviderError(f"The selector {selector} matches only CronJobs, which have no revision history.")
    return members


def list_members(access: ConnectionConfig) -> list[Member]:
    """Return the group's members, the primary first. A selector may match none. Raises ProviderError."""
    spec = group_spec.get_spec(access)
    workloads = _select(access, spec) if spec.selector else [fetch_member(access, ref) for ref in spec.refs]
    members = []
    for workload in sorted(workloads, key=lambda workload: workload.ref.kind is CRON_JOB):  # CronJobs last
        # Each member gets a connection that names only itself, so that single-workload actions can be reused.
        member_access = replace(access, settings={**access.settings, "workload": str(workload.ref)})
        members.append(Member(member_access, workload))
    return members


def find_controllers(access: ConnectionConfig) -> lookup.Controllers:
    """Return the GitOps controllers of all members, which are held and released together. Raises ProviderError."""
    return lookup.find_controllers(access, [member.workload for member in fetch_members(access)])


def fetch_member(access: ConnectionConfig, ref: WorkloadRef) -> Workload:
    """Fetch a workload or CronJob. Raises ProviderError."""
    workload = fetch_by_ref(access, ref)
    return CronJob(ref, workload.body) if ref.kind is CRON_JOB else workload


def get_repository(image: str) -> str:
    """Return an image reference without its tag and digest."""
    return split_image(image).repository


def get_creation_time(revision: Revision) -> float:
    return revision.created_at.timestamp() if revision.created_at else 0.0


def sort_primary_first(workloads: Sequence[Workload]) -> list[Workload]:
    """Order workloads by how likely each is the application, using only properties that a release does not change."""
    repositories = {
        workload.ref: get_repository(images.get_main_image(workload.template, workload.ref.name))
        for workload in workloads
    }
    usage = Counter(repositories.values())
    return sorted(
        workloads,
        key=lambda workload: (
            workload.ref.kind is CRON_JOB,  # CronJobs last
            workload.ref.name.split("-")[-1] not in PRIMARY_NAMES,  # names such as "shop-web" first
            -usage[repositories[workload.ref]],  # then the most used image repository
            workload.ref.kind not in (DEPLOYMENT, ROLLOUT),  # then Deployments and Rollouts
            str(dig(workload.body, "metadata", "creationTimestamp")),  # then the oldest
            str(workload.ref),
        ),
    )


def build_workload(kind: WorkloadKind, body: dict[str, Any]) -> Workload:
    """Return the workload for an item of a list response."""
    ref = WorkloadRef(kind, str(dig(body, "metadata", "namespace")), str(dig(body, "metadata", "name")))
    return CronJob(ref, body) if kind is CRON_JOB else Workload(ref, body)


def _select(access: ConnectionConfig, spec: GroupSpec) -> list[Workload]:
    """List the workloads that match the selector. An unreadable kind is an error, since it may hide members."""
    matches = []
    for kind in (*WORKLOAD_KINDS, CRON_JOB):
        path = f"{kind.api_path}/namespaces/{spec.namespace}/{kind.plural}"
        response = client.send_read(access, path, {"labelSelector": spec.selector})
        if kind is ROLLOUT and response.status == 404:  # Argo Rollouts is not installed
            continue
        if not response.ok:
            description = f"{kind.plural} in namespace {spec.namespace}"
            raise client.API.build_read_error(client.resolve_config(access), response, description)
        bodies = dig(response.json(), "items") or []
        matches += [build_workload(kind, body) for body in bodies]
    if len(matches) > MAX_MEMBERS:
        raise ProviderError(
            f"The selector {spec.selector} matches {len(matches)} workloads. A connection can cover at most "
            f"{MAX_MEMBERS}."
        )

    active_workloads = [match for match in matches if not dig(match.body, "metadata", "deletionTimestamp")]
    return sort_primary_first(_resolve_workload_refs(access, active_workloads))


def _resolve_workload_refs(access: ConnectionConfig, workloads: Sequence[Workload]) -> list[Workload]:
    """Load the pod templates that Argo Rollouts borrow through `workloadRef`, and drop the workloads that lend them."""
    resolved = []
    for workload in workloads:
        borrows_template = dig(workload.body, "spec", "workloadRef")
        resolved.append(fetch_by_ref(access, workload.ref) if borrows_template else workload)
    template_sources = {workload.template_source.ref for workload in resolved if workload.template_source}
    return [workload for workload in resolved if workload.ref not in template_sources]
