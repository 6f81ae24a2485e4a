"""The parts of the Compose target that need no engine: image names, file edits and the configuration."""

import json
from types import SimpleNamespace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from rollback_portal.runner.compose import files
from rollback_portal.runner.compose.env_files import edit_assignments
from rollback_portal.runner.compose.history import History
from rollback_portal.runner.compose.images import Image, ImageName
from rollback_portal.runner.compose.target import parse_target
from rollback_portal.runner.protocol import Job, JobKind
from rollback_portal.runner.targets.base import ConfigurationError, JobRejectedError


@pytest.mark.parametrize(
    ("text", "key", "has_version_tag"),
    [
        ("shop", "shop:latest", False),
        ("docker.io/library/shop:v2", "shop:v2", True),
        ("localhost:5000/shop", "localhost:5000/shop:latest", False),
        ("ghcr.io/acme/shop:main", "ghcr.io/acme/shop:main", False),
        ("ghcr.io/acme/shop:sha-3f9c2ab", "ghcr.io/acme/shop:sha-3f9c2ab", True),
        ("shop:2.1.0-rc1@sha256:ab", "shop@sha256:ab", True),
        ("sha256:ab", "sha256:ab", False),
    ],
)
def test_image_names_are_normalised(text, key, has_version_tag):
    name = ImageName.parse(text)
    assert (name.key, name.has_version_tag) == (key, has_version_tag)


@given(st.text(alphabet="a: #-\r\n\udcff"))
def test_removing_a_hold_restores_the_file(text):
    held_text = files.add_hold(
        text, {"web": "sha256:ab", "on": "shop@sha256:cd"}, jobs={"migrate": files.HeldJob("sha256:ab", True)}
    )
    assert files.list_held_jobs(held_text) == ["migrate"]
    assert files.list_held_services(held_text) == ["on", "web"]
    assert files.remove_hold(held_text) == text


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("", "TAG=1\n"),
        ("\ufeffTAG=2\n", "\ufeffTAG=1\n"),
        ("MY_TAG=2", "MY_TAG=2\nTAG=1\n"),
        ("# TAG=2\n", "# TAG=2\nTAG=1\n"),
        ("TAG=\nA=2\n", "TAG=1\nA=2\n"),
        ('TAG=3\r\nexport TAG="2" # CI\r\n', "TAG=3\r\nexport TAG=1 # CI\r\n"),
    ],
)
def test_setting_a_variable_changes_only_its_value(before, after):
    assert edit_assignments(before, {"TAG": "1"}) == after


def test_writing_follows_a_link_and_keeps_the_mode(tmp_path):
    shared, link = tmp_path / "shared.env", tmp_path / ".env"
    shared.write_text("TAG=2\n")
    shared.chmod(0o600)
    link.symlink_to(shared)
    files.write_file(link, "TAG=1\n")
    assert (link.is_symlink(), shared.read_text(), shared.stat().st_mode & 0o777) == (True, "TAG=1\n", 0o600)


@pytest.mark.parametrize(
    "keys", [{"directory": "shop"}, {"keep_releases": True}, {"services": "web"}, {"health_timeout_seconds": 300}]
)
def test_invalid_table_is_rejected(keys):
    with pytest.raises(ConfigurationError, match=next(iter(keys))):
        parse_target("shop", {"directory": "/srv/shop", **keys})


@pytest.mark.parametrize(
    ("operation", "arguments"),
    [("down", {}), ("rollback", {}), ("rollback", {"release": ["a"]}), ("rollback", {"release": "a", "image": "b"})],
)
def test_unknown_operation_or_argument_is_rejected(operation, arguments):
    with pytest.raises(JobRejectedError):
        parse_target("shop", {"directory": "/srv/shop"}).prepare(Job(JobKind.COMPOSE, "shop", operation, arguments))


def test_history_remembers_a_release_that_was_never_healthy(tmp_path):
    project = SimpleNamespace(context=SimpleNamespace(state_directory=tmp_path), roles={}, proxies=(), idle_services=())
    history = History(project)
    history.add({"web": Image("sha256:a", "web:2.0")}, "2026-01-01T10:00:00+00:00", None)
    for mark, expected in (
        (history.mark_unhealthy, True),
        (history.mark_served, False),
        (history.mark_unhealthy, False),
    ):
        mark(history.list_releases()[0])
        history.save()
        assert History(project).list_releases()[0].never_healthy is expected


@pytest.mark.parametrize(("minute", "count"), [("01", 1), ("30", 2)])
def test_intermediate_state_of_a_deployment_does_not_keep_the_version(tmp_path, minute, count):
    project = SimpleNamespace(context=SimpleNamespace(state_directory=tmp_path), roles={}, proxies=(), idle_services=())
    web = Image("sha256:a", "web:2.0", version="2.0", created_at="2026-01-01T09:00:00+00:00")
    history = History(project)
    history.add({"web": web, "worker": Image("sha256:b", "worker:1.0")}, "2026-01-01T10:00:00+00:00", None)
    latest = history.add(
        {"web": web, "worker": Image("sha256:c", "worker:2.0")}, f"2026-01-01T10:{minute}:00+00:00", None
    )
    history.save()
    releases = History(project).list_releases()
    assert (releases[0], len(releases), releases[-1].version) == (latest, count, "2.0")


@pytest.mark.parametrize(
    ("digest", "expected"), [("", False), ("shop@sha256:ab", False), ("acme/shop@sha256:ab", True)]
)
def test_digest_without_a_namespace_does_not_imply_a_registry(digest, expected):
    assert Image("sha256:ab", "shop", digest).may_be_pushed is expected


@pytest.mark.parametrize("field", ["id", "name", "digest"])
def test_history_cannot_add_lines_to_project_files(tmp_path, field):
    image = {"id": "sha256:1", "name": "shop:v1", "digest": "", field: "shop:v1\nCOMPOSE_FILE=other.yaml"}
    release = {"reference": "r", "version": "v1", "created_at": "", "images": {"web": image}, "has_served": True}
    (tmp_path / "history.json").write_text(json.dumps({"releases": [release], "aliases": {}}))
    with pytest.raises(JobRejectedError):
        History(SimpleNamespace(context=SimpleNamespace(state_directory=tmp_path)))
