"""The shipped GitHub Action and GitLab jobs, run by a shell against a live server."""

from __future__ import annotations

import os
import re
import subprocess
import sys

import pytest
import yaml

from apps.playbooks.models import GitSource, Playbook
from rollback_portal.instance.data_dir import ROOT
from tests.accounts.factories import TokenFactory
from tests.accounts.live_server import run_server
from tests.client.playbooks.conftest import RENAMED, WEB, commit, edit_in_browser

ACTION = yaml.safe_load((ROOT / "pipelines" / "github" / "playbooks" / "action.yml").read_text())
JOBS = yaml.safe_load((ROOT / "pipelines" / "gitlab-playbooks.yml").read_text())
SHELL_SYNTAX = "--force $(touch injected) `touch injected` \"; touch injected; ' *"


def build_github_job(action, inputs, temporary):
    values = (
        {name: declaration.get("default") for name, declaration in ACTION["inputs"].items()} | inputs | {"do": action}
    )
    (step,) = ACTION["runs"]["steps"]
    assert "${{" not in step["run"], "inputs must reach the script only through the environment"
    variables = {
        name: values[re.fullmatch(r"\$\{\{ inputs\.(\w+) \}\}", value)[1]] for name, value in step["env"].items()
    }
    variables |= {"GITHUB_ACTIONS": "true", "GITHUB_REPOSITORY": "acme/operations", "RUNNER_TEMP": str(temporary)}
    return ["bash", "-eo", "pipefail", "-c", step["run"]], variables


def build_gitlab_job(action, inputs, temporary):
    variables = {f"PORTAL_{name.upper()}": value for name, value in inputs.items() if name != "token"}
    variables |= {
        f"PORTAL_{action.upper()}_TOKEN": inputs["token"],
        "CI_PROJECT_URL": "https://gitlab.com/acme/operations",
    }
    script = "\n".join([*JOBS[".portal-playbooks"]["before_script"], *JOBS[f".portal-playbooks-{action}"]["script"]])
    return ["sh", "-e", "-c", script.replace("/tmp/", f"{temporary}/")], variables


@pytest.mark.django_db(transaction=True)
@pytest.mark.parametrize("build_job", [build_github_job, build_gitlab_job])
def test_jobs_check_then_push(build_job, repository, tmp_path, settings, bot, rae):
    settings.ALLOWED_HOSTS = ["127.0.0.1"]
    for name in ("python", "python3"):
        (tmp_path / name).symlink_to(sys.executable)
    tokens = {
        "check": TokenFactory(person=None, organisation=bot.organisation, scopes=["read"]).secret,
        "push": TokenFactory(person=bot, scopes=["admin"]).secret,
    }

    def run(action, **inputs):
        inputs |= {"url": f"http://127.0.0.1:{port}/", "token": tokens[action]}
        command, variables = build_job(action, inputs, tmp_path)
        variables["PATH"] = f"{tmp_path}:{os.environ['PATH']}"
        process = subprocess.run(command, env=variables, capture_output=True, text=True)
        assert not process.stderr
        return process.returncode

    head = commit(WEB + "fallback_playbook: missing\n")
    with run_server() as port:
        assert [run("check"), run("check", strict="true"), run("push", publish="yes")] == [0, 1, 2]
        assert run("push", publish="true", message=SHELL_SYNTAX, reason=SHELL_SYNTAX) == 0
        published = Playbook.objects.get().published
        assert (published.comment, published.reasons[0]["reason"]) == (SHELL_SYNTAX, SHELL_SYNTAX)
        assert (GitSource.objects.get().commit, GitSource.objects.get().repository_name) == (head, "acme/operations")
        edit_in_browser(RENAMED, rae)
        assert run("check") == 5
    assert not (repository / "injected").exists()
