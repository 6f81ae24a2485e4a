"""Classification of Compose services. The names are meaningless, because no rule may depend on them."""

from __future__ import annotations

import json
import re
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

import pytest

from rollback_portal.runner.compose.history import History, compute_reference
from rollback_portal.runner.compose.images import Image
from rollback_portal.runner.compose.project import Project, Role
from rollback_portal.runner.compose.rollout import serialise_rollout
from rollback_portal.runner.compose.state import ProjectState
from rollback_portal.runner.compose.status import _find_health_path
from rollback_portal.runner.compose.target import parse_target
from rollback_portal.runner.compose.workers import list_workers
from rollback_portal.runner.protocol import JobResult, JobStatus
from rollback_portal.runner.targets.base import ConfigurationError

APP, STORE, JOB, OTHER = Role.APPLICATION, Role.DATA_STORE, Role.JOB, Role.OTHER
SHOP = "acme/shop:1.2"
VARIABLES = {"DEBUG": "0", "LANG": "C", "SECRET": "dummy"}


def service(image=SHOP, *, status="running", code=0, minutes=1, exposes=(), has_volume=False, **definition):
    """Return a definition and the facts of its container. With `status=None` it has no container."""
    definition = {"restart": "always", "image": image, **definition}
    if "depends_on" in definition and not isinstance(definition["depends_on"], dict):
        definition["depends_on"] = {name: {"condition": "service_started"} for name in definition["depends_on"]}
    details = {
        "Id": f"container of {image}",
        "Image": f"sha256:{image}",
        "minutes": minutes,  # `Server` derives the times, because this runs as early as test collection
        "RestartCount": 0,
        "HostConfig": {"RestartPolicy": {"Name": definition["restart"]}},
        "State": {"Status": status, "ExitCode": code},
        "Config": {
            "Image": image or "built",
            "ExposedPorts": {f"{port}/tcp": {} for port in exposes},
            "Volumes": {"/data": {}} if has_volume else None,
        },
    }
    return {key: value for key, value in definition.items() if value is not None}, details if status else None


def mount(source, target="/data", **options):
    return [{"type": "bind" if source.startswith("/") else "volume", "source": source, "target": target, **options}]


def publish(port):
    return [{"target": port, "published": str(port)}]


def database(image="postgres:16", **fields):
    return service(image, **{"exposes": [5432], "has_volume": True, "volumes": mount("rows"), **fields})


def proxy(image="nginx:1.27", **fields):
    return service(image, ports=publish(80), volumes=mount("/srv/conf", "/etc/nginx/conf.d", read_only=True), **fields)


class Server:
    """Answers the Docker commands that reading a project's state needs."""

    def __init__(self, directory):
        self.state_directory = directory
        self.services, self.images = {}, []
        (directory / "compose.yaml").touch()
        (directory / "docker").touch(0o755)

    def open_project(self, **keys):
        table = {"directory": str(self.state_directory), "set": {"PATH": str(self.state_directory)}, **keys}
        return Project(parse_target("shop", table).settings, self)

    def read(self, services, /, *, orphans=(), **keys):
        self.services, self.orphans = services, orphans
        return ProjectState.read(self.open_project(**keys))

    def classify(self, services, /, **keys):
        return {name: entry.role for name, entry in self.read(services, **keys).classifications.items()}

    def run(self, argv, directory, environment, *, capture=False):
        containers = {name: details for name, (_, details) in self.services.items() if details}
        for name, details in containers.items():
            now = datetime.now(UTC)
            details["Created"] = details["State"]["FinishedAt"] = now.isoformat()
            details["State"]["StartedAt"] = (now - timedelta(minutes=details["minutes"])).isoformat()
            details["Config"]["Labels"] = {"com.docker.compose.service": name}
        definitions = {
            name: definition
            for name, (definition, _) in self.services.items()
            if name not in self.orphans and ("--profile=*" in argv or "profiles" not in definition)
        }
        config = json.dumps({"name": "shop", "services": definitions})
        outputs = {
            "compose": config if "--no-interpolate" in argv else re.sub(r"\$\{\w+:-([^{}]*)\}", r"\1", config),
            "ps": "\n".join(containers),
            "container": json.dumps(list(containers.values())),
            "image": json.dumps(self.images),
        }
        return JobResult(JobStatus.FINISHED, exit_code=0, data={"stdout": outputs[argv[1]]})


@pytest.fixture
def server(tmp_path):
    return Server(tmp_path)


PROJECTS = {
    "SQLite and nothing else": [(APP, service(restart=None, volumes=mount("files"), has_volume=True))],
    "SQLite behind a proxy": [
        (APP, service(volumes=mount("files"), has_volume=True, exposes=[3000])),
        (OTHER, service("caddy:2", ports=publish(443), volumes=mount("certificates"), depends_on="a")),
    ],
    "web and worker with media": [
        (APP, service(volumes=mount("media"), depends_on="c")),
        (APP, service(volumes=mount("media"), depends_on="ac", restart=None)),
        (STORE, database()),
        (OTHER, proxy(depends_on="ac")),
    ],
    "one namespace": [
        (APP, service("ghcr.io/acme/server:release", depends_on="cd", environment=VARIABLES)),
        (APP, service("ghcr.io/acme/learning:release", volumes=mount("cache"), exposes=[3003])),
        (STORE, database("ghcr.io/acme/postgres:14")),
        (STORE, service("valkey/valkey:8", exposes=[6379])),
    ],
    "one tag": [
        (APP, service("api:1.2", depends_on="c")),
        (APP, service("mailer:1.2")),
        (STORE, database("rows:1.2")),
        (OTHER, service("gotenberg/gotenberg:8")),
    ],
    "one tag variable": [
        (APP, service("${REGISTRY:-registry.test:5000}/acme/flows:${TAG:-stable}", depends_on="c")),
        (APP, service("sidecars/sandbox:${TAG:-stable}", depends_on="a")),
        (STORE, database("rows:${TAG:-stable}")),
        (APP, service("learning:${TAG:-stable}-cuda", volumes=mount("cache"))),
        (OTHER, service("objects:${TAG:-stable}", volumes=mount("objects"), has_volume=True)),
        (OTHER, service("blobs:${TAG:-stable}", volumes=mount("blobs"), status=None)),
        (OTHER, service("${REGISTRY:-registry.test:5000}/tools/mail:${MAIL_TAG:-stable}")),
    ],
    "the same variables": [
        (APP, service("api", environment=VARIABLES, depends_on="c")),
        (APP, service("mailer", environment=VARIABLES)),
        (STORE, database(environment=VARIABLES)),
    ],
    "tools that use the database": [
        (APP, service(depends_on="b", environment=VARIABLES, volumes=mount("media"))),
        (STORE, database()),
        (OTHER, service("adminer", depends_on="b", ports=publish(8080))),
        (OTHER, database("tools/backup:16", depends_on="b", environment={**VARIABLES, "SCHEDULE": "daily"})),
        (OTHER, service("tools/updater", volumes=mount("/var/run/docker.sock"))),
    ],
    "object store by address": [
        (APP, service("wiki:1.2", ports=publish(80), environment={"S3": "http://b:8333"})),
        (STORE, service("other/objects:3.8", volumes=mount("/srv/objects"), environment=VARIABLES)),
    ],
    "object store with the application's tag": [
        (APP, service(depends_on="b", ports=publish(80))),
        (STORE, service("acme/objects:1.2", volumes=mount("objects"))),
    ],
    "object store that nothing names": [
        (APP, service()),
        (OTHER, service("acme/objects:1.2", volumes=mount("objects"), has_volume=True, environment=VARIABLES)),
    ],
    "frontend and API with SQLite": [
        (APP, service(None, build=".", depends_on="b", ports=publish(3000))),
        (APP, service(None, build=".", volumes=mount("files"), exposes=[8000])),
    ],
    "built proxy": [(APP, service()), (OTHER, service(None, build=".", ports=publish(80), depends_on="a"))],
    "built database and replica": [
        (APP, service(None, build=".", depends_on="b")),
        (STORE, database(None, build=".")),
        (OTHER, database(None, build=".", depends_on="b", volumes=mount("copy"))),
        (APP, service(None, build=".", ports=publish(80), depends_on="a")),
    ],
    "jobs": [
        (APP, service(depends_on={"b": {"condition": "service_completed_successfully"}})),
        (JOB, service(restart=None, status="exited", code=1)),
        (JOB, service(restart="on-failure", status="exited")),
        (JOB, service(restart="on-failure")),
        (JOB, service(scale=0, status=None)),
        (JOB, database(restart=None, status="exited")),
        (JOB, service("busybox", restart=None, status="exited", volumes=mount("files"))),
        (OTHER, service(restart=None, status="exited", code=1)),
    ],
    "stopped": [
        (APP, service(status="exited", depends_on="c")),
        (APP, service(status="exited", restart=None, ports=publish(8000))),
        (STORE, database(status="exited", restart=None)),
    ],
    "worker that has run for long": [(APP, service()), (APP, service(restart="on-failure", minutes=90))],
}


@pytest.mark.parametrize("project", PROJECTS.values(), ids=list(PROJECTS))
def test_services_are_classified(server, project):
    entries = dict(zip("abcdefgh", project, strict=False))
    services = {name: definition for name, (_, definition) in entries.items()}
    assert server.classify(services) == {name: role for name, (role, _) in entries.items()}


@pytest.mark.parametrize(
    ("states", "role"),
    [
        ([{}, {"status": "exited", "code": 1}], APP),
        ([{"minutes": 90}, {"status": "exited"}], APP),
        ([{"minutes": 90}, {"status": None}], APP),
        ([{}, {"status": "exited"}], JOB),
        ([{"status": "exited"}, {}], JOB),
        ([{"status": "exited"}, {"status": "exited", "code": 1}], JOB),
        ([{"status": "exited"}, {"minutes": 90}], APP),
    ],
)
def test_earlier_behaviour_tells_a_job_from_a_worker(server, states, role):
    for state in states:
        roles = server.classify({"a": service(), "b": service(restart=None, **state)})
    assert roles["b"] is role


def test_stopping_the_application_does_not_make_it_a_job(server):
    for status in ("running", "exited"):
        services = {"a": service(restart=None, status=status), "b": service(restart=None, status=status)}
        state = server.read({**services, "c": database()})
    assert list(state.containers) == ["a", "b"]
    assert "roles.a" in state.problem


def test_data_store_is_a_failing_dependency_once_it_has_been_seen(server):
    problems = []
    for status in (None, "running", "exited", None):
        state = server.read({"a": service(depends_on="b"), "b": database(status=status)})
        problems.append([dependency["problem"] for dependency in state.serialise_dependencies()])
    assert problems == [[], [""], ["has exited with code 0"], ["has no container"]]


def test_configuration_overrides_the_rules_and_a_new_service_is_unconfirmed(server):
    services = {"a": service(), "b": service(), "c": service(restart=None, status="exited"), "d": service()}
    state = server.read(services, roles={"a": "application", "b": "data_store", "c": "application", "gone": "job"})
    assert list(state.containers) == ["a", "c", "d"]
    assert [name for name, entry in state.classifications.items() if not entry.is_confirmed] == ["d"]
    assert server.classify(services, services=["a"]) == {"a": APP, "b": OTHER, "c": JOB, "d": OTHER}
    with pytest.raises(ConfigurationError, match="roles"):
        server.read(services, roles={"a": "database"})


def test_project_without_an_application_says_how_to_choose_one(server):
    state = server.read({"a": database()})
    assert (state.image_ids, "roles.SERVICE" in state.problem) == ({}, True)


def test_notes_account_for_every_container(server):
    services = {
        "web": service(),
        "started": service(profiles=["extra"]),
        "stopped": service(profiles=["extra"], status="exited"),
        "unused": service(profiles=["extra"], status=None),
        "orphan": service(),
        "rows": database(),
    }
    state = server.read(services, orphans=["orphan"], roles={"web": "application", "rows": "data_store"})
    notes = state.list_role_notes()
    assert [level for level, _ in notes] == ["ok", "ok", "warning", "warning"]
    assert [text.rpartition(": ")[2] for _, text in notes[:3]] == ["started, web.", "rows.", "orphan, stopped."]


def build_history(directory, roles, proxies=()):
    return History(
        SimpleNamespace(
            context=SimpleNamespace(state_directory=directory), roles=roles, proxies=proxies, idle_services=()
        )
    )


def test_release_of_an_older_runner_is_recognised_without_its_data_store_and_job(tmp_path):
    images = {name: {"id": f"sha256:{name}", "name": f"{name}:1.0", "version": "1.0"} for name in "abc"}
    reference = compute_reference({name: image["id"] for name, image in images.items()})
    release = {"reference": reference, "version": "1.0", "created_at": "", "images": images, "has_served": None}
    stored = {"releases": [{**release, "never_healthy": True}], "aliases": {}}
    (tmp_path / "history.json").write_text(json.dumps(stored))

    history = build_history(tmp_path, {"a": APP, "b": STORE, "c": JOB})
    match = history.find({"a": "sha256:a"})
    assert (match.reference, list(match.images), match.never_healthy) == (reference, ["a"], False)
    history.save()
    assert build_history(tmp_path, {}).releases[reference].images.keys() == images.keys(), "a role can be corrected"


@pytest.mark.parametrize(("name", "proxies"), [("shop-b", ()), ("nginx:1.27", ["b"])])
def test_release_is_named_after_the_version_tag_of_the_application(tmp_path, name, proxies):
    application = Image("sha256:a", SHOP, version="1.2", created_at="2026-01-01")
    newer = Image("sha256:b", name, version="other", created_at="2026-01-02")
    release = build_history(tmp_path, {}, proxies).add({"a": application, "b": newer}, "2026-01-03", None)
    assert (release.version, release.main_image) == ("1.2", application)


@pytest.mark.parametrize(
    ("tag", "label", "version"),
    [
        ("4", "4.1.2", "4.1.2"),
        ("v4.1", "4.1.2", "4.1.2"),
        ("4.1", "v4.1.2", "v4.1.2"),
        ("4.1", "4.10.2", "4.1"),
        ("v4.1.2", "4.1.2", "v4.1.2"),
        ("24", "24.04", "24"),
    ],
)
def test_label_names_the_release_only_if_it_completes_the_tag(server, tag, label, version):
    server.images = [{"Id": "sha256:a", "Config": {"Labels": {"org.opencontainers.image.version": label}}}]
    images = server.open_project().describe_images({"sha256:a": f"acme/shop:{tag}"})
    assert images["sha256:a"].version == version


@pytest.mark.parametrize(("hashes", "count"), [(("x", "x"), 1), (("x", "y"), 2), (("", ""), 2)])
def test_unchanged_rebuild_is_the_same_release(tmp_path, hashes, count):
    history = build_history(tmp_path, {})
    for day, content_hash in enumerate(hashes, 1):
        images = {"a": Image(f"sha256:{day}", "shop", content_hash=content_hash)}
        history.recognise(images.values())
        release = history.find({"a": f"sha256:{day}"}) or history.add(images, f"2026-01-0{day}", None)
    assert (len(history.releases), history.find({"a": "sha256:2"})) == (count, release)


@pytest.mark.parametrize(
    ("web_status", "job", "store_health", "reason", "is_stuck"),
    [
        ("created", {}, "healthy", "Job b is running.", False),
        ("created", {"status": "exited", "code": 1}, "healthy", "Job b has exited with code 1.", True),
        ("created", {"status": "created"}, "starting", "Service c has not passed its health check yet.", False),
        ("created", {"status": "created"}, "unhealthy", "Service c is unhealthy.", True),
        ("created", {"status": "exited"}, "healthy", None, False),
        ("running", {}, "healthy", None, False),
        ("restarting", {}, "healthy", None, False),
    ],
)
def test_rollout_names_what_the_entry_service_waits_for(server, web_status, job, store_health, reason, is_stuck):
    after_job = {"b": {"condition": "service_completed_successfully"}}
    services = {
        "a": service(status=web_status, ports=publish(8000), depends_on=after_job),
        "b": service(restart=None, depends_on={"c": {"condition": "service_healthy"}}, **job),
        "c": database(),
        "d": service(status="created", depends_on=after_job),
    }
    services["c"][1]["State"]["Health"] = {"Status": store_health}

    rollout = serialise_rollout(server.read(services))

    assert (rollout.get("waiting_reason"), bool(rollout.get("stuck_reason"))) == (reason, is_stuck)


def with_command(command, **fields):
    """Return a service of the application's image, which exposes the web server's port."""
    definition, details = service(exposes=[8000], **fields)
    details["Config"]["Cmd"] = [command]
    return definition, details


WEB = with_command("serve", ports=publish(8000))
UPSTREAM = with_command("serve")
ROUTED = {"traefik.http.routers.a.rule": "Host(`shop.example`)"}
WORKER_PROJECTS = {
    "beside a published server": ({"a": WEB, "b": with_command("work")}, ["b"]),
    "behind a proxy": ({"a": UPSTREAM, "b": with_command("work"), "c": proxy(depends_on=["a"])}, ["b"]),
    "routed by labels": ({"a": with_command("serve", labels=ROUTED), "b": with_command("work")}, ["b"]),
    "awaited by the server": (
        {"a": with_command("serve", ports=publish(8000), depends_on=["b"]), "b": with_command("work")},
        ["b"],
    ),
    "with its own image": ({"a": WEB, "b": service("acme/jobs:1.2")}, ["b"]),
    "only a server": ({"worker": service()}, []),
    "a store, a proxy and a job": (
        {
            "a": with_command("serve", depends_on=["b"]),
            "b": database(),
            "c": proxy(depends_on=["a"]),
            "worker": with_command("migrate", status="exited", restart="no"),
        },
        [],
    ),
    "two upstreams": ({"a": UPSTREAM, "b": with_command("api"), "c": proxy(depends_on=["a", "b"])}, []),
    "an API that is addressed": (
        {"a": with_command("serve", ports=publish(8000), environment={"API": "http://b"}), "b": with_command("api")},
        [],
    ),
    "an API that exposes a port": ({"a": WEB, "b": service("acme/api:1.2", exposes=[9000])}, []),
}


@pytest.mark.parametrize("name", WORKER_PROJECTS)
def test_workers_are_the_application_services_that_receive_no_requests(server, name):
    server.services, workers = WORKER_PROJECTS[name]
    server.orphans = ()
    project = server.open_project()

    assert list_workers(ProjectState.read(project), project.proxies) == workers


def test_health_path_is_that_of_an_application_service(server):
    def check(path):
        return {"test": ["CMD", "curl", f"http://localhost{path}"]}

    server.services = {
        "a": database(healthcheck=check("/store")),
        "b": proxy(healthcheck=check("/proxy"), depends_on="d"),
        "c": service(depends_on="a"),
        "d": service(healthcheck=check("/up"), depends_on="a"),
    }
    server.orphans = ()
    project = server.open_project()

    assert _find_health_path(ProjectState.read(project), project) == "/up"


HOUR_NANOSECONDS = 3600 * 10**9


@pytest.mark.parametrize(
    ("minutes", "check", "health", "restarts", "is_starting"),
    [
        (0.2, {}, {}, 0, True),
        (2, {}, {}, 0, False),
        (2, {"StartPeriod": HOUR_NANOSECONDS}, {}, 0, True),
        (11, {"StartPeriod": HOUR_NANOSECONDS}, {}, 0, False),
        (0.2, {}, {"FailingStreak": 1}, 0, False),
        (0.2, {}, {"Status": "unhealthy"}, 0, False),
        (0.2, {}, {}, 1, False),
    ],
)
def test_container_is_starting_only_until_its_first_check_is_due(server, minutes, check, health, restarts, is_starting):
    definition, details = service(ports=publish(8000), minutes=minutes)
    details["State"]["Health"] = {"Status": "starting", **health}
    details["Config"]["Healthcheck"], details["RestartCount"] = check, restarts

    state = server.read({"a": (definition, details)})

    assert state.is_starting is is_starting
    assert state.problem, "released portals rely on it"


@pytest.mark.parametrize("status", ["restarting", None])
def test_starting_container_does_not_hide_another_services_fault(server, status):
    services = {"a": service(ports=publish(8000), minutes=0.2), "b": service(ports=publish(8001), status=status)}
    services["a"][1]["State"]["Health"] = {"Status": "starting"}
    assert not server.read(services).is_starting
