"""Read and write Helm's release records, which are stored as one Secret per revision.

Source: Helm's `pkg/storage/driver` and `pkg/release`.
"""

from __future__ import annotations

import base64
import binascii
import gzip
import hashlib
import json
import re
import time
import zlib
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from enum import StrEnum
from typing import Any

from rollback_portal.adapters.kubernetes import client, outcomes
from rollback_portal.adapters.kubernetes.helm import manifests, parser
from rollback_portal.adapters.kubernetes.workloads import images
from rollback_portal.adapters.kubernetes.workloads.resources import WorkloadRef
from rollback_portal.sdk.capabilities.images import ContainerImage
from rollback_portal.sdk.contract import AttemptContext, ConnectionConfig, Outcome, OutcomeKind, ProviderError
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.image_names import split_image
from rollback_portal.sdk.outcomes import dig
from rollback_portal.sdk.timestamps import parse_timestamp

METADATA_ONLY_HEADERS = {"Accept": "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1"}
HELM_SYSTEM_LABELS = ("name", "owner", "status", "version", "createdAt", "modifiedAt")
MAX_RECORD_BYTES = 64 * 1024 * 1024  # decompressed
MAX_CACHED_REVISIONS = 500
DEPLOYED, SUPERSEDED, FAILED, PENDING = "deployed", "superseded", "failed", "pending-rollback"
# Helm refuses to upgrade a release whose last revision is pending, and a worker that crashes or loses the cluster
# cannot end that state. So the portal stores its revision as failed until it is deployed. While the step may continue,
# this annotation holds its idempotency key. A label would not do, because Helm copies labels to later revisions.
UNFINISHED_ANNOTATION = "rollback-portal/unfinished-step"


class ApplyMethod(StrEnum):
    """How Helm applies a revision's objects. Helm 3 records no method, and always uses client-side apply."""

    CLIENT_SIDE = "csa"
    SERVER_SIDE = "ssa"


class UndecodableRecordError(ProviderError):
    """A release Secret does not contain a Helm record."""


@dataclass(frozen=True)
class HelmRevision:
    """A summary of one revision of a release. `fingerprint` is a hash of its whole manifest.

    `installed_at` is Helm's `first_deployed`, which upgrades and rollbacks keep and a new installation resets.
    `problem` says why the revision is unreadable, in which case nothing is known about its objects.
    `unfinished_step` is the idempotency key of the step that has yet to finish it. Its status then reads as pending.
    """

    number: int
    status: str
    fingerprint: str
    deployed_at: datetime | None
    version: str
    image: str
    workload: str
    chart: str
    installed_at: datetime | None
    pulled_images: tuple[ContainerImage, ...] = ()  # of all its objects
    companions: tuple[WorkloadRef, ...] = ()  # the other workloads that are released with the main one, such as workers
    apply_method: ApplyMethod = ApplyMethod.CLIENT_SIDE
    problem: str = ""
    unfinished_step: str = ""

    def describe_problem(self) -> str:
        return f"Helm revision {self.number} is unreadable. {self.problem}"


def list_revisions(access: ConnectionConfig, ref: WorkloadRef) -> list[HelmRevision]:
    """Return the release's stored revisions, latest first. Raises ProviderError."""
    query = {"labelSelector": f"owner=helm,name={ref.name}"}
    secret_list = client.get_json(
        access, ref.get_collection_path("secrets", "/api/v1"), query, headers=METADATA_ONLY_HEADERS
    )
    revisions = [
        _get_cached_revision(access, ref, dig(secret, "metadata")) for secret in dig(secret_list, "items") or []
    ]
    if not revisions:
        raise ProviderError(
            f"Helm release {ref.name} not found in namespace {ref.namespace}. Check the release name and namespace."
        )
    return sorted(revisions, key=lambda revision: revision.number, reverse=True)


def get_record(access: ConnectionConfig, ref: WorkloadRef, number: int) -> dict[str, Any]:
    """Return Helm's full record of a revision. Raises ProviderError."""
    return _decode_record(client.get_json(access, _get_secret_path(ref, number)))


def has_record(access: ConnectionConfig, ref: WorkloadRef, number: int) -> bool:
    """Return whether a revision exists. Raises ProviderError."""
    return client.read_optional(access, _get_secret_path(ref, number)) is not None


def create_record(
    access: ConnectionConfig,
    attempt: AttemptContext,
    ref: WorkloadRef,
    record: Mapping[str, Any],
    labels: Mapping[str, str],
) -> Outcome:
    """Create the Secret for a new, unfinished revision. Raises NotSentError or ResponseLostError."""
    status = str(dig(record, "info", "status"))
    number = int(record["version"])
    _, _, secret_name = _get_secret_path(ref, number).rpartition("/")
    system_labels = {
        "name": ref.name,
        "owner": "helm",
        "status": status,
        "version": str(number),
        "createdAt": _get_unix_timestamp(),
    }
    body = {
        "apiVersion": "v1",
        "kind": "Secret",
        "type": "helm.sh/release.v1",
        "data": {"release": _encode_record(record)},
        "metadata": {
            "name": secret_name,
            "labels": {**labels, **system_labels},
            "annotations": {UNFINISHED_ANNOTATION: attempt.idempotency_key},
        },
    }
    path = ref.get_collection_path("secrets", "/api/v1")
    response = client.API.mutate(client.resolve_config(access), attempt, "POST", path, body=body)
    return _build_outcome(access, response, f"Created Helm revision {number}.", f"create Helm revision {number}")


def set_status(
    access: ConnectionConfig, attempt: AttemptContext, ref: WorkloadRef, number: int, status: str, description: str = ""
) -> Outcome:
    """Give a revision its final status. Raises ProviderError, NotSentError or ResponseLostError."""
    metadata = {
        "labels": {"status": status, "modifiedAt": _get_unix_timestamp()},
        "annotations": {UNFINISHED_ANNOTATION: None},
    }
    changes: dict[str, object] = {"metadata": metadata}
    with suppress(UndecodableRecordError):  # Helm selects revisions by label, so the label alone supersedes it
        record = get_record(access, ref, number)
        record["info"]["status"] = status
        if description:
            record["info"]["description"] = description
        changes["data"] = {"release": _encode_record(record)}
    response = client.merge_patch(access, attempt, _get_secret_path(ref, number), changes)
    return _build_outcome(
        access, response, f"Marked Helm revision {number} as {status}.", f"mark Helm revision {number} as {status}"
    )


def get_custom_labels(access: ConnectionConfig, ref: WorkloadRef, number: int) -> dict[str, str]:
    """Return a revision's user-defined labels. Raises ProviderError."""
    labels = dig(client.get_json(access, _get_secret_path(ref, number)), "metadata", "labels") or {}
    return {name: value for name, value in labels.items() if name not in HELM_SYSTEM_LABELS}


_revision_cache: dict[str, HelmRevision] = {}


def _get_cached_revision(access: ConnectionConfig, ref: WorkloadRef, metadata: object) -> HelmRevision:
    """Return the summary of a Helm release Secret. It is cached by UID, except for the status, which can change."""
    labels = dig(metadata, "labels") or {}
    uid = str(dig(metadata, "uid"))
    revision = _revision_cache.get(uid) or _read_revision(access, ref, int(labels["version"]), uid)
    if uid not in _revision_cache and not revision.problem:  # an unreadable Secret may be repaired in place
        if len(_revision_cache) >= MAX_CACHED_REVISIONS:
            _revision_cache.clear()
        _revision_cache[uid] = revision
    status = str(labels.get("status", ""))
    if status == FAILED and (step := dig(metadata, "annotations", UNFINISHED_ANNOTATION)):
        return replace(revision, status=PENDING, unfinished_step=str(step))
    return replace(revision, status=status)


def _read_revision(access: ConnectionConfig, ref: WorkloadRef, number: int, uid: str) -> HelmRevision:
    """Return a revision's summary, which has a `problem` if it is unreadable. Raises ProviderError if a read fails."""
    try:
        return _summarise_record(get_record(access, ref, number), ref)
    except (UndecodableRecordError, parser.ManifestError) as error:
        return HelmRevision(
            number=number,
            status="",
            fingerprint=f"unreadable-{uid}",
            deployed_at=None,
            version="",
            image="",
            workload="",
            chart="",
            installed_at=None,
            problem=str(error),
        )


def _summarise_record(record: Mapping[str, Any], ref: WorkloadRef) -> HelmRevision:
    """Summarise a Helm release record. The version comes from its main workload, or else from the chart."""
    manifest = str(record.get("manifest") or "")
    resources = parser.parse_objects(manifest)
    workloads = [resource for resource in resources if manifests.is_workload(resource) and _get_pod_template(resource)]
    chart_metadata = dig(record, "chart", "metadata") or {}
    chart_version = str(chart_metadata.get("appVersion") or chart_metadata.get("version"))

    main_workload = max(workloads, key=lambda resource: _rank_workload(resource, ref, chart_metadata), default={})
    main_image = ""
    workload_version = ""
    workload_reference = ""
    if template := dig(main_workload, "spec", "template"):
        name = manifests.get_name(main_workload)
        main_image = images.get_main_image(template, name)
        workload_version = images.get_version(template, name)
        workload_reference = f"{manifests.get_kind(main_workload).lower()}/{name}"
    pod_templates = map(_get_pod_template, resources)
    companions = [other for other in workloads if other is not main_workload and _is_released_with(other, main_image)]

    return HelmRevision(
        number=int(record["version"]),
        status=str(dig(record, "info", "status")),
        fingerprint=hashlib.sha256(manifest.encode()).hexdigest()[:16],
        deployed_at=parse_timestamp(str(dig(record, "info", "last_deployed"))),
        version=workload_version or chart_version,
        image=main_image,
        workload=workload_reference,
        chart=f"{chart_metadata.get('name')}-{chart_metadata.get('version')}",
        installed_at=parse_timestamp(str(dig(record, "info", "first_deployed"))),
        # A stored record does not say which image is running now.
        pulled_images=images.list_pulled_images(pod_templates, main_image, current_image=""),
        companions=tuple(manifests.get_workload_refs(companions, ref)),
        apply_method=ApplyMethod.SERVER_SIDE if record.get("apply_method") == "ssa" else ApplyMethod.CLIENT_SIDE,
    )


def _is_released_with(workload: manifests.Resource, main_image: str) -> bool:
    """Return True if a workload shares the main image's repository or tag, unlike a cache or a database."""
    image = images.get_main_image(dig(workload, "spec", "template"), manifests.get_name(workload))
    shares_version = images.get_tag(image) == images.get_tag(main_image) and not images.has_moving_tag(image)
    return shares_version or split_image(image).repository == split_image(main_image).repository


def _get_pod_template(resource: manifests.Resource) -> object:
    """Return the pod template of a workload, Job or CronJob, or None for other objects and malformed templates."""
    if manifests.get_kind(resource) == "CronJob":
        template = dig(resource, "spec", "jobTemplate", "spec", "template")
    elif manifests.is_workload(resource) or manifests.get_kind(resource) == "Job":
        template = dig(resource, "spec", "template")
    else:
        return None
    # Helm also stores the manifest of an upgrade that the API server rejected.
    container_lists = [dig(template, "spec", name) or [] for name in ("containers", "initContainers")]
    return template if all(isinstance(containers, list) for containers in container_lists) else None


def _rank_workload(resource: manifests.Resource, ref: WorkloadRef, chart: Mapping[str, object]) -> tuple[bool, ...]:
    """Return a sort key that is highest for the workload most likely to be the release's main application.

    Criteria that do not vary between revisions come first, so that all revisions select the same workload.
    """
    name = manifests.get_name(resource)
    chart_name = str(chart.get("name"))
    image = images.get_main_image(dig(resource, "spec", "template"), name)
    chart_label = str(dig(resource, "metadata", "labels", "helm.sh/chart") or "")
    image_segments = re.split("[/:@]", image)
    app_version = str(chart.get("appVersion")).removeprefix("v")

    has_exact_name = name in (ref.name, chart_name, f"{ref.name}-{chart_name}")
    own_label_pattern = rf"{re.escape(chart_name)}-v?\d"  # "<chart>-<version>"; a subchart has its own name
    is_from_main_chart = not chart_label or bool(re.match(own_label_pattern, chart_label))
    has_matching_image = ref.name in image_segments or chart_name in image_segments
    runs_app_version = images.get_tag(image).removeprefix("v") == app_version
    contains_release_name = ref.name in name
    return has_exact_name, is_from_main_chart, has_matching_image, runs_app_version, contains_release_name


def _decode_record(secret: object) -> dict[str, Any]:
    """Decode the record in a Secret: optionally gzipped JSON, base64-encoded twice."""
    try:
        raw = base64.b64decode(base64.b64decode(dig(secret, "data", "release") or ""))
        if raw.startswith(b"\x1f\x8b"):  # gzip magic number
            decompressor = zlib.decompressobj(zlib.MAX_WBITS | 32)  # 32 enables gzip header detection
            raw = decompressor.decompress(raw, MAX_RECORD_BYTES)
        record: dict[str, Any] = json.loads(raw)
        if isinstance(dig(record, "info"), dict) and isinstance(record.get("version"), int):
            return record
    except binascii.Error, ValueError, zlib.error:
        pass
    raise UndecodableRecordError(f"Could not decode Helm release Secret {dig(secret, 'metadata', 'name')}.")


def _encode_record(record: Mapping[str, object]) -> str:
    raw = json.dumps(record, separators=(",", ":"), ensure_ascii=False).encode()
    return base64.b64encode(base64.b64encode(gzip.compress(raw))).decode()


def _get_secret_path(ref: WorkloadRef, number: int) -> str:
    return f"{ref.get_collection_path('secrets', '/api/v1')}/sh.helm.release.v1.{ref.name}.v{number}"


def _get_unix_timestamp() -> str:
    return str(int(time.time()))


def _build_outcome(access: ConnectionConfig, response: Response, success_message: str, operation: str) -> Outcome:
    if not response.ok:
        return outcomes.build_failure(access, response, operation)
    return Outcome(OutcomeKind.SUCCEEDED, success_message, status=response.status)


def build_rollback_record(target: Mapping[str, object], latest: Mapping[str, object], number: int) -> dict[str, Any]:
    """Return the unfinished record of revision `number`, with the content of `target`."""
    info = {
        "first_deployed": dig(latest, "info", "first_deployed"),
        "last_deployed": datetime.now(UTC).isoformat().replace("+00:00", "Z"),
        "description": f"Rollback to {target['version']} has not finished",
        "status": FAILED,  # see UNFINISHED_ANNOTATION
        "notes": dig(target, "info", "notes") or "",
    }
    # The next `helm upgrade` uses this method. Helm 3 records have none, which means client-side apply.
    return {**target, "info": info, "version": number, "apply_method": target.get("apply_method") or "csa"}


def list_hooks(record: Mapping[str, Any], events: Sequence[str]) -> list[str]:
    """Return the names of the hooks that Helm would run on these events."""
    names = []
    for hook in record.get("hooks") or []:
        hook_events = dig(hook, "events") or []
        if any(event in events for event in hook_events):
            names.append(str(dig(hook, "name")))
    return names
