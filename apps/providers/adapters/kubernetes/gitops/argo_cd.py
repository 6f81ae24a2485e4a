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

from apps.providers.adapters.kubernetes import client
from apps.providers.adapters.kubernetes.gitops.holds import (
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
from apps.providers.adapters.kubernetes.workloads.resources import ROLLOUT, WORKLOAD_KINDS
from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError, Verification, VerificationStatus
from rollback_portal.sdk.declarations import parse_timestamp
from rollback_portal.sdk.outcomes import dig, sanitise_text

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

    def describe_scope(self) -> str:
        others = self._list_other_resources()
        workloads = [
            _format_resource(entry) for entry in others if entry.get("kind") in {*WORKLOAD_TITLES, "Application"}
        ]
        names = workloads[:MAX_LISTED_WORKLOADS]
        counts = Counter(str(entry.get("kind")) for entry in others if _format_resource(entry) not in names)
        names += [f"{kind} ({count})" for kind, count in sorted(counts.items())]
        if names:
            coverage = f", which also covers {', '.join(map(sanitise_text, names))}"
        else:
            coverage = "" if self._resources else " (Argo CD has not listed its resources)"
        return f"Auto-sync is turned off for the whole application{coverage}."

    def build_suspension(self) -> Suspension:
        return Suspension({"spec": {"syncPolicy": {"automated": None}}}, json.dumps(dig(self.body, *AUTOMATED_FIELD)))

    def build_resumption(self) -> MergePatch:
        return {"spec": {"syncPolicy": {"automated": parse_json_object(self.saved_setting)}}}

    def build_sync_termination(self) -> MergePatch:
        """Terminate a running or retrying sync like `argocd app terminate-op`, or withdraw one that has not started."""
        phase = self._last_sync.get("phase")
        if not self.is_syncing or phase == "Terminating":
            return {}
        return {"status": {"operationState": {"phase": "Terminating"}}} if phase == "Running" else {"operation": None}

    def may_hold_other_workloads(self) -> bool:
        """A rolled-back workload differs from Git, so only those that are not in sync can be held."""
        return not self._resources or any(
            entry.get("kind") in WORKLOAD_TITLES and entry.get("status") != "Synced"
            for entry in self._list_other_resources()
        )

    def tolerates_suspension_of(self, child: dict[str, object]) -> bool:
        """Return True if syncing this Application leaves the sync policy of a child Application alone."""
        if "RespectIgnoreDifferences=true" not in (dig(self.body, "spec", "syncPolicy", "syncOptions") or ()):
            return False
        rules = [
            rule
            for rule in dig(self.body, "spec", "ignoreDifferences") or ()
            if child.get("kind") == "Application"
            and rule.get("kind") in ("Application", "*")
            and rule.get("group") in (ROLLOUT.api_group, "*")
            and all(rule.get(key) in (None, "", dig(child, "metadata", key)) for key in ("name", "namespace"))
        ]
        return _is_ignored(rules, AUTOMATED_FIELD)

    def list_risks(self, access: ConnectionConfig) -> list[str]:
        """Check that the ApplicationSet, if there is one, keeps both the suspension and the portal's annotations."""
        metadata = self.body["metadata"]
        owner = next(iter(metadata.get("ownerReferences") or ()), None)
        if owner is None:
            return []
        owner_name = f"{owner['kind']} {owner['name']}"
        reverts = f"may turn auto-sync for {self.title} on again within seconds, which reverts the rollback."
        if owner["kind"] != "ApplicationSet":
            return [f"{owner_name} {reverts}"]
        name = client.require_valid_name(owner["name"], "an ApplicationSet name")
        try:
            generator = client.read_optional(
                access, f"{API_PATH}/namespaces/{metadata['namespace']}/applicationsets/{name}"
            )
        except AccessDeniedError:
            return [f"{owner_name} {reverts} The service account does not have permission to read its settings."]
        rules = [
            rule
            for rule in dig(generator, "spec", "ignoreApplicationDifferences") or ()
            if rule.get("name") in (None, "", metadata["name"])
        ]
        if not _is_ignored(rules, AUTOMATED_FIELD):
            return [f"{owner_name} {reverts} Its ignoreApplicationDifferences does not list /spec/syncPolicy."]
        preserved = dig(generator, "spec", "preservedFields", "annotations") or ()
        annotations = (SUSPENDED_ANNOTATION, HOLDS_ANNOTATION)
        if all(key in preserved or _is_ignored(rules, ("metadata", "annotations", key)) for key in annotations):
            return []
        return [
            f"{owner_name} removes the portal's hold annotations, so auto-sync for {self.title} must be turned on "
            f"again manually. Its preservedFields does not list {' and '.join(annotations)}."
        ]

    def read_git_state(self, access: ConnectionConfig) -> GitState:
        revisions = _list_revisions(dig(self.body, "status", "sync"))
        if not revisions or dig(self.body, "status", "sync", "status") == "Unknown":
            return GitState("", "a revision that Argo CD has not resolved")
        sources = _list_sources(self.body["spec"])
        descriptions = [
            f"revision {revision[:12]} ({source.get('chart') or source.get('targetRevision') or 'HEAD'})"
            for revision, source in zip(revisions, sources, strict=False)
        ]
        return GitState(_build_revision(revisions, sources), sanitise_text(", ".join(descriptions)))

    def read_deployed_revision(self, access: ConnectionConfig) -> str:
        is_synced = dig(self.body, "status", "sync", "status") == "Synced"  # later commits did not affect it
        return self.read_git_state(access).revision if is_synced else self._last_synced_revision

    def is_rolled_back_revision(self, git_state: GitState) -> bool | None:
        """Also compare with the last sync: an unnamed hold has no revision, and someone may have synced manually."""
        if git_state.revision and git_state.revision == self._last_synced_revision and not self._is_synced:
            return True
        verdict = super().is_rolled_back_revision(git_state)
        return False if verdict is None and git_state.revision and self._last_synced_revision else verdict

    def verify_sync(self, access: ConnectionConfig, since: datetime | None) -> Verification:
        git_state, phase = self.read_git_state(access), self._last_sync.get("phase")
        was_attempted = git_state.revision == self._last_synced_revision and not self.is_syncing
        # A parent without self-heal has nothing to sync, and stays out of sync until its child is resumed.
        is_done = self._is_synced or (self.depth > 0 and was_attempted and phase == "Succeeded")
        if is_done and git_state.revision and not self.is_syncing:
            return Verification(VerificationStatus.SATISFIED, f"{self.title} has synced {git_state.description}.")
        finished_at = parse_timestamp(str(self._last_sync.get("finishedAt")))
        is_recent = since is None or (finished_at is not None and finished_at >= since.replace(microsecond=0))
        if was_attempted and phase in ("Failed", "Error"):
            message = (
                f"{self.title} could not sync {git_state.description}: {sanitise_text(self._last_sync.get('message'))}"
            )
            return Verification(VerificationStatus.VIOLATED if is_recent else VerificationStatus.NOT_YET, message)
        return Verification(VerificationStatus.NOT_YET, f"Waiting for {self.title} to sync {git_state.description}.")

    @property
    def _resources(self) -> list[dict[str, Any]]:
        return dig(self.body, "status", "resources") or []

    @property
    def _last_sync(self) -> dict[str, Any]:
        return dig(self.body, "status", "operationState") or {}

    @property
    def _last_synced_revision(self) -> str:
        sync_result = self._last_sync.get("syncResult") or {}
        return _build_revision(
            _list_revisions(sync_result), _list_sources(sync_result) or _list_sources(self.body["spec"])
        )

    @property
    def _is_synced(self) -> bool:
        """Whether the managed objects match Git. Other resources may be out of sync for good, as without pruning."""
        statuses = [entry.get("status") for entry in self._resources if _is_entry_for(entry, self.managed)]
        return set(statuses or [dig(self.body, "status", "sync", "status")]) == {"Synced"}

    def _list_other_resources(self) -> list[dict[str, Any]]:
        return [entry for entry in self._resources if not _is_entry_for(entry, self.managed)]


def format_title(name: str) -> str:
    return f"Argo CD (application {sanitise_text(name.rpartition('_')[2])})"


def get_tracking_name(resource: dict[str, object]) -> str:
    """Return the name of the Application that tracks an object, or "". It is NAMESPACE_NAME outside Argo CD's own."""
    labels = dig(resource, "metadata", "labels") or {}
    tracking_id = str(dig(resource, "metadata", "annotations", TRACKING_ANNOTATION) or "")
    name = tracking_id.partition(":")[0] or labels.get(INSTANCE_LABEL, "")
    managers = [dig(entry, "manager") for entry in dig(resource, "metadata", "managedFields") or []]
    return str(name or (labels.get(GENERIC_INSTANCE_LABEL, "") if FIELD_MANAGER in managers else ""))


def fetch_application(access: ConnectionConfig, tracking_name: str, resource: dict[str, object]) -> Application:
    """Fetch the Application that tracks `resource`. Raises ApplicationUnavailableError, or another ProviderError."""
    own_namespace, _, name = tracking_name.rpartition("_")
    configured = own_namespace or str(access.settings.get(NAMESPACE_SETTING) or "").strip()
    namespaces, denied_path = (configured,) if configured else DEFAULT_NAMESPACES, ""
    if not all(map(client.is_valid_name, (name, *namespaces))):
        raise ApplicationUnavailableError("Its name or namespace is not a valid Kubernetes name.")
    for namespace in namespaces:
        path = f"{API_PATH}/namespaces/{namespace}/applications/{name}"
        try:
            body = client.read_optional(access, path)
        except AccessDeniedError:
            denied_path = denied_path or path
            continue
        if body is None:
            denied_path = ""
            break
        entries = dig(body, "status", "resources")
        if entries and not any(_is_entry_for(entry, [resource]) for entry in entries):
            raise ApplicationUnavailableError(
                f"The application of that name in namespace {namespace} does not list it, so it may be managed from "
                "another cluster."
            )
        return Application(path, body)
    served_resources = dig(client.read_optional(access, API_PATH), "resources") or ()
    if not any(entry.get("name") == "applications" for entry in served_resources):
        raise ApplicationUnavailableError("Argo CD runs in another cluster, where the portal cannot suspend it.")
    if denied_path:
        problem = f"The service account does not have permission to read the application. {format_grant(denied_path)}"
    else:
        problem = f"The application is not in namespace {namespace}, so Argo CD may run in another cluster."
    raise ApplicationUnavailableError(
        f"{problem} If it runs in another namespace, set “Argo CD namespace” in the connection."
    )


def _is_entry_for(entry: dict[str, object], resources: Iterable[dict[str, object]]) -> bool:
    return any(
        (entry.get("kind"), entry.get("namespace"), entry.get("name"))
        == (resource.get("kind"), dig(resource, "metadata", "namespace"), dig(resource, "metadata", "name"))
        for resource in resources
    )


def _is_ignored(rules: Iterable[dict[str, Any]], field: tuple[str, ...]) -> bool:
    """Return True if a rule names the field or one of its parents. Only plain jq paths are understood."""
    prefixes = [field[:length] for length in range(1, len(field) + 1)]
    pointers = {"/" + "/".join(part.replace("/", "~1") for part in prefix) for prefix in prefixes}
    jq_paths = {"." + ".".join(prefix) for prefix in prefixes}
    return any(
        pointers.intersection(rule.get("jsonPointers") or ())
        or jq_paths.intersection(rule.get("jqPathExpressions") or ())
        for rule in rules
    )


def _format_resource(entry: dict[str, object]) -> str:
    return f"{str(entry.get('kind')).lower()}/{entry.get('name')}"


def _list_revisions(status: object) -> list[str]:
    return [revision for revision in dig(status, "revisions") or [dig(status, "revision")] if revision]


def _list_sources(spec: object) -> list[dict[str, Any]]:
    return [source for source in dig(spec, "sources") or [dig(spec, "source")] if dig(source, "repoURL")]


def _build_revision(revisions: list[str], sources: list[dict[str, Any]]) -> str:
    """Include the sources, because a fix can be a changed Helm parameter at the same commit."""
    return f"{','.join(revisions)}/{hash_settings(sources)}" if revisions else ""
