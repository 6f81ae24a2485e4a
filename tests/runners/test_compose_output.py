"""Compose quotes values in its warnings and errors, and none of them may reach the portal."""

import time

import pytest

from rollback_portal.runner.compose.project import Project, describe_failure
from rollback_portal.runner.compose.target import parse_target
from rollback_portal.runner.system.masking import Masker
from rollback_portal.runner.system.output import JobOutput
from rollback_portal.runner.targets.base import JobRejectedError
from rollback_portal.runner.targets.job_context import RunningJob
from tests.runners.support.fake_engine import find_compose

UP_OUTPUT = """\
time="2026-01-01T00:00:00Z" level=warning msg="The \\"s3cret\\" variable is not set. Defaulting to a blank string."
 Container shop-web-1  Recreated
Error response from daemon: unable to start container process: exec: "s3cret": executable file not found in $PATH
"""


def build_project(directory, *compose_command):
    target = parse_target("shop", {"directory": str(directory), "compose_command": list(compose_command)})
    return Project(target.settings, RunningJob(directory, Masker([]), JobOutput(), str, time.monotonic(), 60))


def test_up_reports_its_progress_and_the_kind_of_error(tmp_path):
    (tmp_path / "output").write_text(UP_OUTPUT)
    project = build_project(tmp_path, "/bin/sh", "-c", "cat output >&2; exit 1")

    result = project.run_compose("up")

    assert project.context.output.get_excerpt() == "Container shop-web-1  Recreated"
    assert "executable file not found" in describe_failure("docker compose up", result)
    assert "s3cret" not in repr(result)


@pytest.mark.skipif(not find_compose(), reason="The Docker Compose plugin is not installed.")
@pytest.mark.parametrize(
    ("env", "service", "hint"),
    [
        ('A="one\ns3cret', "env_file: .env", ".env: line"),
        ("A=one${s3cret?}", "env_file: .env", ".env"),
        ("A=s3cret", "ports: ['${A}:80']", "on the server"),
        ("A=s3cret", "cpus: '${A}'", "services.web.cpus"),
        ("", "environment: {A: 's3cret${'}", "services.web.environment.A"),
        ("", "environment: {A: *s3cret}", "yaml"),
        ("A=one$s3cret", "environment: ['A=${TAG:?s3cret}']", "TAG is missing a value"),
        ("A=s3cret", "env_file: ['A=${A}']", "•••"),
        ("A=s3cret/web", "env_file: ['A:${A}']", "•••"),
        ("", "env_file: ./settings/web.env", "/settings/web.env"),
    ],
)
def test_invalid_project_is_reported_without_its_values(tmp_path, env, service, hint):
    (tmp_path / ".env").write_text(env)
    (tmp_path / "compose.yaml").write_text(f"services:\n  web: {{image: web, {service}}}\n")
    project = build_project(tmp_path, find_compose())

    with pytest.raises(JobRejectedError, match=hint) as error:
        project.read_config()

    assert "s3cret" not in f"{error.value} {project.context.output.get_excerpt()}"
