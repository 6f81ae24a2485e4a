"""Flux: suspend a HelmRelease, or exclude one object from a Kustomization or from drift correction.

helm-controller upgrades over any Helm revision that it did not write, whatever `driftDetection` says, so a Helm
rollback must suspend the HelmRelease itself.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, ClassVar

from rollback_portal.adapters.kubernetes import client, outcomes
from rollback_portal.adapters.kubernetes.gitops.holds import (
    GitState,
    HoldTarget,
    MergePatch,
    Suspension,
    format_grant,
    hash_settings,
    may_patch,
)
from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.contract import (
    AttemptContext,
    ConnectionConfig,
    Outcome,
    OutcomeKind,
    Verification,
    VerificationStatus,
)
from rollback_portal.sdk.outcomes import dig, sanitise_text

REQUESTED_AT_ANNOTATION = "reconcile.fluxcd.io/requestedAt"
TRANSIENT_REASONS = frozenset({"DependencyNotReady", "Progressing", "ProgressingWithRetry"})


@dataclass(frozen=True)
class FluxKind:
    """A Flux API kind. `versions` are tried in order. `exclusion` is the annotation that makes it skip an object."""

    title: str
    group: str
    plural: str
    versions: tuple[str, ...] = ("v1", "v1beta2")
    exclusion: str = ""


KUSTOMIZATION = FluxKind(
    "Kustomization", "kustomize.toolkit.fluxcd.io", "kustomizations", exclusion="kustomize.toolkit.fluxcd.io/reconcile"
)
HELM_RELEASE = FluxKind(
    "HelmRelease",
    "helm.toolkit.fluxcd.io",
    "helmreleases",
    ("v2", "v2beta2", "v2beta1"),
    exclusion="helm.toolkit.fluxcd.io/driftDetection",
)
SOURCE_KINDS = {
    title: FluxKind(title, "source.toolkit.fluxcd.io", plural)
    for title, plural in (
        ("GitRepository", "gitrepositories"),
        ("OCIRepository", "ocirepositories"),
        ("Bucket", "buckets"),
        ("HelmChart", "helmcharts"),
    )
}


@dataclass(frozen=True)
class FluxRef:
    kind: FluxKind
    namespace: str
    name: str

    def __str__(self) -> str:
        return f"Flux ({self.kind.title} {self.namespace}/{self.name})"

    def get_path(self, body: object = None) -> str:
        """Return the API path, in the version of `body` if given."""
        api_version = dig(body, "apiVersion") or f"{self.kind.group}/{self.kind.versions[0]}"
        return f"/apis/{api_version}/namespaces/{self.namespace}/{self.kind.plural}/{self.name}"

    def fetch(self, access: ConnectionConfig) -> Any:
        """Return the object, or None if it does not exist. Raises ProviderError (AccessDeniedError if denied)."""
        for version in self.kind.versions:
            path = self.get_path({"apiVersion": f"{self.kind.group}/{version}"})
            if body := client.read_optional(access, path):
                return body
        return None

    def fetch_if_readable(self, access: ConnectionConfig) -> Any:
        """Return the object, or None if it does not exist or access is denied. Raises ProviderError."""
        try:
            return self.fetch(access)
        except AccessDeniedError:
            return None


@dataclass(frozen=True)
class HelmRelease(HoldTarget):
    """A HelmRelease, suspended with `spec.suspend`."""

    @property
    def title(self) -> str:
        return str(FluxRef(HELM_RELEASE, self.body["metadata"]["namespace"], self.body["metadata"]["name"]))

    @property
    def is_active(self) -> bool:
        return not dig(self.body, "spec", "suspend")

    @property
    def is_suspend_declared(self) -> bool:
        """Whether its manifest says `suspend: false`. Otherwise, applying the manifest leaves a suspension alone."""
        return dig(self.body, "spec", "suspend") is False or self.saved_setting == "false"

    def describe_scope(self) -> str:
        return "The whole HelmRelease is suspended: none of the chart's objects are upgraded or corrected."

    def build_suspension(self) -> Suspension:
        # Save the previous state for resuming: "false" for an explicit `suspend: false`, or "true" if it was unset.
        saved_setting = "false" if dig(self.body, "spec", "suspend") is False else "true"
        return Suspension({"spec": {"suspend": True}}, saved_setting)

    def build_resumption(self) -> MergePatch:
        return {"spec": {"suspend": False if self.is_suspend_declared else None}}

    def list_resume_warnings(self) -> list[str]:
        """helm-controller clears its history when it finds a revision that it did not write."""
        upgrade = dig(self.body, "spec", "upgrade")
        remediation = dig(upgrade, "remediation") or {}
        remediates = remediation.get("retries") or remediation.get("remediateLastFailure")
        only_retries = dig(upgrade, "strategy", "name") == "RetryOnFailure"
        if not remediates or only_retries or remediation.get("strategy") == "uninstall":
            return []
        return [
            f"If its next upgrade fails, {self.title} cannot roll back to a revision that the portal wrote, and stalls "
            "with MissingRollbackTarget. Watch that upgrade, and roll back in the portal if it fails."
        ]

    def read_git_state(self, access: ConnectionConfig) -> GitState:
        return _read_helm_release_state(access, self.body)

    def read_deployed_revision(self, access: ConnectionConfig) -> str:
        return self.read_git_state(access).revision

    def verify_sync(self, access: ConnectionConfig, since: datetime | None) -> Verification:
        return _verify_reconciled(self.title, self.body)


@dataclass(frozen=True)
class ExcludedWorkload(HoldTarget):
    """A workload that its Kustomization or HelmRelease skips because of an annotation."""

    owner: FluxRef = field(kw_only=True)

    @property
    def title(self) -> str:
        return f"{self.owner} for {self.body['kind'].lower()}/{self.body['metadata']['name']}"

    @property
    def is_active(self) -> bool:
        name = self.owner.kind.exclusion
        return self.annotations.get(name) != "disabled" and dig(self.body, "metadata", "labels", name) != "disabled"

    def describe_scope(self) -> str:
        if self.owner.kind is HELM_RELEASE:
            return "Only drift correction of this object is turned off. A new chart or new values still replace it."
        return "Only this object is excluded. The Kustomization keeps applying its other objects, such as ConfigMaps."

    def build_suspension(self) -> Suspension:
        return Suspension({"metadata": {"annotations": {self.owner.kind.exclusion: "disabled"}}}, "true")

    def build_resumption(self) -> MergePatch:
        return {"metadata": {"annotations": {self.owner.kind.exclusion: None}}}

    def read_git_state(self, access: ConnectionConfig) -> GitState:
        """Return what Flux would deploy if it resumed syncing this workload."""
        owner_body = self.owner.fetch_if_readable(access)  # the Kustomization or HelmRelease that manages it
        if owner_body and self.owner.kind is HELM_RELEASE:
            return _read_helm_release_state(access, owner_body)
        source_revision = _read_artifact_revision(access, dig(owner_body, "spec", "sourceRef"), self.owner.namespace)
        revision = source_revision or _get_attempted_revision(owner_body)
        description = f"revision {_shorten(revision)}" if revision else "a revision that Flux has not reported"
        # `postBuild` substitutes variables, which can change what is deployed without changing the revision.
        substitutes_variables = bool(dig(owner_body, "spec", "postBuild"))
        return GitState(revision, description, has_hidden_inputs=substitutes_variables)

    def read_deployed_revision(self, access: ConnectionConfig) -> str:
        if self.owner.kind is HELM_RELEASE:
            return self.read_git_state(access).revision
        return _get_attempted_revision(self.owner.fetch_if_readable(access))

    def list_resume_refusals(self, access: ConnectionConfig) -> list[str]:
        """Return what prevents resuming Flux's sync. `self.owner` is the workload's Kustomization or HelmRelease."""
        owner = self.owner.fetch_if_readable(access)
        path = self.owner.get_path(owner)
        if owner is None or not may_patch(access, path):
            return [f"The portal cannot start and follow a reconciliation of {self.owner}. {format_grant(path)}"]
        if dig(owner, "spec", "suspend"):
            return [f"{self.owner} is suspended, so it would not deploy anything. Resume it first."]
        return []

    def request_sync(self, access: ConnectionConfig, attempt: AttemptContext) -> Outcome | None:
        """Remove the annotation that makes Flux skip the workload, and reconcile its Kustomization or HelmRelease.

        An interrupted attempt is repeated, because the caller removes the portal's own annotations only afterwards.
        """
        owner_path = self.owner.get_path(self.owner.fetch(access))

        def remove_exclusion() -> Outcome | None:
            if not self.is_suspended_by_portal:
                return None
            return self.write(access, attempt, self.build_resumption(), "resume", "Removed the Flux exclusion.")

        def request_reconciliation() -> Outcome:
            patch = {"metadata": {"annotations": {REQUESTED_AT_ANNOTATION: attempt.attempt_id}}}
            response = client.merge_patch(access, attempt, owner_path, patch)
            if not response.ok:
                return outcomes.build_failure(access, response, f"request a reconciliation of {self.owner}")
            return Outcome(OutcomeKind.SUCCEEDED, "Requested a reconciliation.", status=response.status)

        return outcomes.run_in_sequence(remove_exclusion, request_reconciliation)

    def verify_sync(self, access: ConnectionConfig, since: datetime | None) -> Verification:
        return _verify_reconciled(str(self.owner), self.owner.fetch(access))


@dataclass(frozen=True)
class ExcludedParent(ExcludedWorkload):
    """An Application or HelmRelease that Flux would otherwise resume by applying its manifest."""

    annotation_suffix: ClassVar[str] = "-flux"


def get_owner(resource: dict[str, object], kind: FluxKind, default_namespace: str) -> FluxRef | None:
    """Return the Kustomization or HelmRelease that an object's labels name, or None. Raises ProviderError."""
    labels = dig(resource, "metadata", "labels") or {}
    if not labels.get(f"{kind.group}/name"):
        return None
    name = client.require_valid_name(labels[f"{kind.group}/name"], f"a {kind.title} name")
    namespace = client.require_valid_name(labels.get(f"{kind.group}/namespace") or default_namespace, "a namespace")
    return FluxRef(kind, namespace, name)


def _read_helm_release_state(access: ConnectionConfig, body: dict[str, Any]) -> GitState:
    """Return what a HelmRelease would deploy. Its revision combines the fetched chart and a hash of its spec."""
    spec = body["spec"]
    namespace = body["metadata"]["namespace"]
    helm_chart = str(dig(body, "status", "helmChart") or "")  # "namespace/name" of the HelmChart that Flux created
    chart_namespace, _, chart_name = helm_chart.partition("/")
    chart_ref = spec.get("chartRef") or {"kind": "HelmChart", "namespace": chart_namespace, "name": chart_name}
    chart_revision = _read_artifact_revision(access, chart_ref, namespace)
    # Suspending the HelmRelease does not change what it deploys.
    settings_hash = hash_settings({name: value for name, value in spec.items() if name != "suspend"})
    revision = f"{chart_revision}/{settings_hash}" if chart_revision else ""

    description = _describe_helm_release(access, body, chart_revision)
    # Values from a ConfigMap or a Secret can change without changing the revision.
    return GitState(revision, description, has_hidden_inputs=bool(spec.get("valuesFrom")))


def _describe_helm_release(access: ConnectionConfig, body: dict[str, Any], chart_revision: str) -> str:
    """Name the HelmRelease's chart version and, if a Kustomization manages the HelmRelease, its Git commit."""
    # Prefer the spec's version: the fetched chart does not follow it while the HelmRelease is suspended.
    version = sanitise_text(dig(body["spec"], "chart", "spec", "version") or "")
    if version in ("", "*"):  # any version
        chart_version = _shorten(chart_revision) or "(unknown version)"
    else:
        chart_version = f"version {version}"
    description = f"chart {chart_version} with the current values of the HelmRelease"
    if owner := get_owner(body, KUSTOMIZATION, body["metadata"]["namespace"]):
        commit = _get_attempted_revision(owner.fetch_if_readable(access))
        if commit:
            description += f" (revision {_shorten(commit)})"
    return description


def _read_artifact_revision(access: ConnectionConfig, source_ref: object, namespace: str) -> str:
    """Return the latest revision that Flux has fetched for a source, or "" if it cannot be read."""
    kind = SOURCE_KINDS.get(dig(source_ref, "kind"))
    name = dig(source_ref, "name")
    namespace = dig(source_ref, "namespace") or namespace
    if kind is None or not client.is_valid_name(name) or not client.is_valid_name(namespace):
        return ""
    source = FluxRef(kind, namespace, name).fetch_if_readable(access)
    return str(dig(source, "status", "artifact", "revision") or "")


def _get_attempted_revision(body: object) -> str:
    return str(dig(body, "status", "lastAttemptedRevision") or dig(body, "status", "lastAppliedRevision") or "")


def _shorten(revision: str) -> str:
    """Abbreviate the hash in a revision such as main@sha1:0123…."""
    prefix, colon, digest = sanitise_text(revision).rpartition(":")
    return f"{prefix}:{digest[:12]}" if colon else digest


def _verify_reconciled(title: str, body: object) -> Verification:
    """Verify that Flux has handled the latest spec and reconciliation request, and reports the object as ready."""
    status = dig(body, "status") or {}
    conditions = {condition["type"]: condition for condition in status.get("conditions") or ()}
    ready = conditions.get("Ready", {})

    requested_at = dig(body, "metadata", "annotations", REQUESTED_AT_ANNOTATION)
    generation = ready.get("observedGeneration") or status.get("observedGeneration")
    has_handled_spec = generation == dig(body, "metadata", "generation")
    has_handled_request = requested_at is None or requested_at == status.get("lastHandledReconcileAt")
    waiting = Verification(VerificationStatus.NOT_YET, f"Waiting for {title} to reconcile.")
    if not has_handled_spec or not has_handled_request:
        return waiting

    if ready.get("status") == "True":
        revision = _shorten(_get_attempted_revision(body)) or "the current revision"
        return Verification(VerificationStatus.SATISFIED, f"{title} has applied {revision}.")
    has_failed = ready.get("status") == "False" and ready.get("reason") not in TRANSIENT_REASONS
    if not has_failed:
        return waiting

    is_stalled = dig(conditions, "Stalled", "status") == "True"  # otherwise Flux retries
    result = VerificationStatus.VIOLATED if is_stalled else VerificationStatus.NOT_YET
    reason = sanitise_text(ready.get("message"))
    return Verification(result, f"{title} could not reconcile: {reason}")
