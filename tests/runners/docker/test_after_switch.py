"""A real runner refills a volume with the target's image, from the portal and from the server."""

from __future__ import annotations

import json
import subprocess

from django.db import connection

from apps.deployments.models import Environment
from apps.providers.models import Runner
from apps.releases.tracking import host, host_polling
from apps.rollbacks.engine import loop
from apps.timeline.consumers import consume_events
from tests.runners.docker.host import HEALTH_CHECK, build_service
from tests.runners.processes import MODULE_COMMAND, REPOSITORY, RunnerProcess
from tests.runners.team import RunnerTeam
from tests.support.waiting import wait_until

SCRIPT = """#!/bin/sh
set -e
echo "password=hunter""2 for $ROLLBACK_TARGET_VERSION"
[ ! -e fail ] || exit 3
docker compose run --rm --no-deps assets
"""


def deploy(project, version):
    """The application is healthy only with its own static files. A literal tag makes a rollback use a hold."""
    image, volumes = f"shop:{version}", ["./static:/static"]
    health_check = {**HEALTH_CHECK, "test": ["CMD", "/busybox", "cmp", "/www/index.html", "/static/index.html"]}
    copy = ["/busybox", "cp", "/www/index.html", "/static/"]
    project.import_image(image, version)
    project.write_services(
        web=build_service(image, volumes=volumes, healthcheck={**health_check, "start_period": "60s"}),
        assets=build_service(image, volumes=volumes, entrypoint=copy, profiles=["tools"]),
    )
    project.docker("compose", "run", "--rm", "assets")
    project.up()
    host.clear_cache()
    host_polling.poll_host_now(Environment.objects.get())


def list_tables_containing(text):
    with connection.cursor() as cursor:
        tables = []
        for table in connection.introspection.table_names():
            cursor.execute(f'SELECT count(*) FROM "{table}" t WHERE t::text LIKE %s', [f"%{text}%"])
            tables += [table] if cursor.fetchone()[0] else []
    return tables


def test_command_refills_a_volume_before_the_health_check(project, portal_url, fast_engine, tmp_path, request):
    script, served_file = project.directory / "after.sh", project.directory / "static/index.html"
    script.write_text(SCRIPT)
    script.chmod(0o755)
    team = RunnerTeam.create(portal_url, "shop")
    process = RunnerProcess(
        tmp_path,
        f"[compose.shop]\n{project.format_settings()}after_switch = {json.dumps([str(script)])}\n",
        team.variables,
    )
    request.addfinalizer(process.kill)
    process.start()
    team.connect("compose")
    deploy(project, "1.0")
    deploy(project, "2.0")

    run = team.propose(target="1.0", reason="It served well").json()
    vote = {"decision": "approve", "plan_hash": run["plan_hash"], "confirm": "shop", "accepts": run["risks"]}
    team.post(f"/rollbacks/{run['id']}/approvals", vote, team.approver)
    loop.advance(run["id"])
    consume_events()

    step = team.requester.get(f"/api/v1/rollbacks/{run['id']}/steps/1").json()
    assert (step["state"], project.get_version(), served_file.read_text()) == ("succeeded", "1.0", "1.0"), step
    assert "password=hunter2 for 1.0" in step["runner_jobs"][0]["after_switch_output"]
    # Streams, messages, webhooks, exports and the audit log are all built from other tables.
    assert list_tables_containing("hunter2") == ["providers_runnerjob"]
    assert "hunter2" not in process.log

    def roll_forward():
        options = [f"--config={process.config_path}", f"--state-dir={process.state_directory}", "--yes"]
        command = [*MODULE_COMMAND, "rollback", "2.0", *options]
        return subprocess.run(command, cwd=REPOSITORY, capture_output=True, text=True)

    (project.directory / "fail").touch()
    failure = roll_forward()
    (project.directory / "fail").unlink()
    retry = roll_forward()

    assert "switched to 2.0, but the after_switch command exited with code 3." in failure.stdout
    assert f"Warning: The after_switch command “{script}” may change data." in failure.stdout
    assert "password=hunter2 for 2.0" in failure.stdout
    assert (failure.returncode, retry.returncode, served_file.read_text()) == (1, 0, "2.0"), retry.stdout
    assert list_tables_containing("hunter2") == ["providers_runnerjob"]

    reported = Runner.objects.get(pk=team.runner.pk).inventory
    script.write_text(f"{SCRIPT}echo edited\n")
    host.clear_cache()
    host_polling.poll_host_now(Environment.objects.get())  # a job ends the runner's long poll
    wait_until(lambda: Runner.objects.get(pk=team.runner.pk).inventory != reported, description="the new fingerprint")
