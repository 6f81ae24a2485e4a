"""A responder reads the logs of real containers through a real runner, before and after a rollback."""

from __future__ import annotations

from django.urls import reverse

from apps.rollbacks.engine import loop
from apps.rollbacks.models import Rollback
from rollback_portal.runner.system.masking import MASK
from tests.accounts.factories import PersonFactory
from tests.runners.docker.host import build_service
from tests.runners.docker.portal_team import poll
from tests.runners.processes import RunnerProcess
from tests.runners.team import RunnerTeam
from tests.support.clients import sign_in
from tests.support.waiting import wait_until

ERROR = "ValueError: Missing staticfiles manifest entry for 'app.css'"
ENV_FILE = 'TOKEN=tok.QZ81.mmxw.7Kpd\nKEY="QZ81-first\nQZ81-second"\nDATABASE_URL=postgres://shop:pwQZ81@db/shop\n'
# Docker splits the long line in the middle of the token. The good release writes to standard output instead.
FAULTY_START = rf"""
exec >&2
/busybox printf '%16378s%s\n' long "$TOKEN"
echo "token=$TOKEN key=$KEY password=pwQZ81"
/busybox printf '\033[31m<b>red</b>\033[0m \377\n'
echo "{ERROR}"
"""
ENTRYPOINT = ["/busybox", "sh", "-c", ". /start; trap exit TERM; /busybox sleep 9999 & wait"]


def deploy(project, version, start_script):
    project.import_image(f"shop:{version}", version, files={"start": start_script.encode()})
    (project.directory / ".env").write_text(f"TAG={version}\n")
    project.up()


def create_project(project):
    project.import_image("postgres:1", "db", port=5432, files={"start": b"echo a-customer-row"})
    (project.directory / "web.env").write_text(ENV_FILE)
    application = build_service("shop:${TAG}", entrypoint=ENTRYPOINT, env_file="web.env", restart="always")
    project.write_services(
        web=application,
        worker={**application, "logging": {"driver": "none"}},
        db=build_service("postgres:1", entrypoint=ENTRYPOINT, restart="always"),
    )


def roll_back(team, version):
    run = team.propose(target=version, reason="It served well").json()
    vote = {"decision": "approve", "plan_hash": run["plan_hash"], "confirm": "shop"}
    assert team.post(f"/rollbacks/{run['id']}/approvals", vote, team.approver).status_code < 300

    def has_succeeded():
        loop.advance(run["id"])
        return Rollback.objects.get(pk=run["id"]).state == "succeeded"

    wait_until(has_succeeded, timeout=60)
    return Rollback.objects.get(pk=run["id"])


def test_responder_reads_the_error_but_no_secret(project, cli_path, portal_url, fast_engine, tmp_path):
    create_project(project)
    team = RunnerTeam.create(portal_url, "shop")
    config = f"[compose.shop]\n{project.format_settings(PATH=cli_path)}read_logs = true\n"
    runner = RunnerProcess(tmp_path, config, team.variables)
    client = sign_in(PersonFactory(organisation=team.organisation, roles=["incident-commander"]), force=True)
    try:
        runner.start()
        team.connect("compose")
        deploy(project, "1.0", "echo Listening")
        poll()
        deploy(project, "2.0", FAULTY_START)
        url = reverse("rollbacks:container_logs", args=[poll().pk])

        response = client.get(url)
        logs = response.context["logs"]
        assert logs, response.context["refusal"].message
        web, worker = logs.containers
        assert (logs.version, logs.excluded_services) == ("2.0", ["db"])
        expected = {
            ERROR,
            f"token={MASK} key={MASK}",
            f"{MASK} password={MASK}",
            "<b>red</b> \N{REPLACEMENT CHARACTER}",
        }
        assert expected <= {line.text for line in web.lines}
        assert "driver: local" in worker.log.error
        assert not any(text in response.text for text in ("QZ81", "mmxw", "a-customer-row", "<b>red"))
        assert "staticfiles" not in runner.log

        run = roll_back(team, "1.0")
        assert url in client.get(run.get_absolute_url()).text
        logs = client.get(url).context["logs"]
        assert (logs.version, [line.text for line in logs.containers[0].lines]) == ("1.0", ["Listening"])

        # The remedy for the worker's logging driver.
        path = project.directory / "compose.yaml"
        driver = "json-file" if project.engine.spec.is_podman else "local"
        assert driver in worker.log.error
        path.write_text(path.read_text().replace('"none"', f'"{driver}"'))
        project.up()
        assert [line.text for line in client.get(url).context["logs"].containers[1].lines] == ["Listening"]
    finally:
        runner.kill()
