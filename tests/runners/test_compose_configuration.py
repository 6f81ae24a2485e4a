"""Configuration as part of a Compose release: the history, its snapshots and the env file editor."""

from __future__ import annotations

import json
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from rollback_portal.adapters.compose.provider import Compose
from rollback_portal.runner.compose.env_files import edit_assignments, parse_assignments
from rollback_portal.runner.compose.history import MAX_RELEASES, History, Switch, compute_reference
from rollback_portal.runner.compose.image_protection import protect_images
from rollback_portal.runner.compose.images import Image
from rollback_portal.runner.compose.project import ComposeFiles, ProjectConfig
from rollback_portal.runner.local.target import ListedRelease, LocalStatus
from rollback_portal.runner.targets.base import JobRejectedError
from rollback_portal.sdk.contract import ActionCall
from rollback_portal.sdk.shared import runner_jobs

SERVICES = ("web", "worker")


class FakeProject:
    """A project whose services run `shop:${TAG}`, with `APP_VERSION=${TAG}` and one more variable."""

    def __init__(self, directory):
        self.context = SimpleNamespace(state_directory=directory)
        self.settings = SimpleNamespace(directory=directory)
        self.roles, self.proxies, self.idle_services = {}, (), ()
        self.env_path = directory / ".env"
        self.containers = {}
        self.tag, self.key = "", ""

    def up(self, tag, key, services=SERVICES, age=timedelta(0)):
        self.tag, self.key = tag, key
        for service in services:
            container = SimpleNamespace(
                number="1",
                image_id=f"sha256:{tag}",
                image_name=f"shop:{tag}",
                created_at=(datetime.now(UTC) - age).isoformat(),
                settings={"PATH": f"/opt/{tag}", "APP_VERSION": tag, "KEY": key},
                engine_variables=frozenset(),
            )
            self.containers[service] = [container]
        return self.record()

    def record(self):
        image_ids = {service: containers[0].image_id for service, containers in self.containers.items()}
        state = SimpleNamespace(
            config=self.preview_config("", {}),
            containers=self.containers,
            image_ids=image_ids,
            idle_services=frozenset(),
        )
        history = History(self)
        release = history.record(state)
        history.save(release.reference if release else "")
        return release

    def start_switch(self, release, *, restores_configuration):
        history = History(self)
        history.switch = Switch(release.reference, restores_configuration)
        history.save()

    def list_files(self):
        return ComposeFiles([], self.env_path.with_name("compose.override.yaml"))

    def list_env_files(self):
        return [self.env_path]

    def preview_config(self, override_text, variables, *options):
        tag = "${TAG}" if options else variables.get("TAG", self.tag)
        service = {"image": f"shop:{tag}", "environment": {"APP_VERSION": tag, "KEY": self.key}}
        return ProjectConfig("shop", dict.fromkeys(SERVICES, service))

    def read_image_settings(self, image_ids):
        return {image_id: {"PATH": f"/opt/{image_id.partition(':')[2]}"} for image_id in image_ids}

    def describe_images(self, names_by_id):
        return {
            image_id: Image(image_id, name, version=name.partition(":")[2]) for image_id, name in names_by_id.items()
        }


@pytest.fixture
def project(tmp_path):
    return FakeProject(tmp_path)


def test_each_change_is_a_release_of_the_same_version(project):
    releases = [project.up("1.0", key) for key in ("a", "b", "c")]

    assert len({release.reference for release in releases}) == len(History(project).releases) == 3
    assert {release.version for release in releases} == {"1.0"}
    assert project.up("1.0", "a").reference == releases[0].reference == compute_reference(releases[0].image_ids)
    assert History(project).get("1.0").reference == releases[0].reference


def test_variables_of_the_image_and_its_tag_are_not_configuration(project):
    assert project.up("1.0", "a").configuration == project.up("2.0", "a").configuration


def test_half_finished_deployment_is_not_a_release_until_it_has_lasted(project):
    project.up("1.0", "a", age=timedelta(hours=1))
    assert project.up("1.0", "b", ["web"]) is None
    assert project.up("1.0", "b", ["worker"], age=timedelta(minutes=9))
    assert len(History(project).releases) == 2

    project.up("1.0", "b", age=timedelta(minutes=8))
    assert project.up("1.0", "c", ["web"], age=timedelta(minutes=3))


def test_edit_that_was_not_deployed_changes_nothing(project):
    release = project.up("1.0", "a")
    project.key = "b"
    assert project.record() == release


def test_history_of_an_older_runner_keeps_its_reference(project, tmp_path):
    reference = project.up("1.0", "a").reference
    (tmp_path / "configurations.json").unlink()
    (entry,) = json.loads((tmp_path / "history.json").read_text())["releases"]
    del entry["configuration"], entry["live_at"]
    (tmp_path / "history.json").write_text(json.dumps({"releases": [entry], "aliases": {}}))

    assert project.record().reference == reference
    assert project.up("1.0", "b").reference != reference


def test_target_of_an_image_rollback_takes_the_running_configuration(project):
    target, replaced = project.up("1.0", "a"), project.up("2.0", "b")
    project.start_switch(target, restores_configuration=False)

    live = project.up("1.0", "b")

    assert (live.reference, live.configuration) == (target.reference, replaced.configuration)
    assert [release.configuration for release in History(project).list_matches(live.image_ids)] == [
        replaced.configuration,
        target.configuration,
    ]
    assert project.up("1.0", "c").reference != target.reference


def test_failed_restore_is_not_recorded_as_its_target(project):
    target, bad = project.up("1.0", "a"), project.up("1.0", "b")
    project.start_switch(target, restores_configuration=True)
    assert project.record() == bad


def test_changes_do_not_push_out_older_images_and_old_values_are_deleted(project, tmp_path):
    oldest = project.up("1.0", "a")
    for number in range(MAX_RELEASES + 1):
        current = project.up("2.0", f"s3cret-{number:02}")
    commands = []
    project.run_docker = lambda *arguments: commands.append(arguments[:2]) or SimpleNamespace(status="", message="")
    project.context.log = Mock()

    protect_images(History(project), current.image_ids.values(), 2, dict.fromkeys(["sha256:1.0", "sha256:2.0"]))

    assert ("tag", oldest.image_ids["web"]) in commands
    path = tmp_path / "configurations.json"
    assert ["s3cret-00" in path.read_text(), "s3cret-01" in path.read_text()] == [False, True]
    assert path.stat().st_mode & 0o777 == 0o600


def test_tokens_differ_between_servers(tmp_path):
    reports = []
    for name in ("one", "other"):
        (tmp_path / name).mkdir()
        project = FakeProject(tmp_path / name)
        project.up("1.0", "s3cret")
        history = History(project)
        reports += history.configurations.serialise_variables(history.literal_names).items()
    (first_id, first_tokens), (second_id, second_tokens) = reports
    assert first_id != second_id
    assert first_tokens["KEY"] != second_tokens["KEY"]
    assert "s3cret" not in repr(reports)


@pytest.mark.parametrize(
    ("text", "values", "expected"),
    [
        ("export A = bad value # why\nB=1\n", {"A": "'x y'"}, "export A = 'x y' # why\nB=1\n"),
        ("A=1\r\nB=2", {"A": "3", "C": "4"}, "A=3\r\nB=2\r\nC=4\r\n"),
        ('A="one\nB=2\n"\nB=3\nB=4\n', {"B": None}, 'A="one\nB=2\n"\n'),
        ("A=1\n# A=0\nA=2#x\nAB=\n", {"A": "", "AB": "\\1"}, "A=1\n# A=0\nA=\nAB=\\1\n"),
    ],
)
def test_edit_keeps_everything_else_in_an_env_file(text, values, expected):
    assert edit_assignments(text, values) == expected
    assert {name: parse_assignments(expected).get(name) for name in values} == values


def test_unset_arguments_are_not_sent_to_the_runner(monkeypatch):
    jobs, access = [], Mock(settings={"target": "shop"})
    monkeypatch.setattr(runner_jobs, "describe_target", lambda *_: {})
    monkeypatch.setattr(runner_jobs, "read_from_runner", lambda access, job: jobs.append(job) or {})

    call = ActionCall("rollback", {"deployment": "a", "restore_configuration": False})
    resolution = Compose().resolve_parameters(access, call)

    assert (resolution.parameters, resolution.refusals) == ({}, [])
    assert [job.arguments for job in jobs] == [{"release": "a"}]


def test_local_version_means_the_configuration_that_ran_last():
    newer, older = ListedRelease("release-b", "1.0", ["1.0"]), ListedRelease("release-a", "1.0")
    status = LocalStatus([newer, older], None, "", "", ())

    assert (status.resolve("1.0"), status.resolve("release-a")) == (newer, older)
    with pytest.raises(JobRejectedError, match="release-a"):
        replace(status, current=newer).resolve("1.0")
