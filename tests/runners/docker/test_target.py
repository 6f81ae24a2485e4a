"""The Compose target on a real engine: each way to name images survives a plain `up` and the next deployment."""

from __future__ import annotations

import subprocess
from dataclasses import dataclass
from pathlib import Path
from unittest.mock import patch

import pytest

from rollback_portal.runner.compose.target import parse_target
from rollback_portal.runner.protocol import Job, JobKind, JobResult, JobStatus
from rollback_portal.runner.targets.base import JobRejectedError
from tests.runners.docker.host import TeamProject, build_job, build_service
from tests.runners.support.target import registry
from tests.support.waiting import wait_until

__all__ = ["registry"]


@dataclass
class DirectContext:
    """A job context that runs processes and reports to no portal."""

    state_directory: Path

    def run(self, argv, directory, environment, *, capture=False):
        process = subprocess.run(argv, cwd=directory, env=environment, capture_output=True, text=True)
        return JobResult(JobStatus.FINISHED, "", process.returncode, process.stderr, {"stdout": process.stdout})

    def log(self, line):
        print(line)

    def mask(self, text):
        return text


class TargetClient:
    """Executes a project's jobs. Releases are named by version."""

    def __init__(self, project: TeamProject, **keys):
        self.target = parse_target("shop", {"directory": str(project.directory), "set": project.variables, **keys})
        self.context = DirectContext(project.directory.parent / "state")
        self.context.state_directory.mkdir(exist_ok=True)
        self.references = {}

    def execute(self, operation, **arguments):
        return self.target.prepare(Job(JobKind.COMPOSE, "shop", operation, arguments)).execute(self.context)

    def fetch_status(self):
        status = self.execute("status").data
        self.references = {name: release["reference"] for release in status["releases"] for name in release["aliases"]}
        return status

    def run_preflight(self, version):
        return self.execute("preflight", release=self.references[version]).data

    def switch_to(self, version):
        result = self.execute("rollback", release=self.references[version])
        assert result.exit_code == 0, result
        status = self.fetch_status()
        assert (status["current"], status["problem"]) == (self.references[version], "")
        return status


def read_files(project):
    return {path.name: path.read_bytes() for path in project.directory.iterdir()}


def test_access_test_reports_an_env_file_that_the_runner_does_not_load(project):
    project.import_image("shop:1.0", "1.0")
    project.write_services(web=build_service("shop:${TAG:-latest}"))
    (project.directory / "production.env").write_text("TAG=1.0\n")
    project.up("--env-file=production.env")
    unaware, configured = TargetClient(project), TargetClient(project, env_file="production.env")

    [problem] = unaware.target.list_access_problems(unaware.context)

    assert "env_file" in problem.message
    assert configured.target.list_access_problems(configured.context) == []


def test_tag_variable_is_set_back_and_the_database_is_left_alone(project):
    for name in ("postgres:16.1", "postgres:16.2", "shop:1.0", "shop:2.0", "shop:3.0"):
        project.import_image(name, name.partition(":")[2], port=5432 if name.startswith("postgres") else 0)
    app = build_service("shop:${TAG:-latest}")
    project.write_services(web=app, worker=app, store=build_service("postgres:${PG}"))
    env_path, client = project.directory / ".env", TargetClient(project)
    env_path.write_text("TAG=2.0  # set by CI\nPG=16.2\n")
    env_path.chmod(0o640)
    project.up()
    client.fetch_status()
    assert list(client.references) == ["2.0", "1.0"], "older local images are offered, newer ones are not"
    project.docker("rmi", "shop:1.0")  # the runner's own tag keeps the image
    files, store_id = read_files(project), project.docker("compose", "ps", "--quiet", "store")

    preflight = client.run_preflight("1.0")
    assert (preflight["refusals"], preflight["deploy_mode"]) == ([], "new_image")
    assert read_files(project) == files
    assert client.switch_to("1.0")["hold"] is None

    assert read_files(project) == files | {".env": b"TAG=1.0  # set by CI\nPG=16.2\n"}
    assert env_path.stat().st_mode & 0o777 == 0o640
    project.up()
    assert [project.get_version("web"), project.get_version("worker")] == ["1.0", "1.0"]
    assert project.docker("compose", "ps", "--quiet", "store") == store_id

    env_path.write_text("TAG=3.0\nPG=16.2\n")
    project.docker("compose", "up", "--detach", "--wait", "web")
    status = client.fetch_status()
    assert (status["current"], bool(status["problem"])) == ("", True), "web and worker are mixed"
    project.up()
    assert client.fetch_status()["current"] == client.references["3.0"]


def test_variable_gets_a_digest_that_survives_a_pull_and_the_next_deployment_overwrites(project, registry):
    project.write_services(web=build_service(f"{registry.repository}:${{TAG}}"))
    client = TargetClient(project)

    def deploy(version):
        for tag in {version, "v3.7"}:
            registry.push(tag, version)
        (project.directory / ".env").write_text(f"TAG={version}\n")
        project.docker("compose", "pull")
        project.up()
        return client.fetch_status()

    deploy("v3.7")
    deploy("v3.7.2")
    assert client.switch_to("v3.7")["hold"] is None
    assert (project.directory / ".env").read_text().startswith("TAG=v3.7@sha256:")
    project.docker("compose", "pull")
    project.up()
    assert (project.get_version(), client.fetch_status()["current"]) == ("v3.7", client.references["v3.7"])

    assert deploy("v3.7.3")["current"] == client.references["v3.7.3"]


def test_job_and_data_store_that_share_the_tag_are_not_started(project):
    for version in ("1.0", "2.0"):
        project.import_image(f"shop:{version}", version)
        project.import_image(f"rows:{version}", version, port=5432)
    app, client = build_service("shop:${TAG}", depends_on=["rows"]), TargetClient(project)
    project.write_services(
        web=app,
        worker=app | {"profiles": ["background"]},
        rows=build_service("rows:${TAG}"),
        prepare=build_job("shop:${TAG}", restart="on-failure"),
    )
    (project.directory / ".env").write_text("TAG=2.0\n")
    project.docker("compose", "--profile=background", "up", "--detach")
    wait_until(lambda: client.fetch_status()["problem"] == "")
    container_ids = project.docker("compose", "ps", "--all", "--quiet", "rows", "prepare")
    assert client.run_preflight("1.0")["deploy_mode"] == "held", "TAG would downgrade the data store"

    status = client.switch_to("1.0")

    assert status["dependencies"] == [{"name": "rows", "problem": ""}]
    assert project.docker("compose", "ps", "--all", "--quiet", "rows", "prepare") == container_ids
    store_id = project.docker("compose", "ps", "--quiet", "rows")
    project.docker("compose", "--profile=background", "up", "--detach")
    assert project.docker("compose", "ps", "--all", "--quiet", "rows", "prepare") == store_id
    assert [project.get_version(name) for name in ("web", "worker", "rows")] == ["1.0", "1.0", "2.0"]
    project.docker("compose", "stop", "rows")
    assert client.fetch_status()["dependencies"][0]["problem"]


def test_hold_keeps_a_blocked_deployment_from_migrating(project):
    # Like most migration tools, this one refuses a history that is newer than its own.
    script = '[ "$(/busybox cat /www/index.html)" \\< "$(/busybox cat /data/schema)" ] && exit 1; '
    script += "/busybox cp /www/index.html /data/schema"
    schema, client = project.directory / "data/schema", TargetClient(project)

    def deploy(version):
        image = f"shop:{version}"
        project.import_image(image, version)
        job = build_job(image, volumes=["./data:/data"])
        job["entrypoint"] = ["/busybox", "sh", "-c", script.replace("$", "$$")]
        project.write_services(
            web=build_service(image, depends_on={"migrate": {"condition": "service_completed_successfully"}}),
            migrate=job | {"deploy": {"replicas": 1}},
            manual=job | {"profiles": ["tools"]},
        )
        project.up()
        return client.fetch_status()

    for version in ("1.0", "2.0"):
        deploy(version)
    assert "“docker compose up” skips migrate." in str(client.run_preflight("1.0")["notes"])
    client.switch_to("1.0")

    status = deploy("3.0")
    assert (project.get_version(), schema.read_text()) == ("1.0", "2.0")
    assert (status["problem"], status["hold"]["blocked_images"].rpartition("/")[2]) == ("", "shop:3.0")
    for job in ("migrate", "manual"):
        version = project.docker("compose", "run", "--rm", "--entrypoint=/busybox", job, "cat", "/www/index.html")
        assert version == "1.0"
    project.docker("compose", "down")
    project.up()
    assert (project.get_version(), schema.read_text()) == ("1.0", "2.0")
    assert "needs a new migration" in str(client.run_preflight("3.0")["notes"])

    (project.directory / "compose.override.yaml").unlink()
    project.up()
    assert (project.get_version(), schema.read_text()) == ("3.0", "3.0")


def test_moving_tag_is_pulled_by_digest_and_held_until_the_roll_forward(project, registry, cli_path):
    project.write_services(web=build_service(registry.repository))
    project.write_services("compose.override.yaml", web={"environment": {"PRICE": "5$$"}})
    files, client = read_files(project), TargetClient(project, set=project.variables | {"PATH": cli_path})
    for version in ("1.0", "2.0"):
        registry.push("latest", version)
        project.docker("compose", "pull")
        project.up()
        client.fetch_status()
    project.docker("image", "prune", "--all", "--force")

    objects, registry.objects = registry.objects, {"v2": b"{}"}
    assert len(client.run_preflight("1.0")["refusals"]) == 1
    with pytest.raises(JobRejectedError):
        client.switch_to("1.0")
    assert read_files(project) == files

    registry.objects = objects
    assert client.run_preflight("1.0")["deploy_mode"] == "held"
    hold = client.switch_to("1.0")["hold"]
    assert (hold["blocked_release"], hold["pending_release"]) == (client.references["2.0"], "")
    project.up("-f", "compose.yaml")  # what a rollback leaves if it fails before it replaces the containers
    status = client.fetch_status()
    assert status["current"] == client.references["2.0"]
    assert status["hold"]["pending_release"] == client.references["1.0"]
    assert read_files(project)["compose.override.yaml"].startswith(files["compose.override.yaml"])
    project.docker("compose", "pull")
    project.up()
    assert project.get_version() == "1.0"
    assert project.docker("compose", "exec", "web", "/busybox", "sh", "-c", "echo $PRICE") == "5$"

    registry.push("latest", "3.0")
    project.docker("pull", registry.repository)
    client.fetch_status()
    assert client.switch_to("3.0")["hold"] is None
    assert read_files(project) == files


def test_builds_without_image_names_are_tagged_back_and_survive_pruning(project):
    app = build_service(None, build=".")
    project.write_services(web=app, worker=app, migrate=build_job(None, build="."))
    client = TargetClient(project)
    for version in ("1.0", "2.0"):
        project.build_and_start(version)
        assert client.fetch_status()["problem"] == "", "a finished migration is not a fault"
    project.docker("image", "prune", "--force")
    files = read_files(project)
    target = list(client.references)[-1]

    preflight = client.run_preflight(target)
    assert preflight["deploy_mode"] == "build"
    assert [level for level, text in preflight["notes"] if "current image: migrate" in text] == ["warning"]
    assert client.switch_to(target)["hold"] is None
    assert (project.list_versions(), read_files(project)) == ({"1.0"}, files)

    project.write_services("compose.override.yaml", web={"environment": {"SECRET": "rotated"}})
    project.docker("compose", "up", "--detach", "--scale=worker=2", "web", "worker")
    assert project.list_versions() == {"1.0"}

    always_built = {"pull_policy": "build", "healthcheck": {"disable": True}}
    project.write_services("compose.override.yaml", web=always_built, worker=always_built)
    preflight = client.run_preflight(next(iter(client.references)))
    assert preflight["deploy_mode"] == "always_build"
    (health_warning,) = [text for _, text in preflight["notes"] if "health check" in text]
    assert "web, worker" in health_warning
    (project.directory / "index.html").write_text("3.0")
    project.docker("compose", "up", "--detach", "--scale=worker=1", "web", "worker")
    assert project.list_versions() == {"3.0"}


def test_version_tag_that_a_build_overwrote_is_restored_without_a_hold(project):
    project.write_services(web=build_service("shop:${TAG}", build="."), worker=build_service("shop:${TAG}"))
    env_path = project.directory / ".env"
    client = TargetClient(project)
    for tag, content in (("1.0", "good"), ("1.0", "overwritten"), ("2.0", "bad")):
        env_path.write_text(f"TAG={tag}\n")
        project.import_and_start(content, f"shop:{tag}")
        client.fetch_status()

    assert client.switch_to("1.0")["hold"] is None

    assert (project.list_versions(), env_path.read_text()) == ({"good"}, "TAG=1.0\n")


@pytest.mark.parametrize("is_in_env_file", [True, False], ids=["COMPOSE_FILE", "-f"])
def test_hold_goes_into_the_last_listed_file_and_an_added_service_is_kept(project, is_in_env_file):
    names = ["compose.yaml", "production.yaml"]
    options = [] if is_in_env_file else [f"--file={name}" for name in names]
    if is_in_env_file:
        (project.directory / ".env").write_text(f"COMPOSE_FILE={':'.join(names)}\n")
    client = TargetClient(project, files=[] if is_in_env_file else names)
    for version, services in (("1.0", ["web"]), ("2.0", ["web", "worker"])):
        project.import_image(f"shop:{version}", version)
        project.write_services(**dict.fromkeys(services, build_service(f"shop:{version}", build=".")))
        project.write_services("production.yaml", web={"environment": {"MODE": "production"}})
        project.up(*options)
        client.fetch_status()
    if not is_in_env_file:
        unaware_client = TargetClient(project)
        unaware_client.fetch_status()
        assert len(unaware_client.run_preflight("1.0")["refusals"]) == 1, "production.yaml would be dropped"

    assert client.switch_to("1.0")["hold"]

    project.up(*options)
    assert [project.get_version("web"), project.get_version("worker")] == ["1.0", "2.0"]
    project.write_services("production.yaml", web={"environment": {"MODE": "production"}})
    assert client.fetch_status()["hold"] is None, "a deployment that overwrites the file lifts the hold"


def test_failed_health_check_reports_what_runs_and_is_never_healthy(project):
    project.import_image("shop:1.0", "1.0", is_healthy=False)
    project.import_image("shop:2.0", "2.0")
    project.write_services(web=build_service("shop:2.0", environment={"SECRET": "${SECRET:-}"}))
    env_path, client = project.directory / ".env", TargetClient(project, health_timeout_seconds=5)
    env_path.write_text("SECRET=dummy-secret\n")
    project.up()
    client.fetch_status()
    env_path.rename(env_path.with_name("saved"))
    (refusal,) = client.run_preflight("1.0")["refusals"]
    assert "SECRET" in refusal
    assert "dummy-secret" not in refusal
    env_path.with_name("saved").rename(env_path)

    result = client.execute("rollback", release=client.references["1.0"])

    assert (result.exit_code, result.data) == (1, {"changed": True})
    assert "shop:1.0" in result.message
    status = client.fetch_status()
    assert (status["current"], bool(status["problem"])) == (client.references["1.0"], True)
    assert client.switch_to("2.0")["hold"] is None
    assert set(read_files(project)) == {"compose.yaml", ".env"}
    project.docker("compose", "stop")
    status = client.fetch_status()
    assert (bool(status["problem"]), status["processes"]) == (True, []), "a stopped container has not crashed"
    project.docker("compose", "down")
    status = client.fetch_status()
    assert (status["current"], status["processes"]) == ("", None)

    crashing = build_job("shop:2.0") | {"entrypoint": ["/busybox", "false"]}
    project.write_services(worker=crashing | {"restart": "unless-stopped"}, mailer=crashing, seed=build_job("shop:2.0"))
    project.docker("compose", "up", "--detach")

    def list_crashes():
        processes = client.fetch_status()["processes"]
        return {process["name"]: bool(process["restarts"]) for process in processes if process["is_crashing"]}

    wait_until(lambda: list_crashes() == {"worker-1": True, "mailer-1": False}, timeout=30)


def test_quiet_project_is_polled_without_a_process_and_no_change_is_missed(project, cli_path):
    for version in ("1.0", "2.0", "3.0"):
        project.import_image(f"shop:{version}", version)
    project.write_services(web=build_service("shop:${TAG}", env_file=".env"))
    env_path, container = project.directory / ".env", f"{project.directory.name}-web-1"
    client = TargetClient(project, set=project.variables | {"PATH": cli_path}, keep_releases=0)

    def fetch_without_processes():
        with patch.object(client.context, "run", side_effect=AssertionError("a process was started")):
            return client.fetch_status()

    references = set()
    for variables in ("TAG=2.0", "TAG=3.0", "TAG=3.0\nMODE=new"):
        env_path.write_text(variables)
        client.fetch_status()  # after this, only the containers change
        project.up()
        status = client.fetch_status()
        assert fetch_without_processes() == status
        references.add(status["current"])
    assert len(references) == 3

    project.docker("rmi", "shop:1.0")
    [deleted] = [entry for entry in fetch_without_processes()["releases"] if entry["needs_download"]]
    # Podman gives an imported image a digest, so it cannot be told from a pulled one.
    assert (deleted["version"], deleted["available"]) == ("1.0", project.engine.spec.is_podman)
    project.docker("exec", container, "/busybox", "touch", "/broken")
    wait_until(lambda: fetch_without_processes()["problem"] == "Service web is unhealthy.")
    project.docker("stop", container)
    assert "has exited" in fetch_without_processes()["problem"]
    project.docker("rm", container)
    assert client.fetch_status()["current"] == ""


@pytest.mark.parametrize("exit_code", [0, 1])
def test_migration_job_is_reported_as_a_rollout(project, exit_code):
    for version in ("1.0", "2.0"):
        project.import_image(f"shop:{version}", version)
    wait = "until [ -s /code ]; do /busybox sleep 0.1; done; exit $$(/busybox cat /code)"
    job = build_job("shop:${TAG}") | {"entrypoint": ["/busybox", "sh", "-c", wait]}
    web = build_service(
        "shop:${TAG}", restart="always", depends_on={"migrate": {"condition": "service_completed_successfully"}}
    )
    project.write_services(web=web, migrate=job)
    (project.directory / ".env").write_text("TAG=2.0\n")
    client = TargetClient(project)

    with subprocess.Popen(["docker", "compose", "up", "--detach"], cwd=project.directory, env=project.variables) as up:
        try:
            job_id = wait_until(lambda: project.docker("ps", "--quiet"), timeout=60)
            assert client.fetch_status()["rollout"] == {"waiting_reason": "Job migrate is running.", "stuck_reason": ""}
            project.docker("exec", "--detach", job_id, "/busybox", "sh", "-c", f"echo {exit_code} > /code")
            up.wait(60)
        finally:
            up.terminate()

    if exit_code:
        assert client.fetch_status()["rollout"]["stuck_reason"] == "Job migrate has exited with code 1."
        client.switch_to("1.0")
    assert client.fetch_status()["rollout"] == {}
    assert project.get_version() == ("1.0" if exit_code else "2.0")
