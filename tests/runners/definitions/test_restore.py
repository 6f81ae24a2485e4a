"""Comparing and restoring service definitions. The real Compose reads the files, and the Engine is a fake."""

from __future__ import annotations

import json
import os
import random
import socket
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from rollback_portal.runner.compose.ports import Port, list_listening_ports, parse_ports
from rollback_portal.runner.compose.project import Project
from rollback_portal.runner.targets.base import JobRejectedError
from tests.runners.support.fake_engine import find_compose
from tests.runners.support.shop import SECRET, Shop

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(not find_compose(), reason="The Docker Compose plugin is not installed."),
]


@pytest.fixture
def shop(tmp_path):
    return Shop(tmp_path)


def test_ports_command_and_health_check_last_until_the_undo(shop):
    def define(port, program):
        check = {"test": ["CMD", "probe", str(port), "${TOKEN}"]}
        return {"ports": [f"8080:{port}"], "command": f"{program} --token=${{TOKEN}} $$HOME", "healthcheck": check}

    shop.deploy("1.0", define(3000, "serve"), variables=f"TOKEN={SECRET}-old")
    shop.deploy("2.0", define(4000, "start"), variables=f"TOKEN={SECRET}-new")
    bad = shop.web

    plan = shop.roll_back()
    hold = shop.up()["hold"]

    [risk] = plan["mismatches"]
    assert "ports (earlier 8080:3000, now 8080:4000), command and healthcheck" in risk
    assert (plan["deploy_mode"], hold["blocked_release"], hold["blocked_images"]) == ("held", "", "")
    assert "overrides the ports, command and healthcheck" in hold["reason"]
    assert shop.web == {
        "version": "1.0",
        "ports": ["8080:3000"],
        "command": f"serve --token={SECRET}-new $HOME",
        "variables": {},
        "healthcheck": ["CMD", "probe", "3000", f"{SECRET}-new"],
    }
    assert shop.plan("2.0")["mismatches"] == []
    assert shop.run_job("rollback", **plan["arguments"] | {"release": "2.0"}).exit_code == 0
    assert (shop.web, shop.hold_path.exists()) == (bad, False)


def test_hold_blocks_the_fix_and_says_so(shop):
    shop.deploy("1.0", {"ports": ["8080:3000"]})
    shop.deploy("2.0", {"ports": ["8080:4000"]})
    (shop.directory / "compose.yaml").chmod(0o600)
    shop.roll_back()
    assert shop.hold_path.stat().st_mode & 0o777 == 0o600

    status = shop.deploy("3.0", {"ports": ["8080:4000"]})
    assert (shop.web["version"], shop.web["ports"]) == ("1.0", ["8080:3000"])
    assert status["hold"]["blocked_images"] == "acme/shop:3.0"

    shop.hold_path.unlink()
    assert shop.up()["hold"] is None
    assert (shop.web["version"], shop.web["ports"]) == ("3.0", ["8080:4000"])


def test_restore_is_bound_to_the_reviewed_values(shop):
    shop.deploy("1.0", {"ports": ["8080:3000"]})
    shop.deploy("2.0", {"ports": ["8080:4000"]})
    reviewed = shop.plan()["arguments"]
    shop.write("2.0", {"ports": ["9090:4000"]})

    for arguments in ({"release": "1.0"}, reviewed):
        with pytest.raises(JobRejectedError, match="Plan the rollback again"):
            shop.run_job("rollback", **arguments)
    assert (shop.web["version"], shop.hold_path.exists()) == ("2.0", False)


def test_other_differences_are_notes_without_their_values(shop):
    def define(number):
        return {
            "command": "serve ${TOKEN}",
            "labels": {"same": "1", "team": f"{SECRET}{number}"},
            "environment": {"KEY": f"{SECRET}{number}"},
            "healthcheck": {"test": ["CMD", "probe"], "interval": f"{number}s"},
            "oom_score_adj": number,
            "volumes": [f"/data{number}"],
        }

    proxy = {"image": "proxy:1", "restart": "always"}
    shop.deploy("1.0", define(1), variables=f"TOKEN={SECRET}1", edge=proxy)
    shop.deploy("2.0", define(2), variables=f"TOKEN={SECRET}2", edge=proxy | {"user": SECRET}, extra=proxy)

    plan = shop.roll_back()

    assert (plan["mismatches"], plan["risks"], plan["definition_changes"], plan["deploy_mode"]) == (
        [],
        [],
        [],
        "new_image",
    )
    assert (
        "in command, healthcheck (interval), labels (team), oom_score_adj and volumes (/data1, /data2)." in plan["text"]
    )
    assert "stay different from 1.0: KEY." in plan["text"]
    assert "edge is not rolled back, and stays different from 1.0 in user." in plan["text"]
    assert "not removed: extra." in plan["text"]
    assert (shop.engine.state_directory / "definitions.json").stat().st_mode & 0o777 == 0o600


def test_tag_that_reaches_the_container_through_its_env_file_is_no_difference(shop):
    for version in ("1.0", "2.0"):
        shop.deploy(version, {"env_file": ".env"})
    plan = shop.roll_back()
    assert "stays different" not in plan["text"]
    assert shop.web["variables"]["TAG"].startswith("1.0@")


def test_mount_with_too_many_files_is_a_risk_but_not_said_to_have_changed(tmp_path, monkeypatch):
    monkeypatch.setattr("rollback_portal.runner.compose.mounts.MAX_FILES", 1)
    # The fake Engine cannot open an image.
    monkeypatch.setattr("rollback_portal.runner.compose.mounts.MountInspector._has_changed", lambda *_: False)
    (tmp_path / "site").mkdir()
    shop = Shop(tmp_path, clock=datetime(2100, 1, 1, tzinfo=UTC))
    for version in ("1.0", "2.0"):
        shop.deploy(version, {"volumes": [f"{tmp_path / 'site'}:/site:ro"]})
    text = shop.plan()["text"]
    assert "has too many files to check for changes" in text
    assert "has changed" not in text


def test_health_check_alone_is_restored_only_on_request(shop):
    shop.deploy("1.0", {})
    shop.deploy("2.0", {"healthcheck": {"test": ["CMD", "probe"]}})
    assert shop.plan()["mismatches"] == []
    shop.engine.containers["web"]["State"]["Health"]["Status"] = "unhealthy"
    shop.engine.containers["web"]["Image"] = shop.engine.names["acme/shop:1.0"]  # as after a failed attempt

    assert len(shop.roll_back(restore_configuration=True)["mismatches"]) == 1
    assert shop.web["healthcheck"] is None


@pytest.mark.parametrize("earlier_variables", [["PORT=3000"], []])
def test_variable_that_selects_the_port_follows_it(shop, earlier_variables):
    shop.deploy("1.0", {"ports": ["8080:3000"], "environment": [*earlier_variables, "LIMIT=10"]})
    shop.deploy("2.0", {"ports": ["8080:4000"], "environment": ["PORT=4000", "LIMIT=20"]})

    plan = shop.roll_back()

    assert (shop.web["ports"], shop.web["variables"]) == (["8080:3000"], {"PORT": "3000", "LIMIT": "20"})
    assert "also sets PORT" in plan["mismatches"][0]


OBSTACLES = {
    "takes today's port from a variable": (
        {"web": {"ports": ["8080:${PORT}"], "command": "serve ${PORT}"}, "variables": "PORT=3000"},
        {"web": {"ports": ["8080:${PORT}"], "command": "serve ${PORT}"}, "variables": "PORT=4000"},
    ),
    "something else uses port 80 now": (
        {"web": {"ports": ["80:3000"]}},
        {"web": {}, "edge": {"image": "proxy:1", "ports": ["80:80"]}},
    ),
    "a label names today's port": (
        {"web": {"command": "serve 3000", "labels": {"proxy.port": "3000"}}},
        {"web": {"command": "serve 4000", "labels": {"proxy.port": "4000"}}},
    ),
    "another service connects to today's port": (
        {"web": {"command": "serve 3000"}, "edge": {"image": "proxy:1", "restart": "always", "command": "web:3000"}},
        {"web": {"command": "serve 4000"}, "edge": {"image": "proxy:1", "restart": "always", "command": "web:4000"}},
    ),
    "needs OLD, which no env file sets": (
        {"web": {"command": "serve ${OLD}"}, "variables": f"OLD={SECRET}"},
        {"web": {"command": "start"}},
    ),
    "Compose rejects the earlier values": (
        {"web": {"command": "serve ${OLD:?}"}, "variables": f"OLD={SECRET}"},
        {"web": {"command": "start"}},
    ),
}


@pytest.mark.parametrize("obstacle", OBSTACLES)
def test_restore_that_would_be_worse_than_the_old_tag_is_a_risk_and_is_not_made(shop, obstacle):
    good, bad = OBSTACLES[obstacle]
    shop.deploy("1.0", **good)
    shop.deploy("2.0", **bad)
    before = shop.web

    assert obstacle in shop.roll_back()["mismatches"][0]
    assert (shop.web, shop.hold_path.exists()) == (before | {"version": "1.0"}, False)


def test_todays_ports_are_kept_on_request(shop):
    shop.deploy("1.0", {"ports": ["8080:3000"]})
    shop.deploy("2.0", {"ports": ["127.0.0.1:9090:3000"]})

    assert len(shop.roll_back(keep_definition=True)["mismatches"]) == 1
    assert (shop.web["ports"], shop.hold_path.exists()) == (["9090:3000"], False)


def test_port_that_moved_behind_a_proxy_is_a_risk_but_an_added_one_is_not(shop):
    shop.deploy("1.0", {"expose": [3000]})
    shop.deploy("2.0", {"expose": [3000, 9100]})
    assert shop.plan()["mismatches"] == []

    shop.deploy("3.0", {"expose": [4000]})
    [risk] = shop.plan()["mismatches"]
    assert "is 4000 now, but was 3000 in 1.0" in risk


@pytest.mark.parametrize("has_command", [False, True])
def test_keeping_the_definition_is_advised_only_if_that_keeps_the_port(shop, has_command):
    for version, port in (("1.0", 3000), ("2.0", 4000)):
        command = {"command": f"serve {port}"} if has_command else {}
        shop.deploy(version, {"expose": [port], "healthcheck": {"test": ["CMD", "probe", str(port)]}, **command})

    risks = " ".join(shop.plan()["mismatches"])

    assert "A proxy that uses today's port will not reach it." in risks
    assert ("keep_definition" in risks) is has_command


def test_release_has_the_definition_that_it_last_ran_with(shop):
    first = shop.deploy("1.0", {"ports": ["8080:3000"]})["current"]
    status = shop.deploy("1.0", {"ports": ["80:3000"]})
    assert (status["current"], len(status["releases"])) == (first, 1)
    shop.write("1.0", {"ports": ["81:3000"]})  # not deployed
    shop.run_job("status")

    shop.deploy("2.0", {"ports": ["80:3000"]})
    assert shop.plan()["mismatches"] == []


@pytest.mark.parametrize(("variables", "probed_port"), [({}, "3000"), ({"PORT": "4000"}, "4000")])
def test_health_check_follows_an_unpublished_port_unless_a_variable_keeps_it(shop, variables, probed_port):
    shop.deploy("1.0", {"expose": [3000], "healthcheck": {"test": ["CMD", "3000"]}})
    shop.deploy("2.0", {"expose": [4000], "healthcheck": {"test": ["CMD", "4000"]}, "environment": variables})

    shop.roll_back()

    assert shop.web["healthcheck"] == ["CMD", probed_port]


def test_typing_the_old_tag_does_not_erase_the_definition_that_worked(shop):
    shop.deploy("1.0", {"ports": ["8080:3000"]})
    shop.deploy("2.0", {"ports": ["8080:4000"]})
    shop.deploy("1.0", {"ports": ["8080:4000"]})
    shop.deploy("3.0", {"ports": ["8080:4000"]})

    shop.roll_back()

    assert shop.web["ports"] == ["8080:3000"]


def test_number_in_a_command_is_not_taken_for_a_port(shop):
    shop.deploy("1.0", {"command": "serve --timeout 30"})
    shop.deploy("2.0", {"command": "serve --timeout 60", "environment": {"TTL": "60"}, "labels": {"ttl": "60"}})

    shop.roll_back()

    assert (shop.web["command"], shop.web["variables"]) == ("serve --timeout 30", {"TTL": "60"})


def test_command_is_not_copied_to_a_more_readable_file(shop):
    shop.hold_path.write_text("services: {}\n")
    shop.hold_path.chmod(0o644)
    shop.deploy("1.0", {"command": f"serve {SECRET}"})
    shop.deploy("2.0", {"command": "start"})
    (shop.directory / "compose.yaml").chmod(0o600)

    assert "more users can read" in shop.roll_back()["mismatches"][0]


def test_ports_of_a_shared_network_are_the_applications(shop):
    for version, port in (("1.0", 3000), ("2.0", 4000)):
        vpn = {"image": "proxy:1", "ports": [f"80:{port}"]}
        shop.deploy(version, {"network_mode": "service:vpn"}, vpn=vpn)

    [risk] = shop.plan()["mismatches"]

    assert "is 4000 now, but was 3000" in risk


def test_proxy_with_its_upstream_in_two_variables_keeps_reaching_it(shop):
    for version, port in (("1.0", "3000"), ("2.0", "4000")):
        edge = {"image": "proxy:1", "restart": "always", "environment": {"HOST": "web", "PORT": port}}
        shop.deploy(version, {"command": f"serve {port}"}, edge=edge)

    shop.roll_back()

    assert shop.web["command"] == "serve 4000"


def test_data_store_that_would_lose_its_network_is_a_risk(shop):
    shop.target = replace(shop.target, settings=replace(shop.target.settings, services=()))
    cache = {"image": "proxy:1", "restart": "always", "expose": [6379], "network_mode": "service:web"}
    for version in ("1.0", "2.0"):
        shop.deploy(version, {}, cache=cache)
    cache_container = shop.engine.containers["cache"]

    [risk] = shop.roll_back()["mismatches"]

    assert "The data store cache shares the network of web" in risk
    assert shop.engine.containers["cache"] is cache_container


@pytest.mark.parametrize(
    ("web", "missing", "is_started", "risk_count"),
    [
        ({"ports": ["80:3000"]}, "worker", False, 0),
        ({"ports": ["80:3000"]}, "web", True, 0),
        ({"labels": {"proxy.host": "shop"}}, "web", True, 0),
        ({}, "web", False, 1),
    ],
)
def test_service_without_containers_is_started_only_if_it_receives_requests(shop, web, missing, is_started, risk_count):
    shop.target = replace(shop.target, settings=replace(shop.target.settings, services=("web", "worker")))
    for version in ("1.0", "2.0"):
        shop.deploy(version, web, worker={"image": "acme/shop:${TAG}"})
    del shop.engine.containers[missing]

    plan = shop.roll_back()

    assert (missing in shop.engine.containers, len(plan["mismatches"])) == (is_started, risk_count)


def test_port_from_the_teams_shell_is_restored(shop):
    for version in ("1.0", "2.0"):
        shop.write(version, {"ports": ["${PUBLISHED:-80}:3000"]})
        shop.up(PUBLISHED="8080")

    shop.roll_back()

    assert shop.web["ports"] == ["8080:3000"]


def test_files_edited_before_the_first_poll_are_not_taken_for_the_deployed_ones(shop):
    shop.engine.clock = datetime(2020, 1, 1, tzinfo=UTC)
    shop.write("1.0", {"ports": ["8080:3000"], "command": "serve"})
    shop.engine.compose(["up"], {})
    shop.write("2.0", {"ports": ["8080:4000"], "command": "start"})
    shop.run_job("status")
    shop.up()

    plan = shop.roll_back()

    assert (shop.web["ports"], shop.web["command"]) == (["8080:3000"], "start")
    assert "Only the ports of web were compared" in plan["text"]
    assert "stay different from 1.0: (command)" in plan["text"]


def test_release_without_a_definition_is_a_target_without_a_risk(shop):
    shop.deploy("1.0", {"ports": ["8080:3000"]})
    (shop.engine.state_directory / "definitions.json").unlink()
    shop.deploy("2.0", {"ports": ["8080:4000"]})

    plan = shop.roll_back()

    assert (plan["mismatches"], shop.web["version"]) == ([], "1.0")
    assert "were not compared" in plan["text"]


def test_command_in_the_compose_file_is_restored_when_nothing_else_differs(shop):
    good = shop.deploy("1.0", {"command": "serve"})["current"]
    shop.deploy("1.0", {"command": "start"})

    shop.roll_back(good)

    assert (shop.up()["current"], shop.web["command"]) == (good, "serve")


def test_compose_reads_ports_as_they_are_written(shop):
    generator = random.Random(0)
    ports = {
        Port(
            generator.choice(["", "127.0.0.1", "::1"]),
            generator.choice(["", "8080", "9000-9003"]),
            generator.randint(1, 65535),
            generator.choice(["tcp", "udp"]),
        )
        for _ in range(60)
    }
    shop.write("1.0", {"ports": [str(port) for port in ports]})

    config = json.loads(shop.engine.run(["docker", "compose", "config", "--format=json"], "", {}).data["stdout"])

    assert parse_ports(config["services"]["web"]["ports"]) == sorted(ports)


@pytest.mark.skipif(not os.path.exists("/proc/net/tcp"), reason="Only Linux lists its sockets.")
def test_port_of_a_program_outside_docker_is_taken():
    with socket.create_server(("127.0.0.1", 0)) as server:
        port = Port("", str(server.getsockname()[1]), 80, "tcp")
        assert any(map(port.conflicts_with, list_listening_ports()))


@pytest.mark.parametrize("can_print_templates", [True, False])
def test_interpolated_names_are_counted_and_literal_ones_are_named(shop, monkeypatch, can_print_templates):
    def reject_templates(project, text, variables, *options):
        if options:
            raise JobRejectedError("Compose cannot print this project uninterpolated.")
        return preview_config(project, text, variables)

    preview_config = Project.preview_config
    if not can_print_templates:
        monkeypatch.setattr(Project, "preview_config", reject_templates)
    for version, name in (("1.0", "OLD"), ("2.0", "NEW")):
        web = {
            "labels": ["watch.token:${TOKEN}", f"{name.lower()}.label=1"],
            "environment": ["${TOKEN}=1", "TOKEN:${TOKEN}==", f"{name}=1"],
            "annotations": ["${TOKEN}=1"],
            "sysctls": ["${TOKEN}=1"],
            "extra_hosts": ["${TOKEN}:10.0.0.1"],
            "logging": {"options": {"token": "${TOKEN}"}},
            "volumes": ["TOKEN=${TOKEN}"],
        }
        proxy = {"image": "proxy:1", "env_file": "proxy.env", "labels": ["${TOKEN}"]}
        (shop.directory / "proxy.env").write_text(f"PROXY_{name}=1\n")
        status = shop.deploy(version, web, proxy=proxy, variables=f"TOKEN={SECRET}_{name}")

    notes = shop.plan()["text"]
    refusals = shop.run_job("preflight", release="1.0", restore_configuration=True).data["refusals"]

    assert SECRET not in repr(shop.results)
    assert "labels (new.label, old.label, 2 hidden names), logging (options)" in notes
    assert "environment (PROXY_NEW, PROXY_OLD) and labels (2 hidden names)" in notes
    assert "stay different from 1.0: NEW, OLD, 4 hidden names." in notes
    assert "NEW, OLD" in refusals[0]
    earlier, later = status["configurations"].values()
    assert len(earlier.keys() ^ later.keys()) == 6, "the portal can still tell which variables differ"
    assert {"OLD", "NEW"} < earlier.keys() | later.keys()


def test_names_are_found_in_files_that_only_compose_can_locate(shop):
    for version, name in (("1.0", "OLD"), ("2.0", "NEW")):
        base = {"services": {"base": {"image": "proxy:1", "labels": [f"{name.lower()}.label=1"]}}}
        (shop.directory / "live.yaml").write_text(json.dumps(base))
        (shop.directory / "live.env").write_text(f"{name}=1\n")
        proxy = {"extends": {"file": str(shop.directory / "live.yaml"), "service": "base"}, "env_file": "${STAGE}.env"}
        shop.deploy(version, {}, proxy=proxy, variables="STAGE=live")

    assert "environment (NEW, OLD) and labels (new.label, old.label)" in shop.plan()["text"]
