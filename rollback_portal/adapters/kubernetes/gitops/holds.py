"""Holds: which workloads keep a GitOps controller suspended. They are stored as annotations on the suspended object.

The first hold suspends the controller and releasing the last one resumes it. Every write is conditional on the
object's `resourceVersion`, so concurrent runs cannot lose each other's holds.
"""

from __future__ import annotations

import hashlib
import json
from abc import ABC, abstractmethod
from collections.abc import Mapping
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any, ClassVar, NamedTuple, Self

from rollback_portal.adapters.kubernetes import client, outcomes
from rollback_portal.sdk.contract import AttemptContext, ConnectionConfig, Outcome, OutcomeKind, Verification
from rollback_portal.sdk.outcomes import dig, sanitise_text

SUSPENDED_ANNOTATION = "rollback-portal/held"  # the setting to restore
HOLDS_ANNOTATION = "rollback-portal/holds"  # JSON: {"shop/deployment/web": {"revision": the rolled-back revision}}
UNNAMED_HOLDER = "*"  # earlier versions of the portal wrote only SUSPENDED_ANNOTATION
CONFLICT_DELAY_SECONDS = 1.0

MergePatch = dict[str, Any]


class Suspension(NamedTuple):
    """The patch that suspends a controller, and the setting to save for resuming it."""

    patch: MergePatch
    setting: str


@dataclass(frozen=True)
class GitState:
    """What a controller deploys when it resumes.

    `revision` is comparable with the one in a hold, or "" if unknown. `has_hidden_inputs` means that the deployed
    content can change while `revision` stays the same.
    """

    revision: str
    description: str
    has_hidden_inputs: bool = False


@dataclass(frozen=True)
class HoldTarget(ABC):
    """An object on which a rollback suspends a controller.

    `holders` are this connection's workloads that depend on it. `managed` are the objects that it would revert, and
    `depth` is 0 if those are the workloads themselves, 1 for the parent of such a target, and so on.
    """

    path: str
    body: dict[str, Any]
    holders: tuple[str, ...] = ()
    managed: tuple[dict[str, Any], ...] = ()
    depth: int = 0

    annotation_suffix: ClassVar[str] = ""  # separates two targets on one object

    @property
    @abstractmethod
    def title(self) -> str:
        """The controller's name in messages."""

    @property
    @abstractmethod
    def is_active(self) -> bool:
        """Whether the controller would revert a rollback."""

    @abstractmethod
    def describe_scope(self) -> str:
        """Return what a suspension covers, as sentences for the plan."""

    @abstractmethod
    def build_suspension(self) -> Suspension:
        """Return the change that suspends the controller."""

    @abstractmethod
    def build_resumption(self) -> MergePatch:
        """Return the patch that restores the saved setting."""

    @abstractmethod
    def read_git_state(self, access: ConnectionConfig) -> GitState:
        """Return what the controller would deploy now. Raises ProviderError."""

    @abstractmethod
    def read_deployed_revision(self, access: ConnectionConfig) -> str:
        """Return the revision that a rollback replaces, or "" if unknown. Raises ProviderError."""

    @abstractmethod
    def verify_sync(self, access: ConnectionConfig, since: datetime | None) -> Verification:
        """Verify that the resumed controller has applied Git. Failures before `since` are ignored."""

    @property
    def key(self) -> str:
        return f"{self.path}{self.annotation_suffix}"

    @property
    def annotations(self) -> dict[str, str]:
        return dig(self.body, "metadata", "annotations") or {}

    @property
    def saved_setting(self) -> str:
        return self.annotations.get(SUSPENDED_ANNOTATION + self.annotation_suffix, "")

    @property
    def is_suspended_by_portal(self) -> bool:
        """Whether a rollback suspended it. A suspension by anyone else is never lifted."""
        return not self.is_active and bool(self.saved_setting)

    @property
    def is_syncing(self) -> bool:
        """Whether a sync is in progress that a suspension does not stop."""
        return False

    @property
    def holds(self) -> dict[str, dict[str, Any]]:
        """The rolled-back workloads that keep this GitOps controller suspended, each with its record (a hold)."""
        was_suspended_by_portal = bool(self.saved_setting)  # suspending saves the original sync setting
        if not was_suspended_by_portal:
            return {}
        annotation = self.annotations.get(HOLDS_ANNOTATION + self.annotation_suffix, "")
        stored = parse_json_object(annotation)
        valid_holds = {holder: hold for holder, hold in stored.items() if isinstance(hold, dict)}
        if not valid_holds:  # damaged, or not recorded by an older portal version, so use a wildcard entry
            return {UNNAMED_HOLDER: {}}
        return valid_holds

    @property
    def own_holds(self) -> dict[str, dict[str, Any]]:
        """The records of this connection's workloads, among all those that keep the GitOps controller suspended."""
        holds = self.holds
        # A suspension by an older portal version is a wildcard entry, which matches any workload not in "excludes".
        has_wildcard = UNNAMED_HOLDER in holds
        excluded_workloads = dig(holds, UNNAMED_HOLDER, "excludes") or ()
        own_holds = {}
        for workload_name in self.holders:
            if workload_name in holds:
                own_holds[workload_name] = holds[workload_name]
            elif has_wildcard and workload_name not in excluded_workloads:
                own_holds[UNNAMED_HOLDER] = holds[UNNAMED_HOLDER]
        return own_holds

    @property
    def other_holders(self) -> list[str]:
        """The workloads that keep the controller suspended after this connection's holds are released."""
        return sorted(self.holds.keys() - self.own_holds.keys()) if self.is_suspended_by_portal else []

    @property
    def needs_hold(self) -> bool:
        """Whether the controller is still syncing, or is suspended only on behalf of other workloads."""
        if self.is_active:
            return True
        return self.is_suspended_by_portal and any(holder not in self.holds for holder in self.holders)

    def may_hold_other_workloads(self) -> bool:
        """Return True if an unnamed hold could belong to a workload of another connection."""
        return False

    def build_sync_termination(self) -> MergePatch:
        """Return the patch that stops a sync in progress, or {}."""
        return {}

    def list_risks(self, access: ConnectionConfig) -> list[str]:
        """Return why a hold may not last. Approvers must accept each. Raises ProviderError."""
        return []

    def list_resume_refusals(self, access: ConnectionConfig) -> list[str]:
        """Return why the sync after resuming could not be started or followed. Raises ProviderError."""
        return []

    def list_resume_warnings(self) -> list[str]:
        """Return what the controller does differently in its first sync after a hold."""
        return []

    def request_sync(self, access: ConnectionConfig, attempt: AttemptContext) -> Outcome | None:
        """Ask for a sync, if releasing the hold does not trigger one."""
        return None

    def is_rolled_back_revision(self, git_state: GitState) -> bool | None:
        """Return whether resuming GitOps syncs would redeploy a revision that was rolled back, or None if unknown."""
        if not git_state.revision:
            return None
        # A rollback records the revision that it replaces for each workload, if it can determine it.
        rolled_back_revisions = [record.get("revision") for record in self.own_holds.values()]
        if git_state.revision in rolled_back_revisions:
            if git_state.has_hidden_inputs:
                return None  # inputs outside Git may have changed the content of the same revision
            return True
        if not all(rolled_back_revisions):
            return None  # it could be a revision that was not recorded
        return False

    def is_patchable(self, access: ConnectionConfig) -> bool:
        """Return whether RBAC allows the service account to change the object. Raises ProviderError."""
        return may_patch(access, self.path)

    def refresh(self, access: ConnectionConfig) -> Self:
        """Return the target with the object's current state. Raises ProviderError."""
        return replace(self, body=client.get_json(access, self.path))

    def acquire(self, access: ConnectionConfig, attempt: AttemptContext) -> Outcome | None:
        """Suspend the GitOps controller and stop any running sync. Return None if there is nothing to do.

        Suspension is reference-counted: it lasts while any rolled-back workload has a record (a hold).
        """
        termination = self.build_sync_termination()  # a patch, which is empty if no sync is running
        is_already_suspended = not self.needs_hold  # for these workloads, or by someone other than the portal
        if is_already_suspended:
            if not termination:
                return None
            return self.write(access, attempt, termination, "suspend", f"Asked {self.title} to stop its sync.")

        if self.is_active:
            suspension = self.build_suspension()
        else:  # the portal suspended it for another workload, so keep the sync setting that was saved then
            suspension = Suspension(patch={}, setting=self.saved_setting)
        holds = self._get_retained_holds()
        revision = self.read_deployed_revision(access)  # to detect later whether Git still has the faulty revision
        for workload_name in self.holders:
            holds.setdefault(workload_name, {"revision": revision})
        patch = self._add_hold_annotations(suspension.patch | termination, suspension.setting, holds)
        return self.write(access, attempt, patch, "suspend", f"Suspended {self.title}.")

    def _get_retained_holds(self) -> dict[str, dict[str, object]]:
        """Return the still valid records of the workloads that keep the GitOps controller suspended, by workload."""
        if self.is_active:  # the controller is not suspended, so any stored records are stale
            return {}
        holds = self.holds
        wildcard = holds.pop(UNNAMED_HOLDER, None)  # from an older portal version, which did not name the workload
        if wildcard is not None and self.may_hold_other_workloads():
            # It may belong to another connection, so keep it, but not for our workloads, which get named records.
            excluded = wildcard.get("excludes") or ()
            holds[UNNAMED_HOLDER] = {"excludes": sorted({*excluded, *self.holders})}
        return holds

    def release(self, access: ConnectionConfig, attempt: AttemptContext) -> Outcome | None:
        """Stop keeping the GitOps controller suspended for this connection's workloads, and resume it if no others do.

        Returns None if it is not suspended for any of this connection's workloads.
        """
        if not self.own_holds:
            return None
        if other_workloads := self.other_holders:
            remaining_holds = {name: self.holds[name] for name in other_workloads}
            patch = self._add_hold_annotations(patch={}, setting=self.saved_setting, holds=remaining_holds)
            message = f"Released the hold on {self.title}, which stays suspended for {format_holders(other_workloads)}."
        else:
            # If someone has already resumed it, only the annotations need removing.
            resumption = self.build_resumption() if self.is_suspended_by_portal else {}
            patch = self._add_hold_annotations(resumption, setting="", holds={})
            message = f"Resumed {self.title}."
        return self.write(access, attempt, patch, "resume", message)

    def write(
        self, access: ConnectionConfig, attempt: AttemptContext, patch: MergePatch, verb: str, message: str
    ) -> Outcome:
        """Send a patch that applies only if the object is unchanged since it was read."""
        metadata = {**patch.get("metadata", {}), "resourceVersion": dig(self.body, "metadata", "resourceVersion")}
        response = client.merge_patch(access, attempt, self.path, {**patch, "metadata": metadata})
        if response.status == 409:
            wait = build_wait(f"Could not {verb} {self.title}: it was modified concurrently.", CONFLICT_DELAY_SECONDS)
            return replace(wait, status=response.status)
        if not response.ok:
            return outcomes.build_failure(access, response, f"{verb} {self.title}")
        return Outcome(OutcomeKind.SUCCEEDED, message, status=response.status)

    def _add_hold_annotations(self, patch: MergePatch, setting: str, holds: Mapping[str, object]) -> MergePatch:
        """Extend the merge patch to store a suspension as annotations. An empty value removes its annotation.

        `setting` is the GitOps controller's original sync setting. `holds` has the workloads that it is suspended for.
        """
        annotations = dict(dig(patch, "metadata", "annotations") or {})
        annotations[SUSPENDED_ANNOTATION + self.annotation_suffix] = setting or None
        annotations[HOLDS_ANNOTATION + self.annotation_suffix] = json.dumps(holds, sort_keys=True) if holds else None
        return {**patch, "metadata": {"annotations": annotations}}


def may_patch(access: ConnectionConfig, path: str) -> bool:
    """Return whether RBAC allows a patch of the namespaced object at `path`. Raises ProviderError."""
    _, _apis, group, _version, _namespaces, namespace, plural, name = path.split("/")
    return client.is_allowed(access, namespace, "patch", group, plural, name)


def format_grant(path: str) -> str:
    """Return the instruction to grant access to the namespaced object at `path`."""
    _, _apis, group, _version, _namespaces, namespace, plural, _name = path.split("/")
    return f"Grant get and patch on {plural}.{group} in namespace {namespace} (see the provider's README)."


def format_holders(holders: list[str]) -> str:
    """Name the holders as “deployment/web in namespace shop”."""
    names = []
    for holder in holders:
        if holder == UNNAMED_HOLDER:
            names.append("an earlier rollback of an unknown workload")
        else:
            namespace, _, workload = sanitise_text(holder).partition("/")
            names.append(f"{workload} in namespace {namespace}")
    return ", ".join(names)


def build_wait(message: str, delay_seconds: float) -> Outcome:
    """Return the outcome of an attempt that has to be continued by the next one."""
    return Outcome(OutcomeKind.RETRY_LATER, message, retry_after_seconds=delay_seconds, retryable=True)


def hash_settings(settings: object) -> str:
    """Return a short hash of a JSON value. Helm values may be secret, so only this is stored."""
    return hashlib.sha256(json.dumps(settings, sort_keys=True).encode()).hexdigest()[:12]


def parse_json_object(text: str) -> dict[str, Any]:
    """Return the JSON object in an annotation, or {} if it holds anything else."""
    try:
        value = json.loads(text)
    except ValueError:
        return {}
    return value if isinstance(value, dict) else {}
