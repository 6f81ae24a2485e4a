"""Restore a ConfigMap or Secret from a copy, since Kubernetes keeps no history of them.

The source is another object of the same kind or, for a ConfigMap that was edited manually, the last `kubectl apply`.
The current content is backed up under another name first. Plans never contain the content.
"""

from __future__ import annotations

import hashlib
import json
import re
from dataclasses import dataclass
from datetime import UTC, datetime

from rollback_portal.adapters.kubernetes import client, field_ownership, outcomes
from rollback_portal.adapters.kubernetes.action_handler import KubernetesActionHandler
from rollback_portal.adapters.kubernetes.actions import RESTART
from rollback_portal.adapters.kubernetes.client import PatchOperation
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    Observation,
    ObservedState,
    Outcome,
    OutcomeKind,
    ProviderError,
    ResolvedParameters,
    Verification,
    VerificationStatus,
)
from rollback_portal.sdk.outcomes import dig, sanitise_text

LAST_APPLIED = "last applied"  # used as the source name
COPY_OF_LABEL = "rollback-portal/copy-of"
MAX_LABEL_LENGTH = 63
MAX_LISTED_KEYS = 20
RESOURCE_PLURALS = {"configmap": "configmaps", "cm": "configmaps", "secret": "secrets"}
Content = dict[str, dict[str, str]]


@dataclass(frozen=True)
class ConfigObject:
    """A ConfigMap or Secret as returned by the API."""

    collection_path: str
    body: dict[str, object]

    @property
    def name(self) -> str:
        return str(dig(self.body, "metadata", "name"))

    @property
    def version(self) -> str:
        """The UID and resourceVersion, which are unique even across recreated objects of the same name."""
        return f"{dig(self.body, 'metadata', 'uid')}/{dig(self.body, 'metadata', 'resourceVersion')}"

    @property
    def content(self) -> Content:
        return {name: dig(self.body, name) or {} for name in ("data", "binaryData")}


@dataclass(frozen=True)
class RestoreSource:
    """The content to restore, with the name and version of its source."""

    name: str
    version: str
    content: Content


def resolve_parameters(access: ConnectionConfig, call: ActionCall) -> ResolvedParameters:
    """Choose the source to restore from and pin its version. Raises ProviderError if there is none."""
    current = _read_object(access, call.parameters["configuration"])
    restore_source = _resolve_source(access, call, current)
    changed_keys: set[str] = set()
    for section, source_values in restore_source.content.items():
        current_values = current.content[section]
        all_keys = source_values.keys() | current_values.keys()
        changed_keys.update(key for key in all_keys if source_values.get(key) != current_values.get(key))

    listed_keys = sorted(changed_keys)[:MAX_LISTED_KEYS]
    keys_text = ", ".join(listed_keys) or "none"
    source_text = "the last kubectl apply" if restore_source.name == LAST_APPLIED else restore_source.name
    summary = f"{current.name} will be restored from {source_text}. Changed keys: {keys_text}."
    restart_warning = (
        f"Running pods keep the configuration they read at startup. Add a “{RESTART.name}” step after this one."
    )
    return ResolvedParameters(
        {"copy": restore_source.name, "version": restore_source.version},
        (("ok", summary), ("warning", restart_warning)),
    )


def observe(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None = None) -> Observation:
    """Report whether the object has the source's content."""
    current = _read_object(access, call.parameters["configuration"])
    is_restored = current.content == _resolve_source(access, call, current).content
    state = ObservedState.DESIRED if is_restored else ObservedState.OTHER
    verb = "matches" if is_restored else "does not match"
    summary = f"{current.name} {verb} the content to restore."
    return Observation(state, summary, identity={"version": current.version}, as_of=datetime.now(UTC))


def apply(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Back up the current content, then restore the source's, with optimistic locking on resourceVersion."""
    current = _read_object(access, call.parameters["configuration"])
    source = _resolve_source(access, call, current)
    return outcomes.run_in_sequence(
        lambda: _create_backup(access, attempt, current),
        lambda: _restore_content(access, attempt, current, source),
    )


def _create_backup(access: ConnectionConfig, attempt: AttemptContext, current: ConfigObject) -> Outcome | None:
    """Back up the ConfigMap or Secret. Return the request's outcome, or None if the backup already exists."""
    # The name is the same on every attempt, so that a retry cannot create a second backup.
    run_name = (attempt.run or attempt.marker).lower()
    suffix = re.sub("[^a-z0-9]+", "-", run_name).strip("-")
    backup_name = f"{current.name[:180]}-before-{suffix[:60]}"  # truncated to fit the limit of 253 characters
    type_fields = {name: current.body[name] for name in ("apiVersion", "kind", "type") if current.body.get(name)}
    metadata = {"name": backup_name, "labels": {COPY_OF_LABEL: current.name[:MAX_LABEL_LENGTH]}}
    body = {**type_fields, **current.content, "metadata": metadata}

    response = client.API.mutate(client.resolve_config(access), attempt, "POST", current.collection_path, body=body)
    if response.status == 409:  # AlreadyExists
        return None
    if not response.ok:
        return outcomes.build_failure(access, response, f"back up {current.name}")
    return Outcome(OutcomeKind.SUCCEEDED, f"Backed up {current.name} as {backup_name}.", status=response.status)


def _restore_content(
    access: ConnectionConfig, attempt: AttemptContext, current: ConfigObject, source: RestoreSource
) -> Outcome:
    """Replace the object's content with the source's, unless the object has changed since it was read."""
    _uid, _, resource_version = current.version.partition("/")  # "<uid>/<resourceVersion>"
    # Sending the resourceVersion that was read makes the API server reject the patch if it is out of date.
    operations = [PatchOperation(op="replace", path="/metadata/resourceVersion", value=resource_version)]
    for section, values in source.content.items():
        operations.append(PatchOperation(op="add", path=f"/{section}", value=values))

    path = f"{current.collection_path}/{current.name}"
    response, warning = field_ownership.patch(access, attempt, path, current.body, operations)
    if not response.ok:
        return outcomes.build_failure(access, response, f"restore {current.name}")
    return Outcome(OutcomeKind.SUCCEEDED, f"Restored {current.name}.{warning}", status=response.status)


def verify(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Verification:
    """Verify that the object has the source's content. Raises ProviderError."""
    observation = observe(access, call)
    is_restored = observation.state is ObservedState.DESIRED
    reading_state = "done" if is_restored else "failed"
    return Verification(
        VerificationStatus.SATISFIED if is_restored else VerificationStatus.VIOLATED,
        observation.summary,
        ((reading_state, observation.summary),),
    )


def _read_object(access: ConnectionConfig, reference: object) -> ConfigObject:
    """Fetch the object for a reference such as “configmap/web”. Raises ProviderError."""
    kind, slash, name = str(reference).strip().partition("/")
    plural = RESOURCE_PLURALS.get(kind.lower().removesuffix("s"))
    if not slash or plural is None:
        raise ProviderError(f"Invalid reference “{sanitise_text(reference)}”: expected configmap/NAME or secret/NAME.")
    namespace = client.require_valid_name(access.settings.get("namespace"), "a namespace")
    collection_path = f"/api/v1/namespaces/{namespace}/{plural}"
    name = client.require_valid_name(name, "a name")
    body = client.get_json(access, f"{collection_path}/{name}")
    return ConfigObject(collection_path, body)


def _resolve_source(access: ConnectionConfig, call: ActionCall, current: ConfigObject) -> RestoreSource:
    """Return the content to restore a ConfigMap or Secret from. Raises ProviderError if it is missing or changed."""
    requested_name = str(call.parameters.get("copy") or "")
    approved_version = call.parameters.get("version")
    last_applied = _get_last_applied(current)  # the content of the last `kubectl apply`

    # Use the source that the step names. By default, undo any edits since `kubectl apply`, or else use a backup.
    if requested_name == LAST_APPLIED:
        source = last_applied
    elif requested_name:
        _, _, resource_type = current.collection_path.rpartition("/")  # "configmaps" or "secrets"
        requested_object = _read_object(access, f"{resource_type}/{requested_name}")
        source = RestoreSource(requested_object.name, requested_object.version, requested_object.content)
    elif last_applied and last_applied.content != current.content:
        source = last_applied
    else:
        source = _find_latest_backup(access, current)

    if source is None:
        raise ProviderError(
            f"No previous version of {current.name} found in the cluster. Set “copy” to an object that holds "
            "it, or apply the previous manifest."
        )
    if approved_version and approved_version != source.version:
        raise ProviderError(f"{source.name} has changed since the plan was approved. Propose a new rollback.")
    return source


def _get_last_applied(current: ConfigObject) -> RestoreSource | None:
    """Return the content of the last `kubectl apply`, or None if it is not recorded.

    Always None for a Secret: the rollback plan would store a hash of its values, as the source's version.
    """
    annotation = dig(current.body, "metadata", "annotations", field_ownership.LAST_APPLIED_ANNOTATION)
    if not annotation or current.collection_path.endswith("secrets"):
        return None
    try:
        manifest = json.loads(annotation)
    except ValueError:
        return None
    version = hashlib.sha256(annotation.encode()).hexdigest()[:16]
    content = ConfigObject(current.collection_path, manifest).content
    return RestoreSource(LAST_APPLIED, version, content)


def _find_latest_backup(access: ConnectionConfig, current: ConfigObject) -> RestoreSource | None:
    selector = f"{COPY_OF_LABEL}={current.name[:MAX_LABEL_LENGTH]}"
    backups = client.list_items(access, current.collection_path, {"labelSelector": selector})
    latest = max(backups, key=lambda backup: str(dig(backup, "metadata", "creationTimestamp")), default=None)
    if not latest:
        return None
    copy = ConfigObject(current.collection_path, latest)
    return RestoreSource(copy.name, copy.version, copy.content)


RESTORE_HANDLER = KubernetesActionHandler(observe, apply, verify, resolve_parameters=resolve_parameters)
