"""The `[script.NAME]` table and its release list."""

import os
import random
from types import SimpleNamespace

import pytest

from rollback_portal.runner.protocol import Job, JobKind, JobResult, JobStatus
from rollback_portal.runner.targets.base import ConfigurationError, JobRejectedError
from rollback_portal.runner.targets.script import UNFINISHED_FILE, parse_target

TABLE = {"list": ["/list"], "current": ["/current"], "rollback": ["/bin/true", "{release}"]}


def run_job(directory, listing, operation="status", exit_code=0, **arguments):
    def run(argv, *_, **__):
        stdout = {"/list": listing, "/current": "v1\n"}.get(argv[0])
        return JobResult(JobStatus.FINISHED, exit_code=exit_code if stdout is None else 0, data={"stdout": stdout})

    prepared = parse_target("shop", TABLE).prepare(Job(JobKind.SCRIPT, "shop", operation, arguments))
    return prepared.execute(SimpleNamespace(state_directory=directory, run=run, mask=str))


@pytest.mark.parametrize(
    ("key", "value"),
    [
        ("unknown", 1),
        ("list", ["relative"]),
        ("current", "/bin/echo v1"),
        ("rollback", ["/bin/true"]),
        ("rollback", ["/bin/{release}", "{release}"]),
        ("directory", "relative"),
        ("release_pattern", "("),
        ("timeout_seconds", True),
        ("timeout_seconds", 3601),
        ("set", {"PORT": 1}),
        ("environment", ["NOT_SET_ANYWHERE"]),
        ("secret_files", {"TOKEN": "/nonexistent"}),
    ],
)
def test_invalid_value_names_its_table(key, value):
    with pytest.raises(ConfigurationError, match=r"\[script\.shop\]"):
        parse_target("shop", {**TABLE, key: value})


def test_only_variables_and_files_are_secret(tmp_path, monkeypatch):
    monkeypatch.setenv("PASSWORD", "from-environment")
    (tmp_path / "token").write_text("from-file\n")
    values = {"set": {"A": "plain"}, "environment": ["PASSWORD"], "secret_files": {"TOKEN": str(tmp_path / "token")}}
    target = parse_target("shop", TABLE | values)
    assert target.secrets == ("from-environment", "from-file")
    assert set(target.environment.variables) == {"PATH", "LANG", "A", "PASSWORD", "TOKEN"}


@pytest.mark.parametrize("release", ["unlisted", "-v1", "v1;id", "v1\n", 1])
def test_only_listed_releases_are_rolled_back_to(tmp_path, release):
    with pytest.raises(JobRejectedError):
        run_job(tmp_path, "v1", "rollback", release=release)


def test_failed_rollback_is_a_problem_until_one_succeeds(tmp_path):
    for exit_code in (1, 0):
        run_job(tmp_path, "v1", "rollback", exit_code, release="v1")
        assert bool(run_job(tmp_path, "v1").data["problem"]) == bool(exit_code)


def test_failed_rollback_is_forgotten_once_it_can_no_longer_take_effect(tmp_path):
    run_job(tmp_path, "v1\nv0", "rollback", 1, release="v0")
    run_job(tmp_path, "v1")
    assert (tmp_path / UNFINISHED_FILE).exists(), "the command may have outlived the runner"

    os.utime(tmp_path / UNFINISHED_FILE, (0, 0))
    run_job(tmp_path, "v1")

    assert not (tmp_path / UNFINISHED_FILE).exists()


def test_any_release_list_is_parsed_or_rejected(tmp_path):
    generator, outcomes = random.Random(38), set()
    pieces = ["v1", "v2", "\t", "\t", "\n", "\r\n", " ", "-", "\0", "é", "1700000000", "2026-01-01T00:00Z", "x" * 201]
    for _ in range(1000):
        try:
            releases = run_job(tmp_path, "".join(generator.choices(pieces, k=6))).data["releases"]
        except JobRejectedError:
            outcomes.add("rejected")
            continue
        outcomes.add("parsed")
        references = [release["reference"] for release in releases]
        assert len(set(references)) == len(references)
        assert all(reference[0].isalnum() and reference.isascii() and len(reference) <= 200 for reference in references)
    assert outcomes == {"parsed", "rejected"}
