"""Find the GitOps controllers that would revert a rollback, including those that would resume a suspended one."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from rollback_portal.adapters.kubernetes import client
from rollback_portal.adapters.kubernetes.gitops import argo_cd, flux
from rollback_portal.adapters.kubernetes.gitops.holds import HoldTarget, format_grant
from rollback_portal.adapters.kubernetes.helm import manifests
from rollback_portal.adapters.kubernetes.workloads.resources import Workload, WorkloadRef, fetch_workload
from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.capabilities.hosting import ProductionPin
from rollback_portal.sdk.contract import ConnectionConfig
from rollback_portal.sdk.outcomes import dig

MAX_PARENT_DEPTH = 10


@dataclass(frozen=True)
class UnreachableController:
    """A controller that the portal cannot suspend. `blocks_rollback` if it is certain to revert one."""

    title: str
    reason: str
    depth: int = 0
    blocks_rollback: bool = False


@dataclass
class Controllers:
    """The controllers of a connection's workloads. `warnings` concern other things that manage them."""

    access: ConnectionConfig
    include_parents: bool = True
    workloads: list[Workload] = field(default_factory=list)
    unreachable: list[UnreachableController] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)
    _targets: dict[str, HoldTarget] = field(default_factory=dict)

    @property
    def targets(self) -> list[HoldTarget]:
        """The objects to hold, outermost parent first."""
        return sorted(self._targets.values(), key=lambda target: -target.depth)

    def build_pin(self, reference: str) -> ProductionPin | None:
        """Return the block on new releases while a rollback of our workloads keeps a controller suspended, or None."""
        titles = [target.title for target in self.targets if target.is_suspended_by_portal and target.own_holds]
        if not titles:
            return None
        reason = f"Suspended until you hand control back to Git: {', '.join(titles)}."
        return ProductionPin(reference, since=None, reason=reason, suspends_gitops=True)

    def add_workload(self, workload: Workload) -> None:
        """Add the Flux or Argo CD controller that manages a workload. Raises ProviderError."""
        self.workloads.append(workload)
        # A rollback changes the pod template, which an Argo Rollout may take from a separate Deployment.
        resource = workload.template_owner
        workload_name = get_holder(workload.ref)
        self._warn_about_operator(resource)
        if flux_owner := _get_flux_owner(resource.body):
            # Flux is stopped by annotating the resource itself, so that it is excluded from syncing.
            self._add(flux.ExcludedWorkload(resource.ref.path, resource.body, owner=flux_owner), workload_name)
        else:
            self._add_application(resource.body, workload_name)  # its Argo CD Application, if it has one

    def _load_release_workloads(self, release: WorkloadRef, objects: Sequence[manifests.Resource]) -> None:
        """Read the workloads that a Helm release's manifests name from the cluster, and add those that exist."""
        unique_refs = dict.fromkeys(manifests.get_workload_refs(objects, release))
        for ref in unique_refs:
            try:
                if body := client.read_optional(self.access, ref.path):
                    self.workloads.append(Workload(ref, body))
            except AccessDeniedError as error:
                self.warnings.append(f"Could not determine what manages {ref}: {error}")

    def add_helm_release(self, release: WorkloadRef, objects: Sequence[manifests.Resource]) -> None:
        """Add the GitOps controllers that manage a Helm release with these manifests. Raises ProviderError."""
        release_name = get_holder(release)
        self._load_release_workloads(release, objects)
        for workload in self.workloads:
            self._warn_about_operator(workload)
            if flux.get_owner(workload.body, flux.KUSTOMIZATION, release.namespace):
                # A Flux Kustomization also applies this workload. A Helm rollback leaves that running, so warn.
                self.warnings += [text for _, text in get_revert_warnings(self.access, workload)]
            else:
                self._add_application(workload.body, release_name)  # its Argo CD Application, if it has one

        # One Flux HelmRelease owns the whole release, so any object that has its labels identifies it.
        workload_bodies = [workload.body for workload in self.workloads]
        resources = [*workload_bodies, *objects]
        owners = (flux.get_owner(resource, flux.HELM_RELEASE, release.namespace) for resource in resources)
        if helm_release := next(filter(None, owners), None):
            self._add_flux_helm_release(helm_release, release_name)

    def _add_flux_helm_release(self, owner: flux.FluxRef, holder: str) -> None:
        """Add a Flux HelmRelease as a target to suspend, or record why it is unreachable."""
        try:
            body = owner.fetch(self.access)
        except AccessDeniedError:
            reason = f"The service account does not have permission to read it. {format_grant(owner.get_path())}"
            self.unreachable.append(UnreachableController(str(owner), reason, blocks_rollback=True))
            return
        if body is None:
            self.unreachable.append(UnreachableController(str(owner), "The HelmRelease is not in this cluster."))
            return
        target = flux.HelmRelease(owner.get_path(body), body)
        is_new = self._add(target, holder)
        # If Git says `suspend: false`, the controller that applies the HelmRelease would resume it, so add that too.
        if is_new and target.is_suspend_declared:
            self._add_parents(target, holder)

    def _add_application(self, resource: dict[str, object], workload_name: str, depth: int = 0) -> None:
        """Add the Argo CD Application that deploys `resource` and, recursively, whatever deploys that Application.

        `resource` is the workload being rolled back or, in a recursive call (`depth` > 0), a child controller.
        """
        name = argo_cd.get_tracking_name(resource)
        if not name:
            return
        try:
            application = argo_cd.fetch_application(self.access, name, resource)
        except argo_cd.ApplicationUnavailableError as error:
            controller = UnreachableController(argo_cd.format_title(name), str(error), depth)
            if controller not in self.unreachable:
                self.unreachable.append(controller)
            return

        manages_a_controller = depth > 0
        if manages_a_controller:
            existing = self._targets.get(application.key)
            if existing and workload_name in existing.holders:
                return  # avoids a cycle: a root Application often manages itself
            if application.tolerates_suspension_of(resource):
                return  # it ignores changes to the child's auto-sync setting, so it can keep running

        application = replace(application, managed=(resource,), depth=depth)
        is_new = self._add(application, workload_name)
        if is_new:
            self._add_parents(application, workload_name)

    def _add_parents(self, child: HoldTarget, workload_name: str) -> None:
        """Add the controller that manages `child` itself, and would undo its suspension by reapplying it from Git."""
        if not self.include_parents or child.depth >= MAX_PARENT_DEPTH:
            return
        # The portal saves the original sync setting whenever it suspends a controller.
        is_suspended_outside_portal = not child.is_active and not child.saved_setting
        if is_suspended_outside_portal:
            return  # the portal has no suspension of its own to protect
        if owner := _get_flux_owner(child.body):
            # Flux is stopped by annotating the child itself, so that it is excluded from syncing.
            self._add(flux.ExcludedParent(child.path, child.body, depth=child.depth + 1, owner=owner), workload_name)
        else:
            self._add_application(child.body, workload_name, child.depth + 1)

    def _add(self, target: HoldTarget, workload_name: str) -> bool:
        """Record that rolling back the workload needs the controller `target` suspended. Return True if that is new.

        Several workloads can lead to the same controller, so their entries are merged.
        """
        existing = self._targets.get(target.key)
        if existing is None:
            existing = replace(target, managed=())  # the merge below adds the Kubernetes objects that it manages
        is_new_workload = workload_name not in existing.holders
        self._targets[target.key] = replace(
            existing,
            holders=(*existing.holders, workload_name) if is_new_workload else existing.holders,
            managed=(*existing.managed, *target.managed),
            depth=max(existing.depth, target.depth),  # a parent must rank above every controller that it manages
        )
        return is_new_workload

    def _warn_about_operator(self, workload: Workload) -> None:
        self.warnings += [
            f"{workload.ref} is owned by {owner['kind']}/{owner['name']}, which may revert this step. Make the change "
            "there instead."
            for owner in dig(workload.body, "metadata", "ownerReferences") or []
            if owner.get("controller")
        ]


def find_controllers(
    access: ConnectionConfig, workloads: Sequence[Workload] = (), *, include_parents: bool = True
) -> Controllers:
    """Find the controllers of `workloads`, by default of the connection's workload. Raises ProviderError."""
    controllers = Controllers(access, include_parents)
    for workload in workloads or [fetch_workload(access)]:
        controllers.add_workload(workload)
    return controllers


def get_holder(ref: WorkloadRef) -> str:
    """Return the name under which a workload's holds are stored."""
    return f"{ref.namespace}/{ref}"


def get_revert_warnings(access: ConnectionConfig, workload: Workload) -> list[tuple[str, str]]:
    """Return a warning if a GitOps controller may revert a step that does not suspend it. Raises ProviderError."""
    # An Argo Rollout may take its pod template from a Deployment, but such a step changes only the Rollout.
    workload_alone = replace(workload, template_source=None)
    controllers = find_controllers(access, [workload_alone], include_parents=False)
    titles = [target.title for target in controllers.targets if target.is_active]
    titles += [controller.title for controller in controllers.unreachable]
    return [
        ("warning", f"{title} syncs from Git and may revert this step. Make the change in Git.") for title in titles
    ]


def _get_flux_owner(resource: dict[str, Any]) -> flux.FluxRef | None:
    namespace = resource["metadata"]["namespace"]
    kustomization = flux.get_owner(resource, flux.KUSTOMIZATION, namespace)
    return kustomization or flux.get_owner(resource, flux.HELM_RELEASE, namespace)
