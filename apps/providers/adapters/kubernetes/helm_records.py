"""Read and write Helm's own records of a release: one Secret for each revision, which holds all that it consisted of.

Source: `pkg/storage/driver` and `pkg/release` of Helm.
"""

from __future__ import annotations

import base64
import binascii
import gzip
import hashlib
import json
import time
import zlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from typing import Any

from apps.providers.adapters.kubernetes import client, images, manifests, outcomes
from apps.providers.adapters.kubernetes.workloads import Place
from rollback_portal.sdk.contract import Access, Outcome, OutcomeKind, ProviderError, Sending
from rollback_portal.sdk.declarations import moment
from rollback_portal.sdk.outcomes import dig

NAMES_ONLY = {"Accept": "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1"}
OWN_LABELS = ("name", "owner", "status", "version", "createdAt", "modifiedAt")
LARGEST_RECORD = 64 * 1024 * 1024  # unpacked; a Secret holds 1 MB
MOST_REMEMBERED = 500
DEPLOYED, SUPERSEDED, FAILED, PENDING = "deployed", "superseded", "failed", "pending-rollback"


@dataclass(frozen=True)
class Release:
    """What is to be known of one revision of a release; `fingerprint` is of all that it put into the cluster."""

    number: int
    status: str
    fingerprint: str
    deployed_at: datetime | None
    version: str
    image: str
    workload: str
    chart: str


def history(access: Access, place: Place) -> list[Release]:
    """Return the revisions that Helm keeps, the newest first. Raises ProviderError."""
    query = {"labelSelector": f"owner=helm,name={place.name}"}
    listed = client.read(access, place.beside("secrets", "/api/v1"), query, headers=NAMES_ONLY)
    found = [_known(access, place, dig(one, "metadata")) for one in dig(listed, "items") or []]
    if not found:
        raise ProviderError(
            f"Helm keeps no release {place.name} in the Secrets of the namespace {place.namespace}. Look at both names."
        )
    return sorted(found, key=lambda one: one.number, reverse=True)


def record(access: Access, place: Place, number: int) -> dict[str, Any]:
    """Return all that Helm has written down of a revision. Raises ProviderError."""
    return _unpacked(client.read(access, _path(place, number)))


def create(
    access: Access, sending: Sending, place: Place, said: Mapping[str, Any], labels: Mapping[str, str]
) -> Outcome:
    """Write the record of a new revision. Raises NotSent or Lost."""
    status, number = str(dig(said, "info", "status")), int(said["version"])
    own = {"name": place.name, "owner": "helm", "status": status, "version": str(number), "createdAt": _now()}
    body = {
        "apiVersion": "v1", "kind": "Secret", "type": "helm.sh/release.v1", "data": {"release": _packed(said)},
        "metadata": {"name": _path(place, number).rpartition("/")[2], "labels": {**labels, **own}},
    }  # fmt: skip
    path = place.beside("secrets", "/api/v1")
    answer = client.API.change(client.reached(access), sending, "POST", path, body=body)
    return _ended(access, answer, f"Helm's revision {number} is begun.", f"write Helm's record of revision {number}")


def mark(access: Access, sending: Sending, place: Place, number: int, status: str, description: str = "") -> Outcome:
    """Give a revision another status, as Helm does. Raises ProviderError, NotSent or Lost."""
    said = record(access, place, number)
    said["info"] = {**said["info"], "status": status, **({"description": description} if description else {})}
    changes = [
        {"op": "replace", "path": "/data/release", "value": _packed(said)},
        {"op": "add", "path": "/metadata/labels/status", "value": status},
        {"op": "add", "path": "/metadata/labels/modifiedAt", "value": _now()},
    ]
    answer = client.patch(access, sending, _path(place, number), changes)
    return _ended(access, answer, f"Helm calls revision {number} {status}.", f"call Helm's revision {number} {status}")


def labels_of(access: Access, place: Place, number: int) -> dict[str, str]:
    """Return the labels that people gave a revision. Raises ProviderError."""
    labels = dig(client.read(access, _path(place, number)), "metadata", "labels") or {}
    return {name: value for name, value in labels.items() if name not in OWN_LABELS}


_remembered: dict[str, Release] = {}


def _known(access: Access, place: Place, metadata: Any) -> Release:
    """Return what a record says. It is read once: besides its status it never changes."""
    labels, uid = dig(metadata, "labels") or {}, str(dig(metadata, "uid"))
    if uid not in _remembered:
        if len(_remembered) >= MOST_REMEMBERED:
            _remembered.clear()
        _remembered[uid] = _summary(record(access, place, int(labels["version"])), place)
    return replace(_remembered[uid], status=str(labels.get("status", "")))


def _summary(said: Mapping[str, Any], place: Place) -> Release:
    manifest = str(said.get("manifest") or "")
    workloads = [one for one in manifests.objects(manifest) if manifests.is_workload(one)]
    main = next((one for one in workloads if place.name in manifests.name_of(one)), (workloads or [{}])[0])
    template, name = dig(main, "spec", "template"), manifests.name_of(main)
    about = dig(said, "chart", "metadata") or {}
    return Release(
        int(said["version"]),
        str(dig(said, "info", "status")),
        hashlib.sha256(manifest.encode()).hexdigest()[:16],
        moment(str(dig(said, "info", "last_deployed"))),
        (images.version_of(template, name) if template else "") or str(about.get("appVersion") or about.get("version")),
        images.main_image(template, name) if template else "",
        f"{manifests.kind_of(main).lower()}/{name}" if template else "",
        f"{about.get('name')}-{about.get('version')}",
    )


def _unpacked(secret: Any) -> dict[str, Any]:
    """Return the record in a Secret: JSON, packed by Helm, in base64 twice."""
    try:
        packed = base64.b64decode(base64.b64decode(dig(secret, "data", "release") or ""))
        if packed.startswith(b"\x1f\x8b"):
            packed = zlib.decompressobj(47).decompress(packed, LARGEST_RECORD)
        said = json.loads(packed)
        if isinstance(said, dict):
            return said
    except (binascii.Error, ValueError, zlib.error):
        pass
    raise ProviderError(f"Helm's record {dig(secret, 'metadata', 'name')} cannot be read.")


def _packed(said: Mapping[str, Any]) -> str:
    text = json.dumps(said, separators=(",", ":"), ensure_ascii=False).encode()
    return base64.b64encode(base64.b64encode(gzip.compress(text))).decode()


def _path(place: Place, number: int) -> str:
    return f"{place.beside('secrets', '/api/v1')}/sh.helm.release.v1.{place.name}.v{number}"


def _now() -> str:
    return str(int(time.time()))


def _ended(access: Access, answer: Any, done: str, doing: str) -> Outcome:
    if not answer.ok:
        return outcomes.outcome(access, answer, doing)
    return Outcome(OutcomeKind.SUCCEEDED, done, status=answer.status)


def following(target: Mapping[str, Any], newest: Mapping[str, Any], number: int) -> dict[str, Any]:
    """Return the record of the revision that comes after the newest one and holds what `target` held."""
    info = {
        "first_deployed": dig(newest, "info", "first_deployed"),
        "last_deployed": datetime.now(UTC).isoformat().replace("+00:00", "Z"),
        "description": f"Rollback to {target['version']}",
        "status": PENDING,
        "notes": dig(target, "info", "notes") or "",
    }
    return {**target, "info": info, "version": number, "apply_method": "ssa"}


def hooks_on(said: Mapping[str, Any], events: Sequence[str]) -> list[str]:
    """Return the names of the hooks that Helm would run at these events."""
    return [str(dig(one, "name")) for one in said.get("hooks") or [] if set(dig(one, "events") or []) & set(events)]
