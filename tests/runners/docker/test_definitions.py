"""Ports, replicas, dependants and mounts on a real engine. `generated` covers their combinations."""

from __future__ import annotations

import io
import json
import subprocess
import tarfile

import pytest

from apps.rollbacks.models import Rollback
from rollback_portal.instance.terminal import LauncherError
from rollback_portal.runner.compose import mounts
from rollback_portal.sdk.contract import OutcomeKind
from tests.compose.engine_specs import PODMAN
from tests.runners.docker.adapter_host import ATTEMPT, host
from tests.runners.docker.host import ENTRYPOINT, build_layer, build_service
from tests.runners.docker.portal_team import poll, team

__all__ = ["host", "team"]

READINESS_PATH = "/services/shop/environments/production/readiness"
AWAITS_WEB = {"web": {"condition": "service_healthy", "restart": True}}


def build_bridged(image, **fields):
    return build_service(image, **{"network_mode": "bridge", **fields})


def inspect(project, service, template):
    return project.docker("inspect", f"--format={template}", f"{project.directory.name}-{service}-1")


def list_warnings(resolved):
    return " ".join(text for level, text in resolved.notes if level == "warning")


def test_readiness_shows_a_changed_port_and_an_approver_accepts_its_restore(project, team):
    def deploy(version, port):
        project.import_image(f"shop:{version}", version)
        project.write_services(web=build_bridged("shop:${TAG}", ports=[f"48080:{port}"], labels={"release": version}))
        (project.directory / ".env").write_text(f"TAG={version}\n")
        project.up()
        poll()
        team.register(version)
        return {check["code"]: check for check in team.post(READINESS_PATH, {})["checks"]}

    deploy("v1.0", 3000)
    assert "target_mismatch" not in deploy("v1.1", 3000)
    check = deploy("v2.0", 4000)["target_mismatch"]
    assert (check["state"], "earlier 48080:3000, now 48080:4000" in check["message"]) == ("at_risk", True)

    team.roll_back("v1.1")
    project.up()

    assert len(Rollback.objects.get().approval_request.risks) == 1
    assert list(json.loads(inspect(project, "web", "{{json .HostConfig.PortBindings}}"))) == ["3000/tcp"]
    assert (project.get_version(), poll().live.version) == ("v1.1", "v1.1")


@pytest.mark.parametrize("tag", ["${TAG}", "literal"])
def test_worker_that_is_scaled_to_zero_stays_so_and_later_starts_with_the_target(project, host, tag):
    def deploy(version, *options):
        application = build_service(f"shop:{version if tag == 'literal' else tag}", restart="always")
        project.write_services(web=application, worker=application)
        host.write({".env": f"TAG={version}\n"})
        project.docker("compose", "up", "--detach", "--wait", *options)
        return host.fetch_live()

    good = deploy("1.0")
    project.docker("compose", "up", "--detach", "--scale=worker=0")
    assert host.fetch_live() == good
    bad = deploy("2.0", "--scale=worker=0")

    resolved, call = host.plan(good)
    host.run(call)

    assert "ran 1 container of worker" not in list_warnings(resolved), "it last ran with none"
    assert project.docker("compose", "ps", "--all", "--quiet", "worker") == ""
    project.up()
    assert (project.list_versions(), host.fetch_live()) == ({"1.0"}, good)
    host.run(host.plan(bad)[1])
    assert project.list_versions() == {"2.0"}


def test_project_that_was_taken_down_gets_the_replicas_of_its_file(project, host):
    project.write_services(web=build_service("shop:${TAG}", restart="always", deploy={"replicas": 2}))
    good = host.deploy({".env": "TAG=1.0\n"})
    host.deploy({".env": "TAG=2.0\n"})
    project.docker("compose", "down")

    host.run(host.plan(good)[1])

    assert len(project.docker("compose", "ps", "--quiet").split()) == 2


def test_proxy_that_a_failed_deployment_left_stopped_is_started(project, host):
    project.import_image("shop:3.0", "3.0", is_healthy=False)
    project.import_image("proxy:1", "proxy", port=80)
    proxy = build_service("proxy:1", restart="always", depends_on=AWAITS_WEB)
    project.write_services(web=build_service("shop:${TAG}", restart="always"), proxy=proxy)
    good = host.deploy({".env": "TAG=1.0\n"})
    with pytest.raises(LauncherError, match="unhealthy"):
        host.deploy({".env": "TAG=3.0\n"})
    # Compose 2.26 also recreates the dependants of a service that it recreates.
    assert inspect(project, "proxy", "{{.State.Status}}") in ("exited", "created")

    host.run(host.plan(good)[1])

    assert inspect(project, "proxy", "{{.State.Status}} {{.State.Health.Status}}") == "running healthy"


@pytest.mark.engines(PODMAN)
def test_sidecar_that_prevents_a_replacement_is_refused_with_a_remedy(project, host):
    host.configure('services = ["web"]\nroles.tunnel = "other"')
    project.import_image("tunnel:1", "tunnel")
    sidecar = build_service("tunnel:1", network_mode="service:web", restart="always")
    project.write_services(web=build_bridged("shop:${TAG}", restart="always"), tunnel=sidecar)
    good = host.deploy({".env": "TAG=1.0\n"})
    project.docker("compose", "down")
    host.deploy({".env": "TAG=2.0\n"})
    [refusal] = host.plan(good)[0].refusals
    assert "docker compose rm --stop --force tunnel" in refusal

    project.docker("compose", "rm", "--stop", "--force", "tunnel")
    host.run(host.plan(good)[1])
    project.docker("compose", "up", "-d", "tunnel")

    assert (project.get_version(), project.get_version("tunnel")) == ("1.0", "tunnel")


@pytest.mark.skip_engines(PODMAN, reason="Podman cannot recreate a container whose network namespace another one uses.")
def test_sidecar_keeps_its_image_and_its_failure_fails_the_step(project, host):
    def write(image, **fields):
        sidecar = build_service(image, network_mode="service:web", restart="always", **fields)
        web = build_bridged("shop:${TAG}", restart="always", environment={"MODE": "live"})
        project.write_services(web=web, tunnel=sidecar)

    for version in ("1", "2"):
        project.import_image(f"tunnel:{version}", f"tunnel {version}")
    write("tunnel:1")
    good = host.deploy({".env": "TAG=1.0\n"})
    bad = host.deploy({".env": "TAG=2.0\n"})
    write("tunnel:2", labels={"team": "s3cret"})

    resolved, call = host.plan(good)
    host.run(call)

    assert "Recreating tunnel applies edits that were not deployed yet: labels (team)." in list_warnings(resolved)
    assert project.get_version("tunnel") == "tunnel 1"
    assert (
        inspect(project, "tunnel", "{{.HostConfig.NetworkMode}}") == f"container:{inspect(project, 'web', '{{.Id}}')}"
    )

    write("tunnel:1", healthcheck={"test": ["CMD", "/busybox", "false"], "interval": "200ms", "retries": 1})
    host.configure("health_timeout_seconds = 3")
    outcome = host.provider.apply(host.access, host.plan(bad)[1], ATTEMPT)
    assert (outcome.kind, outcome.partial, "tunnel is unhealthy" in outcome.message) == (
        OutcomeKind.REJECTED,
        True,
        True,
    )
    host.assert_no_value_was_sent()


def import_with_files(project, name, files):
    layer = io.BytesIO(build_layer(name))
    with tarfile.open(fileobj=layer, mode="a") as archive:
        for path, content in files.items():
            member = tarfile.TarInfo(path)
            member.size = len(content)
            archive.addfile(member, io.BytesIO(content.encode()))
    command = [
        "docker",
        "import",
        f"--change=ENTRYPOINT {json.dumps(ENTRYPOINT)}",
        "--change=VOLUME /assets",
        "-",
        name,
    ]
    subprocess.run(command, input=layer.getvalue(), env=project.variables, capture_output=True, check=True)


def test_only_mounts_that_hide_code_are_warned_about(project, host, monkeypatch):
    for version in ("1.0", "2.0"):
        code = dict.fromkeys(("assets/a.js", "named/b.js", "source/c.py", "unused/d.js", "override/e.js"), version)
        import_with_files(project, f"site:{version}", code | {"rows/seed.db": "seed", "uploads/.gitignore": "*"})
    for name in ("source", "uploads", "theme", "certificates", "override"):
        (project.directory / name).mkdir()
    volumes = ["named:/named", "rows:/rows", "./source:/source", "./uploads:/uploads"]
    volumes += ["unused:/unused", "./override:/override"]
    web = build_service("site:${TAG}", volumes=[*volumes, "./theme:/theme:ro", "./certificates:/certificates:ro"])
    document = {"services": {"web": web}, "volumes": {"named": {}, "rows": {}, "unused": {}}}
    host.write({"compose.yaml": json.dumps(document)})
    good = host.deploy({".env": "TAG=1.0\n"})
    host.deploy({".env": "TAG=2.0\n", "uploads/photo.jpg": "", "theme/cart.js": "", "source/c.py": "2.0"})
    project.docker(
        "compose", "exec", "-T", "web", "/busybox", "sh", "-c", "echo 2.0 >assets/a.js; echo 2.0 >named/b.js"
    )
    objects = project.docker("ps", "--all", "--quiet"), project.docker("volume", "ls", "--quiet")

    monkeypatch.setattr(mounts, "MAX_COMPARISON_SECONDS", 600)  # Podman on a busy machine needs more than the default
    resolved, _call = host.plan(good)

    paths = ("/assets", "/named", "/source", "/theme", "/rows", "/uploads", "/certificates", "/unused", "/override")
    expected = list(paths[:4])
    if project.engine.spec.is_podman:  # it cannot compare a volume that the image declares
        expected.remove("/assets")
        assert any("at /assets " in text and "could not be compared" in text for _level, text in resolved.notes)
    assert [path for path in paths if f"at {path} " in list_warnings(resolved)] == expected
    assert [*resolved.risks, *resolved.mismatches] == []
    assert (project.docker("ps", "--all", "--quiet"), project.docker("volume", "ls", "--quiet")) == objects

    monkeypatch.setattr(mounts, "MAX_COMPARISON_SECONDS", -1)
    uncompared, _call = host.plan(good)

    assert [path for path in paths if f"at {path} " in list_warnings(uncompared)] == ["/theme"]
    assert sum("(it took too long)" in text for _level, text in uncompared.notes) == len(paths)
