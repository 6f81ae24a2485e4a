"""Volumes that a skipped job fills, on a real engine."""

from __future__ import annotations

import json
import shutil

import pytest

from tests.runners.docker.adapter_host import host
from tests.runners.docker.host import build_job, build_service

__all__ = ["host"]

AWAITS_SETUP = {"setup": {"condition": "service_completed_successfully"}}
COLLECT = "/busybox cat /www/index.html > /public/site.css"


def write_project(host, script, *, web_mounts=("public:/public", "media:/media"), **job_fields):
    job = build_job("shop:${TAG}", volumes=["public:/public", "media:/media"], **job_fields)
    job["entrypoint"] = ["/busybox", "sh", "-c", script]
    web = build_service("shop:${TAG}", restart="always", volumes=list(web_mounts))
    if "profiles" not in job_fields:
        web["depends_on"] = AWAITS_SETUP
    document = {"services": {"web": web, "setup": job}, "volumes": {"public": {}, "media": {}}}
    host.write({"compose.yaml": json.dumps(document)})


def upload(project, name):
    project.docker("compose", "exec", "-T", "web", "/busybox", "sh", "-c", f"echo upload > /media/{name}")


def test_volume_is_a_risk_only_while_it_lacks_the_targets_files(project, host):
    write_project(host, COLLECT)
    good = host.deploy({".env": "TAG=1.0\n"})
    upload(project, "photo.jpg")
    bad = host.deploy({".env": "TAG=2.0\n"})

    resolved, call = host.plan(good)

    [risk] = resolved.mismatches
    assert [word for word in ("setup", "public", "after_switch", "1.0 gets", "media") if word not in risk] == ["media"]
    [advice] = [text for _level, text in resolved.notes if "does not start setup" in text]
    assert "refills its volume" in advice
    host.run(call)
    assert host.plan(bad)[0].mismatches == []


@pytest.mark.parametrize(
    ("script", "is_risk"),
    [
        pytest.param("/busybox cp -a /www/. /public/", True, id="copy that keeps times"),
        pytest.param("echo same > /public/site.css", False, id="same files"),
        pytest.param("/busybox cat /www/index.html > /public/schema", False, id="migration"),
        pytest.param(
            "echo a > /media/a; /busybox cat /www/* >> /media/a; /busybox cp /media/a /media/b", False, id="backup"
        ),
    ],
)
def test_what_the_job_writes_decides(project, host, script, is_risk):
    write_project(host, script)
    good = host.deploy({".env": "TAG=1.0\n"})
    upload(project, "photo.jpg")
    host.deploy({".env": "TAG=2.0\n"})

    assert len(host.plan(good)[0].mismatches) == is_risk


def test_volume_that_no_service_reads_is_no_risk(host):
    write_project(host, COLLECT, web_mounts=["media:/media"])
    good = host.deploy({".env": "TAG=1.0\n"})
    host.deploy({".env": "TAG=2.0\n"})

    assert host.plan(good)[0].mismatches == []


def test_job_behind_a_profile_that_leaves_no_container_is_a_possible_risk(project, host):
    write_project(host, COLLECT, web_mounts=["public:/public:ro", "media:/media"], profiles=["deploy"])
    good = host.deploy({".env": "TAG=1.0\n"})
    host.deploy({".env": "TAG=2.0\n"})
    upload(project, "page.html")
    project.docker("compose", "run", "--rm", "-T", "setup")

    [risk] = host.plan(good)[0].mismatches

    assert "volume public" in risk
    assert "1.0 may get" in risk


def test_after_switch_command_turns_the_risk_into_a_note(project, host):
    write_project(host, COLLECT)
    good = host.deploy({".env": "TAG=1.0\n"})
    bad = host.deploy({".env": "TAG=2.0\n"})
    docker = shutil.which("docker", path=project.variables["PATH"])
    command = [docker, "compose", "run", "--rm", "--no-deps", "-T", "setup"]
    host.configure(f"after_switch = {json.dumps(command)}\n")

    resolved, call = host.plan(good)
    host.run(call)

    assert resolved.mismatches == []
    assert [level for level, text in resolved.notes if "volume public" in text] == ["ok"]
    assert project.docker("compose", "exec", "-T", "web", "/busybox", "cat", "/public/site.css") == "1.0"
    host.configure()
    assert len(host.plan(bad)[0].mismatches) == 1, "the volume now has the older files"
