"""Which services a rollback recreates, restarts or only names."""

from __future__ import annotations

import pytest

from rollback_portal.runner.compose.containers import parse_container
from rollback_portal.runner.compose.dependants import find_dependants
from rollback_portal.runner.compose.project import ProjectConfig, Role
from rollback_portal.runner.compose.roles import Classification
from rollback_portal.runner.compose.state import ProjectState

DEPLOYED_AT, JUST_BEFORE, LATER = "2026-01-01T12:00:00Z", "2026-01-01T11:59:55Z", "2026-01-01T12:00:30Z"
RESTARTS = {"depends_on": {"web": {"condition": "service_started", "restart": True}}}
AWAITS_HEALTH = {"depends_on": {"web": {"condition": "service_healthy", "restart": True}}}
SHARES_NETWORK = {"network_mode": "service:web"}


def service(definition=None, *, role=Role.OTHER, status="running", health="", finished_at=LATER, **host_config):
    state = {"Status": status, "ExitCode": 0, "FinishedAt": finished_at, "Health": health and {"Status": health}}
    details = {
        "Image": "sha256:1",
        "Created": DEPLOYED_AT,
        "RestartCount": 0,
        "State": state,
        "Config": {"Image": "image", "Labels": {}},
        "HostConfig": {"RestartPolicy": {"Name": "always"}, **host_config},
    }
    return definition or {}, role, details


def find(web_health="healthy", **services):
    services = {"web": service(role=Role.APPLICATION, health=web_health), **services}
    state = ProjectState(
        ProjectConfig("shop", {name: definition for name, (definition, _, _) in services.items()}),
        {
            name: [parse_container(details | {"Id": f"id-{name}", "Name": f"/shop-{name}-1"})]
            for name, (_, _, details) in services.items()
        },
        {name: Classification(role, "is confirmed") for name, (_, role, _) in services.items()},
    )
    dependants = find_dependants(state, ["web"])
    return {name: action for action in ("recreated", "restarted", "skipped") for name in getattr(dependants, action)}


@pytest.mark.parametrize(
    ("other", "action"),
    [
        (service(SHARES_NETWORK), "recreated"),
        (service({"ipc": "service:web"}), "recreated"),
        (service({"pid": "service:web"}), "recreated"),
        (service({"volumes_from": ["web:ro"]}), "recreated"),
        (service(NetworkMode="container:shop-web-1"), "recreated"),
        (service(VolumesFrom=["id-web:ro"]), "recreated"),
        (service(RESTARTS), "restarted"),
        (service(RESTARTS, status="restarting"), "restarted"),
        (service({"depends_on": {"web": {"condition": "service_started"}}}), None),
        (service({"network_mode": "service:webhooks"}), None),
        (service(SHARES_NETWORK, role=Role.JOB), None),
        (service(SHARES_NETWORK, role=Role.DATA_STORE), "skipped"),
        (service(RESTARTS, role=Role.DATA_STORE), "skipped"),
        (service(SHARES_NETWORK, status="exited"), "skipped"),
        (service(RESTARTS, status="created"), "skipped"),
        (service(AWAITS_HEALTH, status="exited", finished_at=JUST_BEFORE), "skipped"),
    ],
)
def test_direct_dependant(other, action):
    assert find(other=other).get("other") == action


def test_indirect_dependants_follow_in_any_order():
    actions = find(
        agent=service({"network_mode": "service:proxy"}),
        helper=service({"volumes_from": ["tunnel"]}),
        proxy=service({"depends_on": {"tunnel": {"restart": True}}}),
        tunnel=service(SHARES_NETWORK),
    )

    assert actions == {"tunnel": "recreated", "helper": "recreated", "proxy": "restarted", "agent": "restarted"}


@pytest.mark.parametrize(
    ("proxy", "action"),
    [
        (service(AWAITS_HEALTH, status="exited", finished_at=JUST_BEFORE), "restarted"),
        (service(AWAITS_HEALTH, status="created"), "restarted"),
        (service(AWAITS_HEALTH, status="exited", finished_at=LATER), "skipped"),
        (service(RESTARTS, status="exited", finished_at=JUST_BEFORE), "skipped"),
    ],
)
def test_only_a_service_that_the_failed_deployment_left_down_is_started(proxy, action):
    assert find(web_health="unhealthy", proxy=proxy) == {"proxy": action}
