"""Offer a label selector for workloads that share one of the recommended application labels."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from contextlib import suppress
from typing import Any

from rollback_portal.adapters.kubernetes import client
from rollback_portal.adapters.kubernetes.groups import members as group_members
from rollback_portal.adapters.kubernetes.groups.spec import CRON_JOB, MAX_MEMBERS
from rollback_portal.adapters.kubernetes.workloads.resources import Workload, WorkloadKind
from rollback_portal.sdk.capabilities.discovery import DiscoveredResource
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError

GROUP_LABELS = ("app.kubernetes.io/instance", "app.kubernetes.io/part-of")


def discover_groups(
    access: ConnectionConfig, items: Sequence[tuple[WorkloadKind, Any]], resources: Sequence[DiscoveredResource]
) -> list[DiscoveredResource]:
    """Return one resource for each set of workloads that share an application label and can roll back together.

    `items` are the workloads' kinds and API objects. `resources` describe the same workloads, and supply their URLs.
    """
    workloads = [group_members.build_workload(kind, body) for kind, body in items]
    workloads += _list_cron_jobs(access, workloads)
    urls = {(resource.settings["namespace"], resource.settings["workload"]): resource.url for resource in resources}

    groups_by_members: dict[tuple[str, ...], DiscoveredResource] = {}  # several labels can select the same workloads
    for (namespace, label, value), group in _group_by_label(workloads).items():
        members = group_members.sort_primary_first(group)
        if not 2 <= len(members) <= MAX_MEMBERS:
            continue
        primary = members[0]
        # CronJobs alone have no revision history, and a Helm release is better rolled back through Helm.
        if primary.ref.kind is CRON_JOB or _is_helm_release(members):
            continue
        names = [str(member.ref) for member in members]
        member_urls = [urls.get((namespace, name)) for name in names]
        url = next((member_url for member_url in member_urls if member_url), "")
        settings = {"namespace": namespace, "workload": f"{label}={value}"}
        qualifier = f"{namespace}, {len(names)} workloads together: {', '.join(names)}"
        groups_by_members.setdefault((namespace, *names), DiscoveredResource(value, settings, url, qualifier))
    return list(groups_by_members.values())


def _list_cron_jobs(access: ConnectionConfig, workloads: Sequence[Workload]) -> list[Workload]:
    """List the CronJobs of each namespace in which a workload has a group label."""
    labelled = [workload for workload in workloads if any(label in workload.labels for label in GROUP_LABELS)]
    namespaces = {workload.ref.namespace for workload in labelled}
    cron_jobs: list[Workload] = []
    for namespace in namespaces:
        with suppress(ProviderError):  # the connection check reports a missing permission to list CronJobs
            bodies = client.list_items(access, f"{CRON_JOB.api_path}/namespaces/{namespace}/{CRON_JOB.plural}")
            cron_jobs += [group_members.build_workload(CRON_JOB, body) for body in bodies]
    return cron_jobs


def _group_by_label(workloads: Sequence[Workload]) -> dict[tuple[str, str, str], list[Workload]]:
    """Group workloads by namespace, label name and label value."""
    groups: dict[tuple[str, str, str], list[Workload]] = defaultdict(list)
    for label in GROUP_LABELS:
        for workload in workloads:
            if value := workload.labels.get(label):
                groups[workload.ref.namespace, label, value].append(workload)
    return groups


def _is_helm_release(members: Sequence[Workload]) -> bool:
    """Return True if one Helm release owns all members. Rolling back that release is the better choice."""
    release_names = {member.annotations.get("meta.helm.sh/release-name") for member in members}
    return len(release_names) == 1 and None not in release_names
