"""Check that the Services which reached a workload's replaced pods also reach the restored ones.

A ready pod is an endpoint of every Service that selects it, so only labels and ports need comparing. They are compared
between the two pod templates: a Service that fits neither is not the rollback's doing, and a container may listen on
ports that it does not declare.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from rollback_portal.adapters.kubernetes import client
from rollback_portal.adapters.kubernetes.workloads import argo_rollouts
from rollback_portal.adapters.kubernetes.workloads.resources import WorkloadRef
from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.contract import ConnectionConfig, ResolvedParameters, Verification, VerificationStatus
from rollback_portal.sdk.outcomes import dig

Service = Mapping[str, object]

# Controllers add these to the pods of every revision. Argo Rollouts also updates its hash in the Service.
CONTROLLER_LABELS = (
    argo_rollouts.TEMPLATE_HASH_LABEL,
    "statefulset.kubernetes.io/pod-name",
    "apps.kubernetes.io/pod-index",
)
PROBES = ("startupProbe", "readinessProbe", "livenessProbe")
UNCHECKED_MESSAGE = "Whether Services reach the restored pods was not checked, because the portal cannot list Services."


class ServiceKey(NamedTuple):
    namespace: str
    name: str


class TemplateChange(NamedTuple):
    """A workload's pod templates before and after a step."""

    workload: WorkloadRef
    replaced: object
    restored: object


class TargetPort(NamedTuple):
    """Where a Service sends the traffic of one port: to a port's name, or to a number."""

    value: str | int
    protocol: str


class ContainerPort(NamedTuple):
    """A port that a container declares or probes."""

    container: str
    name: str
    number: int
    protocol: str

    def __str__(self) -> str:
        return f"{self.number} ({self.name})" if self.name else str(self.number)

    def receives(self, target: TargetPort) -> bool:
        return self.protocol == target.protocol and target.value in (self.name, self.number)


@dataclass
class ServiceCheck:
    """`failures` cut the restored pods off. `warnings` concern a port that they never had, such as one for metrics."""

    failures: list[str] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)
    is_complete: bool = True

    def add_to_plan(self, resolved: ResolvedParameters) -> ResolvedParameters:
        warnings = self.warnings if self.is_complete else [*self.warnings, UNCHECKED_MESSAGE]
        if self.failures:
            warnings = [*warnings, "This step is not verified until the Services that no longer fit are corrected."]
        notes = (*resolved.notes, *(("warning", warning) for warning in warnings))
        return replace(resolved, notes=notes, mismatches=(*resolved.mismatches, *self.failures))

    def add_to_verification(self, passed: Verification) -> Verification:
        """Extend a passed verification. A mismatch is not final, so that correcting the Service ends the step."""
        if self.failures:
            readings = (*passed.readings, *(("failed", failure) for failure in self.failures))
            return Verification(VerificationStatus.NOT_YET, " ".join([passed.message, *self.failures]), readings)
        remarks = self.warnings if self.is_complete else [*self.warnings, UNCHECKED_MESSAGE]
        readings = (*passed.readings, *(("done", remark) for remark in remarks))
        return replace(passed, message=" ".join([passed.message, *remarks]), readings=readings)


def check(
    access: ConnectionConfig,
    changes: Sequence[TemplateChange],
    planned_services: Mapping[ServiceKey, Service | None] | None = None,
) -> ServiceCheck:
    """Compare the changes with the Services in their namespaces. Raises ProviderError if a retry may help.

    `planned_services` are those that the step restores with the pods, or deletes (None). They are taken to fit.
    """
    planned = planned_services or {}
    result = ServiceCheck()
    for namespace in sorted({change.workload.namespace for change in changes}):
        try:
            listed = client.list_items(access, f"/api/v1/namespaces/{namespace}/services")
        except AccessDeniedError:
            result.is_complete = False
            continue
        unchanged = [service for service in listed if ServiceKey(namespace, _get_name(service)) not in planned]
        restored = [service for key, service in planned.items() if service and key.namespace == namespace]
        for change in changes:
            if change.workload.namespace == namespace:
                compared = compare(change, unchanged, restored)
                result.failures += compared.failures
                result.warnings += compared.warnings
    return result


def compare(change: TemplateChange, unchanged: Sequence[Service], restored: Sequence[Service] = ()) -> ServiceCheck:
    """Return how the `unchanged` Services fit the replaced pods but not the restored ones."""
    result = ServiceCheck()
    selecting = [service for service in (*unchanged, *restored) if _selects(service, change.restored)]
    all_targets = [target for service in selecting for target in _list_targets(service)]
    restored_ports = _list_ports(change.restored)
    is_reached = any(port.receives(target) for port in restored_ports for target in all_targets)
    for service in unchanged:
        if not _selects(service, change.replaced):
            continue
        name = _get_name(service)
        if service not in selecting:
            labels = _get_labels(change.restored)
            missing = [f"{key}={value}" for key, value in _get_selector(service).items() if labels.get(key) != value]
            result.failures.append(
                f"Service {name} selects {', '.join(missing)}, which the restored pods of {change.workload} lack. "
                "Change the Service's selector once they are ready."
            )
            continue
        targets = _list_targets(service)
        lost_targets = [target for target in targets if _is_lost(target, change)]
        has_other_target = len(lost_targets) < len(targets)
        for target in lost_targets:
            ports = ", ".join(dict.fromkeys(str(port) for port in restored_ports)) or "none"
            mismatch = (
                f"Service {name} sends traffic to port {target.value}, which the restored pods of {change.workload} "
                f"do not declare. Their ports: {ports}."
            )
            if (is_reached or has_other_target) and not _has_moved(target, change, targets):
                result.warnings.append(f"{mismatch} The replaced revision added that port.")
            else:
                result.failures.append(f"{mismatch} Change the Service's targetPort once they are ready.")
    return result


def _is_lost(target: TargetPort, change: TemplateChange) -> bool:
    """Return True if the replaced pods had this port, and the template shows that the restored ones do not."""
    replaced_port = next((port for port in _list_ports(change.replaced) if port.receives(target)), None)
    restored_ports = _list_ports(change.restored)
    if replaced_port is None or any(port.receives(target) for port in restored_ports):
        return False
    if isinstance(target.value, str):  # a name resolves only if it is declared
        return True
    # A container that declares no port may listen on any. A container that is gone may only have been renamed.
    restored_names = [dig(container, "name") for container in _list_containers(change.restored)]
    if replaced_port.container in restored_names:
        return any(port.container == replaced_port.container for port in restored_ports)
    return bool(restored_ports) or len(restored_names) < len(_list_containers(change.replaced))


def _has_moved(lost: TargetPort, change: TemplateChange, targets: Sequence[TargetPort]) -> bool:
    """Return True if the restored pods have a port in place of the lost one that the Service does not send to."""
    unchanged_numbers = {port.number for port in _list_ports(change.replaced) if not port.receives(lost)}
    return any(
        port.number not in unchanged_numbers and not any(map(port.receives, targets))
        for port in _list_ports(change.restored)
    )


def _selects(service: Service, template: object) -> bool:
    if dig(service, "spec", "type") == "ExternalName" or dig(service, "metadata", "deletionTimestamp"):
        return False
    selector = _get_selector(service)
    return bool(selector) and selector.items() <= _get_labels(template).items()


def _get_selector(service: Service) -> dict[str, object]:
    selector = dig(service, "spec", "selector") or {}
    return {key: value for key, value in selector.items() if key not in CONTROLLER_LABELS}


def _get_labels(template: object) -> dict[str, object]:
    return dig(template, "metadata", "labels") or {}


def _get_name(service: Service) -> str:
    return str(dig(service, "metadata", "name"))


def _list_targets(service: Service) -> list[TargetPort]:
    if dig(service, "spec", "clusterIP") == "None":  # headless: clients get the pods' addresses and choose the port
        return []
    targets = [
        TargetPort(dig(port, "targetPort") or dig(port, "port"), dig(port, "protocol") or "TCP")
        for port in dig(service, "spec", "ports") or []
    ]
    return list(dict.fromkeys(targets))


def _list_containers(template: object) -> list[object]:
    """Return the containers that keep running, which includes init containers that are sidecars."""
    init_containers = dig(template, "spec", "initContainers") or []
    sidecars = [container for container in init_containers if dig(container, "restartPolicy") == "Always"]
    return [*(dig(template, "spec", "containers") or []), *sidecars]


def _list_ports(template: object) -> list[ContainerPort]:
    return [port for container in _list_containers(template) for port in _iter_container_ports(container)]


def _iter_container_ports(container: object) -> Iterator[ContainerPort]:
    container_name = str(dig(container, "name"))
    declared = [
        ContainerPort(
            container_name, dig(port, "name") or "", dig(port, "containerPort"), dig(port, "protocol") or "TCP"
        )
        for port in dig(container, "ports") or []
    ]
    yield from declared
    # A probe shows that the container listens on a port, even if it does not declare it.
    for probe in PROBES:
        for handler in ("httpGet", "tcpSocket", "grpc"):
            number = dig(container, probe, handler, "port")
            if isinstance(number, int) and not any(port.receives(TargetPort(number, "TCP")) for port in declared):
                yield ContainerPort(container_name, "", number, "TCP")
