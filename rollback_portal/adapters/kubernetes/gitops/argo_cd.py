"""Argo CD: find the Application that manages an object, and suspend its automated sync.

Sources: Argo CD's guides to automated sync, resource tracking and ApplicationSet resource modification, and
`TerminateOperation` in its API server.
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from rollback_portal.adapters.kubernetes import client
from rollback_portal.adapters.kubernetes.gitops.holds import (
    HOLDS_ANNOTATION,
    SUSPENDED_ANNOTATION,
    GitState,
    HoldTarget,
    MergePatch,
    Suspension,
    format_grant,
    hash_settings,
    parse_json_object,
)
from rollback_portal.adapters.kubernetes.workloads.resources import ROLLOUT, WORKLOAD_KINDS
from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError, Verification, VerificationStatus
from rollback_portal.sdk.outcomes import dig, sanitise_text
from rollback_portal.sdk.timestamps import parse_timestamp

API_PATH = ROLLOUT.api_path  # shared by Argo CD and Argo Rollouts
NAMESPACE_SETTING = "argocd_namespace"
DEFAULT_NAMESPACES = ("argocd", "openshift-gitops")
TRACKING_ANNOTATION = "argocd.argoproj.io/tracking-id"
INSTANCE_LABEL = "argocd.argoproj.io/instance"
GENERIC_INSTANCE_LABEL = "app.kubernetes.io/instance"  # the default before Argo CD 3; Helm charts set it too
FIELD_MANAGER = "argocd-controller"
AUTOMATED_FIELD = ("spec", "syncPolicy", "automated")
WORKLOAD_TITLES = frozenset({"CronJob", *(kind.title for kind in WORKLOAD_KINDS)})
MAX_LISTED_WORKLOADS = 10


class ApplicationUnavailableError(ProviderError):
    """The Application that manages an object cannot be read from this cluster."""


@dataclass(frozen=True)
class Application(HoldTarget):
    """An Argo CD Application. Argo CD can suspend only the whole of it."""

    @property
    def title(self) -> str:
        return format_title(str(dig(self.body, "metadata", "name")))

    @property
    def is_active(self) -> bool:
        policy = dig(self.body, *AUTOMATED_FIELD)
        return policy is not None and dig(policy, "enabled") is not False

    @property
    def is_suspended_by_portal(self) -> bool:
        """Whether a rollback removed the policy. `enabled: false` is someone else's decision."""
        return bool(self.saved_setting) and dig(self.body, *AUTOMATED_FIELD) is None

    @property
    def is_syncing(self) -> bool:
        """Whether a sync is queued, running or waiting for a retry."""
        return self.body.get("operation") is not None

    def _summarise_other_resources(self) -> list[str]:
        """Return the names of the first few other workloads, then counts of everything else, such as "Service (2)"."""
        other_resources = self._list_other_resources()
        workload_kinds = {*WORKLOAD_TITLES, "Application"}
        workloads = [entry for entry in other_resources if entry.get("kind") in workload_kinds]
        names = [_format_resource(entry) for entry in workloads[:MAX_LISTED_WORKLOADS]]
        remaining = [entry for entry in other_resources if _format_resource(entry) not in names]
        counts = Counter(str(entry.get("kind")) for entry in remaining)
        return names + [f"{kind} ({count})" for kind, count in sorted(counts.items())]

    def describe_scope(self) -> str:
        labels = self._summarise_other_resources()
        coverage = ""
        if labels:
            coverage = ", which also covers " + ", ".join(sanitise_text(label) for label in labels)
        elif not self._resources:
            coverage = " (Argo CD has not listed its resources)"
        return f"Auto-sync is turned off for the whole application{coverage}."

    def build_suspension(self) -> Suspension:
        return Suspension({"spec": {"syncPolicy": {"automated": None}}}, json.dumps(dig(self.body, *AUTOMATED_FIELD)))

    def build_resumption(self) -> MergePatch:
        return {"spec": {"syncPolicy": {"automated": parse_json_object(self.saved_setting)}}}

    def build_sync_termination(self) -> MergePatch:
        """Terminate a running or retrying sync like `argocd app terminate-op`, or withdraw one that has not started."""
        phase = self._last_sync.get("phase")
        if not self.is_syncing or phase == "Terminating":
            return {}  # nothing to patch
        if phase == "Running":
            return {"status": {"operationState": {"phase": "Terminating"}}}
        return {"operation": None}  # deletes the request for a sync that has not started

    def may_hold_other_workloads(self) -> bool:
        """Return whether this Application may manage another rolled-back workload, which auto-sync would redeploy."""
        if not self._resources:  # Argo CD has not listed them, so it cannot be ruled out
            return True
        # A rolled-back workload shows as out of sync with Git.
        return any(
            entry.get("kind") in WORKLOAD_TITLES and entry.get("status") != "Synced"
            for entry in self._list_other_resources()
        )

    def tolerates_suspension_of(self, child: dict[str, object]) -> bool:
        """Return whether a child Application's auto-sync stays turned off when this parent Application syncs."""
        sync_options = dig(self.body, "spec", "syncPolicy", "syncOptions") or ()
        if "RespectIgnoreDifferences=true" not in sync_options or child.get("kind") != "Application":
            return False
        rules = dig(self.body, "spec", "ignoreDifferences") or ()
        child_rules = [rule for rule in rules if _rule_selects_application(rule, child)]
        return _is_ignored(child_rules, AUTOMATED_FIELD)

    def list_risks(self, access: ConnectionConfig) -> list[str]:
        """Return warnings if this Application's owner could turn auto-sync back on or erase the rollback's record."""
        metadata = self.body["metadata"]
        owners = metadata.get("ownerReferences")
        if not owners:
            return []
        owner = owners[0]  # usually the ApplicationSet that generated it
        owner_name = f"{owner['kind']} {owner['name']}"
        revert_risk = (
            f"{owner_name} may turn auto-sync for {self.title} on again within seconds, which reverts the rollback."
        )
        if owner["kind"] != "ApplicationSet":
            return [revert_risk]

        name = client.require_valid_name(owner["name"], "an ApplicationSet name")
        path = f"{API_PATH}/namespaces/{metadata['namespace']}/applicationsets/{name}"
        try:
            application_set = client.read_optional(access, path)
        except AccessDeniedError:
            return [f"{revert_risk} The service account does not have permission to read its settings."]

        all_rules = dig(application_set, "spec", "ignoreApplicationDifferences") or ()
        # A rule without a name applies to every Application.
        rules = [rule for rule in all_rules if rule.get("name") in (None, "", metadata["name"])]
        if not _is_ignored(rules, AUTOMATED_FIELD):
            return [f"{revert_risk} Its ignoreApplicationDifferences does not list /spec/syncPolicy."]
        return self._list_annotation_risks(application_set, rules, owner_name)

    def _list_annotation_risks(
        self, application_set: object, rules: list[dict[str, Any]], owner_name: str
    ) -> list[str]:
        """Warn if the ApplicationSet would remove the annotations that record how to turn auto-sync on again.

        It keeps those that its `preservedFields` lists, and those that one of its ignore `rules` covers.
        """
        preserved = dig(application_set, "spec", "preservedFields", "annotations") or ()
        annotations = (SUSPENDED_ANNOTATION, HOLDS_ANNOTATION)
        if all(key in preserved or _is_ignored(rules, ("metadata", "annotations", key)) for key in annotations):
            return []
        return [
            f"{owner_name} removes the portal's hold annotations, so auto-sync for {self.title} must be turned on "
            f"again manually. Its preservedFields does not list {' and '.join(annotations)}."
        ]

    def read_git_state(self, access: ConnectionConfig) -> GitState:
        """Return the Git revision that Argo CD wants to deploy, with a description. It is "" if unresolved."""
        revisions = _list_revisions(dig(self.body, "status", "sync"))
        if not revisions or dig(self.body, "status", "sync", "status") == "Unknown":
            return GitState("", "a revision that Argo CD has not resolved")
        sources = _list_sources(self.body["spec"])
        descriptions = []
        for revision, source in zip(revisions, sources, strict=False):
            origin = source.get("chart") or source.get("targetRevision") or "HEAD"
            descriptions.append(f"revision {revision[:12]} ({origin})")
        return GitState(_build_revision(revisions, sources), sanitise_text(", ".join(descriptions)))

    def read_deployed_revision(self, access: ConnectionConfig) -> str:
        """Return the Git revision that the cluster runs: the latest one if it is in sync, else the last synced one."""
        is_synced = dig(self.body, "status", "sync", "status") == "Synced"
        return self.read_git_state(access).revision if is_synced else self._last_synced_revision

    def is_rolled_back_revision(self, git_state: GitState) -> bool | None:
        """Return whether Git is still at the revision that was rolled back, or None if that is unknown.

        Argo CD's last sync is checked first. The base class uses the rollback's own record, which may be outdated.
        """
        can_compare_with_last_sync = git_state.revision and self._last_synced_revision
        if not can_compare_with_last_sync:
            return super().is_rolled_back_revision(git_state)
        is_git_unchanged = git_state.revision == self._last_synced_revision
        if is_git_unchanged and not self._is_synced:
            return True  # only the cluster has changed since the last sync, as it does in a rollback
        matches_recorded_revision = super().is_rolled_back_revision(git_state)
        return bool(matches_recorded_revision)  # unknown counts as False, as the last sync shows no sign of a rollback

    def verify_sync(self, access: ConnectionConfig, since: datetime | None) -> Verification:
        """Verify that Argo CD has synced the current Git revision.

        A failed sync is final only if it ended after `since`. An earlier one may still be retried.
        """
        git_state = self.read_git_state(access)
        phase = self._last_sync.get("phase")
        has_tried_revision = git_state.revision == self._last_synced_revision and not self.is_syncing
        is_parent_application = self.depth > 0  # it manages another Application (“app of apps”)
        # A parent can stay OutOfSync after a successful sync, because the portal turned off its child's auto-sync.
        has_parent_synced = is_parent_application and has_tried_revision and phase == "Succeeded"
        is_up_to_date = self._is_synced or has_parent_synced
        if is_up_to_date and git_state.revision and not self.is_syncing:
            return Verification(VerificationStatus.SATISFIED, f"{self.title} has synced {git_state.description}.")

        if has_tried_revision and phase in ("Failed", "Error"):
            reason = sanitise_text(self._last_sync.get("message"))
            is_final = since is None or self._has_finished_sync_since(since)
            status = VerificationStatus.VIOLATED if is_final else VerificationStatus.NOT_YET
            return Verification(status, f"{self.title} could not sync {git_state.description}: {reason}")
        return Verification(VerificationStatus.NOT_YET, f"Waiting for {self.title} to sync {git_state.description}.")

    def _has_finished_sync_since(self, since: datetime) -> bool:
        finished_at = parse_timestamp(str(self._last_sync.get("finishedAt")))  # in whole seconds
        return finished_at is not None and finished_at >= since.replace(microsecond=0)

    @property
    def _resources(self) -> list[dict[str, Any]]:
        return dig(self.body, "status", "resources") or []

    @property
    def _last_sync(self) -> dict[str, Any]:
        return dig(self.body, "status", "operationState") or {}

    @property
    def _last_synced_revision(self) -> str:
        sync_result = self._last_sync.get("syncResult") or {}
        sources = _list_sources(sync_result) or _list_sources(self.body["spec"])
        return _build_revision(_list_revisions(sync_result), sources)

    @property
    def _is_synced(self) -> bool:
        """Whether the objects relevant to the rollback (`managed`) match Git.

        The Application's other resources are ignored: they can be permanently out of sync, such as if pruning is off.
        """
        statuses = [entry.get("status") for entry in self._resources if _is_entry_for(entry, self.managed)]
        if not statuses:  # fall back to the status of the whole Application
            statuses = [dig(self.body, "status", "sync", "status")]
        return all(status == "Synced" for status in statuses)

    def _list_other_resources(self) -> list[dict[str, Any]]:
        return [entry for entry in self._resources if not _is_entry_for(entry, self.managed)]


def _rule_selects_application(rule: dict[str, object], application: dict[str, object]) -> bool:
    """Return True if an `ignoreDifferences` rule covers the Application. A blank name or namespace matches any."""
    return (
        rule.get("kind") in ("Application", "*")
        and rule.get("group") in (ROLLOUT.api_group, "*")  # Argo CD and Argo Rollouts share an API group
        and rule.get("name") in (None, "", dig(application, "metadata", "name"))
        and rule.get("namespace") in (None, "", dig(application, "metadata", "namespace"))
    )


def format_title(name: str) -> str:
    _namespace, _, application_name = name.rpartition("_")
    return f"Argo CD (application {sanitise_text(application_name)})"


def get_tracking_name(resource: dict[str, object]) -> str:
    """Return the name of the Application that tracks an object, or "".

    An Application outside Argo CD's own namespace is named "<namespace>_<name>".
    """
    labels = dig(resource, "metadata", "labels") or {}
    tracking_id = str(dig(resource, "metadata", "annotations", TRACKING_ANNOTATION) or "")
    annotated_name, _, _ = tracking_id.partition(":")
    name = annotated_name or labels.get(INSTANCE_LABEL, "")
    if name:
        return str(name)

    # Helm charts set the generic label too, so it counts only if Argo CD has written to the object.
    managed_fields = dig(resource, "metadata", "managedFields") or []
    if any(dig(entry, "manager") == FIELD_MANAGER for entry in managed_fields):
        return str(labels.get(GENERIC_INSTANCE_LABEL, ""))
    return ""


def fetch_application(access: ConnectionConfig, tracking_name: str, resource: dict[str, object]) -> Application:
    """Fetch the Argo CD Application that manages the Kubernetes object `resource`.

    `tracking_name` is "<name>" or "<namespace>_<name>". Raises ApplicationUnavailableError, or another ProviderError.
    """
    tracking_namespace, _, name = tracking_name.rpartition("_")
    explicit_namespace = tracking_namespace or str(access.settings.get(NAMESPACE_SETTING) or "").strip()
    namespaces = (explicit_namespace,) if explicit_namespace else DEFAULT_NAMESPACES
    if not all(map(client.is_valid_name, (name, *namespaces))):
        raise ApplicationUnavailableError("Its name or namespace is not a valid Kubernetes name.")

    # Only a denied read moves on to the next namespace. The first readable one decides the result.
    first_denied_path = ""
    for namespace in namespaces:
        path = f"{API_PATH}/namespaces/{namespace}/applications/{name}"
        try:
            body = client.read_optional(access, path)
        except AccessDeniedError:
            first_denied_path = first_denied_path or path
            continue
        if body is None:
            raise ApplicationUnavailableError(_explain_unavailable(access, namespace))
        managed_resources = dig(body, "status", "resources")
        if managed_resources and not any(_is_entry_for(entry, [resource]) for entry in managed_resources):
            raise ApplicationUnavailableError(
                f"The application of that name in namespace {namespace} does not list it, so it may be managed from "
                "another cluster."
            )
        return Application(path, body)
    raise ApplicationUnavailableError(_explain_unavailable(access, namespaces[-1], first_denied_path))


def _explain_unavailable(access: ConnectionConfig, namespace: str, denied_path: str = "") -> str:
    """Explain why an Application could not be read: Argo CD is not installed, access is denied, or it is missing."""
    served_resources = dig(client.read_optional(access, API_PATH), "resources") or ()
    if not any(entry.get("name") == "applications" for entry in served_resources):
        return "Argo CD runs in another cluster, where the portal cannot suspend it."
    if denied_path:
        problem = f"The service account does not have permission to read the application. {format_grant(denied_path)}"
    else:
        problem = f"The application is not in namespace {namespace}, so Argo CD may run in another cluster."
    return f"{problem} If it runs in another namespace, set “Argo CD namespace” in the connection."


def _is_entry_for(entry: dict[str, object], resources: Iterable[dict[str, object]]) -> bool:
    """Return True if an entry in an Application's `status.resources` refers to one of these Kubernetes objects."""
    return any(
        entry.get("kind") == resource.get("kind")
        and entry.get("namespace") == dig(resource, "metadata", "namespace")
        and entry.get("name") == dig(resource, "metadata", "name")
        for resource in resources
    )


def _is_ignored(rules: Iterable[dict[str, Any]], field: tuple[str, ...]) -> bool:
    """Return True if an Argo CD ignore rule names the field or a parent of it, as a JSON Pointer or plain jq path."""
    ignored_pointers: set[str] = set()
    ignored_jq_paths: set[str] = set()
    for rule in rules:
        ignored_pointers.update(rule.get("jsonPointers") or ())
        ignored_jq_paths.update(rule.get("jqPathExpressions") or ())

    pointer = jq_path = ""
    for key in field:
        pointer += "/" + key.replace("/", "~1")  # JSON Pointer escape
        jq_path += "." + key
        if pointer in ignored_pointers or jq_path in ignored_jq_paths:
            return True
    return False


def _format_resource(entry: dict[str, object]) -> str:
    return f"{str(entry.get('kind')).lower()}/{entry.get('name')}"


def _list_revisions(status: object) -> list[str]:
    revisions = dig(status, "revisions") or [dig(status, "revision")]
    return [revision for revision in revisions if revision]


def _list_sources(spec: object) -> list[dict[str, Any]]:
    sources = dig(spec, "sources") or [dig(spec, "source")]
    return [source for source in sources if dig(source, "repoURL")]


def _build_revision(revisions: list[str], sources: list[dict[str, Any]]) -> str:
    """Include the sources, because a fix can be a changed Helm parameter at the same commit."""
    return f"{','.join(revisions)}/{hash_settings(sources)}" if revisions else ""
