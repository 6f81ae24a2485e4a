"""Which Services stop reaching a workload when its pod template is restored."""

import pytest

from rollback_portal.adapters.kubernetes.workloads.resources import DEPLOYMENT, WorkloadRef
from rollback_portal.adapters.kubernetes.workloads.services import TemplateChange, compare

WEB = WorkloadRef(DEPLOYMENT, "shop", "web")
FITS, FAILS, WARNS = (0, 0), (1, 0), (0, 1)


def container(*ports, name="web", **fields):
    """Return a container. A port is a number, or a (name, number) pair."""
    declared = [
        {"name": port[0], "containerPort": port[1]} if isinstance(port, tuple) else {"containerPort": port}
        for port in ports
    ]
    return {"name": name, "ports": declared, **fields}


def template(*containers, init_containers=(), **labels):
    spec = {"containers": list(containers), "initContainers": list(init_containers)}
    return {"metadata": {"labels": {"app": "web", **labels}}, "spec": spec}


def service(*targets, name="web", **spec):
    ports = [{"port": 80 + index, "targetPort": target} for index, target in enumerate(targets)]
    return {"metadata": {"name": name}, "spec": {"selector": {"app": "web"}, "ports": ports, **spec}}


def count_problems(replaced, restored, *services):
    result = compare(TemplateChange(WEB, replaced, restored), services)
    return len(result.failures), len(result.warnings)


PORT_CASES = {
    "same port": ([container(3000)], [container(3000)], [3000], FITS),
    "moved number": ([container(4000)], [container(3000)], [4000], FAILS),
    "name follows the number": ([container(("http", 4000))], [container(("http", 3000))], ["http"], FITS),
    "renamed": ([container(("http", 3000))], [container(("web", 3000))], ["http"], FAILS),
    "name was added": ([container(("http", 3000))], [container()], ["http"], FAILS),
    "declaration was added": ([container(3000)], [container()], [3000], FITS),
    "never declared": ([container(9090)], [container(9091)], [3000], FITS),
    "name never resolved": ([container(3000)], [container(3000)], ["http"], FITS),
    "already corrected": ([container(4000)], [container(3000)], [3000], FITS),
    "probed but not declared": (
        [container(3000, 9090)],
        [container(9090, readinessProbe={"httpGet": {"port": 3000}})],
        [3000],
        FITS,
    ),
    "only probed": (
        [container(readinessProbe={"tcpSocket": {"port": 4000}})],
        [container(readinessProbe={"tcpSocket": {"port": 3000}})],
        [4000],
        FAILS,
    ),
    "only a sidecar declares a port": (
        [container(3000), container(9090, name="metrics")],
        [container(), container(9090, name="metrics")],
        [3000],
        FITS,
    ),
    "moved to another container": ([container(), container(80, name="proxy")], [container(80)], [80], FITS),
    "proxy was added": ([container(3000), container(80, name="proxy")], [container(3000)], [80], FAILS),
    "proxy was added to an undeclared port": ([container(), container(80, name="proxy")], [container()], [80], FAILS),
    "container was renamed": ([container(3000, name="app")], [container()], [3000], FITS),
    "metrics port was added": ([container(3000, 9090)], [container(3000)], [3000, 9090], WARNS),
    "moved beside a metrics port": ([container(4000, 9090)], [container(3000, 9090)], [4000, 9090], FAILS),
    "renamed beside a metrics port": (
        [container(("http", 3000), 9090)],
        [container(("web", 3000), 9090)],
        ["http", 9090],
        FAILS,
    ),
}


@pytest.mark.parametrize(("replaced", "restored", "targets", "expected"), PORT_CASES.values(), ids=PORT_CASES)
def test_target_port(replaced, restored, targets, expected):
    assert count_problems(template(*replaced), template(*restored), service(*targets)) == expected


@pytest.mark.parametrize(
    ("spec", "expected"),
    [
        ({"clusterIP": "None"}, FITS),
        ({"type": "ExternalName"}, FITS),
        ({"selector": None}, FITS),
        ({"selector": {"app": "cache"}}, FITS),
        ({"ports": [{"port": 4000, "protocol": "UDP"}]}, FITS),
        ({"ports": [{"port": 4000}]}, FAILS),
        ({"selector": {"app": "web", "rollouts-pod-template-hash": "5d8f"}}, FAILS),
        ({"selector": {"app": "web", "statefulset.kubernetes.io/pod-name": "web-0"}}, FAILS),
    ],
)
def test_moved_port_matters_only_to_a_service_that_forwards_to_it(spec, expected):
    assert count_problems(template(container(4000)), template(container(3000)), service(4000, **spec)) == expected


@pytest.mark.parametrize(("version", "expected"), [("2", FAILS), ("1", FITS), ("0", FITS)])
@pytest.mark.parametrize("cluster_ip", ["10.0.0.9", "None"])
def test_selector_must_match_the_restored_labels(version, expected, cluster_ip):
    versioned = service(3000, selector={"app": "web", "version": version}, clusterIP=cluster_ip)
    assert count_problems(template(container(), version="2"), template(container(), version="1"), versioned) == expected


def test_service_for_an_added_port_is_only_a_warning():
    replaced, restored = template(container(3000, ("metrics", 9090))), template(container(3000))
    assert count_problems(replaced, restored, service(3000), service("metrics", name="metrics")) == WARNS


@pytest.mark.parametrize(("restart_policy", "expected"), [("Always", FITS), (None, FAILS)])
def test_init_container_has_ports_only_as_a_sidecar(restart_policy, expected):
    proxy = container(("http", 80), name="proxy", restartPolicy=restart_policy)
    restored = template(container(), init_containers=[proxy])
    assert count_problems(template(container(("http", 80))), restored, service("http")) == expected


def test_moved_port_fails_even_if_another_service_fits():
    services = service(4000), service(3000, name="internal")
    assert count_problems(template(container(4000)), template(container(3000)), *services) == FAILS
