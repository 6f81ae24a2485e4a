"""The shipped CI jobs, run by a shell against a live server, before and after a rollback."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
import yaml

from apps.accounts.models import Organisation
from apps.deployments.models import Deployment, Environment
from apps.playbooks import library
from apps.releases.tracking.fix_blocks import start_fix_block
from apps.releases.tracking.live_release import record_went_live
from apps.timeline.audit_log import SYSTEM
from rollback_portal.instance.data_dir import ROOT
from tests.accounts.factories import PersonFactory, TokenFactory
from tests.accounts.live_server import run_server
from tests.deployments.factories import EnvironmentFactory

ACTION = yaml.safe_load((ROOT / "pipelines" / "github" / "action.yml").read_text())
JOBS = yaml.safe_load((ROOT / "pipelines" / "gitlab.yml").read_text())
GOOD, BAD, NEXT = "a" * 40, "b" * 40, "c" * 40
GATE_OPEN, GATE_CLOSED = 0, 1
NOTE_PREFIXES = ("Identified as ", "Warning: ", "Lifted the block ")


@dataclass
class Runner:
    """Runs a job with the variables and the precedence rules of a CI platform."""

    platform: str
    directory: Path
    url: str
    token: str
    environment: Environment
    stderr: str = ""  # of the last job

    def run(self, action: str, sha: str, tag: str = "", **inputs: str) -> int:
        """Run the `gate`, `register` or `verify` job for a push to `main` or to a tag. Return its exit code."""
        build_job = self._github_job if self.platform == "github" else self._gitlab_job
        shell, script, variables = build_job(action, sha, tag, {"url": self.url, "token": self.token, **inputs})
        variables["PATH"] = f"{self.directory}:{os.environ['PATH']}"
        result = subprocess.run([shell, "-e", "-c", script], env=variables, capture_output=True, text=True)
        # A traceback also exits with 1, so check that stderr has only the notes of `gate`.
        assert all(line.startswith(NOTE_PREFIXES) for line in result.stderr.splitlines())
        self.stderr = result.stderr
        return result.returncode

    def _github_job(self, action: str, sha: str, tag: str, inputs: dict[str, str]) -> tuple[str, str, dict[str, str]]:
        """Return the shell, script and environment variables that GitHub Actions would use for the job."""
        github = {"sha": sha, "ref_name": tag or "main", "ref_type": "tag" if tag else "branch", "actor": "ada"}
        context = {f"github.{name}": value for name, value in github.items()}

        def evaluate(text: str) -> str:
            return re.sub(r"\$\{\{ (.+?) \}\}", lambda match: context[match[1]], text)

        for name, declaration in ACTION["inputs"].items():
            context[f"inputs.{name}"] = {**inputs, "do": action}.get(name, evaluate(declaration.get("default", "")))
        step = ACTION["runs"]["steps"][0]
        variables = {f"GITHUB_{name.upper()}": value for name, value in github.items()}
        variables |= {name: evaluate(value) for name, value in step["env"].items()}
        return "bash", step["run"], {**variables, "RUNNER_TEMP": str(self.directory)}

    def _gitlab_job(self, action: str, sha: str, tag: str, inputs: dict[str, str]) -> tuple[str, str, dict[str, str]]:
        """Return the shell, script and environment variables that GitLab CI would use for the job."""
        variables = {"CI_COMMIT_SHA": sha, "CI_COMMIT_REF_NAME": tag or "main", "GITLAB_USER_LOGIN": "ada"}
        variables |= {"CI_COMMIT_TAG": tag} if tag else {"CI_COMMIT_BRANCH": "main"}
        variables |= {f"PORTAL_{name.upper()}": value for name, value in inputs.items()}
        base, job = JOBS[".portal"], JOBS[f".portal-{action}"]
        # Job-level variables take precedence over those at the top of .gitlab-ci.yml.
        for name, value in {**base.get("variables", {}), **job.get("variables", {})}.items():
            variables[name] = re.sub(r"\$(\w+)", lambda match: variables[match[1]], value)
        script = "\n".join([*base["before_script"], *job["script"]])
        return "sh", script.replace("/tmp/", f"{self.directory}/"), variables


@pytest.fixture(params=["github", "gitlab"])
def runner(
    request: pytest.FixtureRequest,
    transactional_db: None,
    settings: Any,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> Iterator[Runner]:
    """A runner for each CI platform, pointed at a live server where every release has a rollback plan."""
    settings.ALLOWED_HOSTS = ["127.0.0.1"]
    monkeypatch.setattr(library, "list_applicable_slugs", lambda environment: ["rollback"])
    for name in ("python", "python3"):
        (tmp_path / name).symlink_to(sys.executable)
    environment = EnvironmentFactory()
    admin = PersonFactory(organisation=environment.organisation, roles=["admin"])
    token = TokenFactory(person=admin, scopes=("read", "write")).secret
    with run_server() as port:
        yield Runner(request.param, tmp_path, f"http://127.0.0.1:{port}", token, environment)


def roll_back_to(reference: str) -> None:
    """Record a rollback that pins the environment to the deployment with this reference."""
    target = Deployment.objects.get(reference=reference)
    record_went_live(target.environment, target, by=SYSTEM, pinned=True)


def test_pushes_to_a_branch_are_blocked_after_a_rollback(runner: Runner) -> None:
    """GOOD, BAD and NEXT are commit hashes. After the rollback, a new one needs approval or must be named."""
    assert runner.run("register", GOOD, reference="good") == 0
    assert runner.run("register", BAD, reference="bad") == 0
    roll_back_to("good")
    assert [runner.run("gate", sha) for sha in (BAD, NEXT, GOOD)] == [GATE_CLOSED, GATE_CLOSED, GATE_OPEN]
    Organisation.objects.update(requires_redeployment_approval=False)
    start_fix_block(runner.environment, *(Deployment.objects.get(reference=name) for name in ("bad", "good")))
    assert runner.run("gate", NEXT, fixes=runner.environment.fix_blocks[0].reference) == GATE_OPEN
    assert "Lifted the block" in runner.stderr
    assert set(Deployment.objects.values_list("version", "commit")) == {(GOOD, GOOD), (BAD, BAD)}


def test_version_defaults_to_the_tag_and_inputs_override_the_defaults(runner: Runner) -> None:
    runner.run("register", GOOD, tag="v1", reference="tag")
    runner.run("register", GOOD, tag="v1", reference="other-commit", commit=BAD)
    runner.run("register", NEXT, reference="named", version="nightly")
    assert set(Deployment.objects.values_list("reference", "version", "commit")) == {
        ("tag", "v1", GOOD),
        ("other-commit", BAD, BAD),
        ("named", "nightly", NEXT),
    }
    roll_back_to("named")
    assert runner.run("gate", NEXT, version="nightly", commit=BAD) == GATE_CLOSED


def test_image_digest_tells_two_builds_of_one_commit_apart(runner: Runner) -> None:
    good_digest, bad_digest = f"sha256:{'1' * 64}", f"sha256:{'2' * 64}"
    assert runner.run("register", GOOD, reference="good", image_digest=good_digest) == 0
    assert runner.run("register", GOOD, reference="bad", image_digest=f"registry.example/web@{bad_digest}") == 0
    assert dict(Deployment.objects.values_list("reference", "image_digest")) == {"good": good_digest, "bad": bad_digest}
    roll_back_to("good")
    assert runner.run("gate", GOOD, image_digest=good_digest) == GATE_OPEN
    assert runner.run("gate", GOOD, image_digest=bad_digest) == GATE_CLOSED


def test_register_reports_migrations_and_verify_returns_the_verdict(runner: Runner) -> None:
    assert runner.run("register", GOOD, migration="none", good="true") == 0
    loss = "Users' drafts in $HOME/*"
    assert runner.run("register", BAD, migration="0001:additive\n0002:destructive:reversible", data_loss=loss) == 0
    assert runner.run("register", NEXT, good="yes") == 2
    good, bad = Deployment.objects.order_by("commit")
    assert (good.good, good.migrations, good.has_migration_report) == (True, [], True)
    assert bad.good is None
    assert (good.losses, bad.losses) == ([], [loss])
    assert [migration["id"] for migration in bad.migrations] == ["0001", "0002"]

    Deployment.objects.filter(pk=good.pk).update(verification_state="verified")
    Deployment.objects.filter(pk=bad.pk).update(verification_state="failed")
    assert runner.run("verify", GOOD) == 0
    assert runner.run("verify", BAD, timeout="1m") == 6
