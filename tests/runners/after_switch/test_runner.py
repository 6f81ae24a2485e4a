"""The after_switch command in the runner."""

from __future__ import annotations

import json
import os

import pytest

from rollback_portal.runner.compose.after_switch_suggestion import Suggestion, suggest_after_switch
from rollback_portal.runner.compose.images import ImageName
from rollback_portal.runner.compose.project import Project
from rollback_portal.runner.compose.target import parse_target
from rollback_portal.runner.protocol import AfterSwitchSummary, JobStatus
from rollback_portal.runner.system.masking import MASK
from rollback_portal.runner.targets.access import AccessKind
from rollback_portal.runner.targets.base import ConfigurationError, JobRejectedError
from tests.runners.support.fake_engine import find_compose

pytestmark = pytest.mark.slow


def test_command_gets_the_version_and_none_of_the_runners_variables(shop, monkeypatch):
    monkeypatch.setenv("RUNNER_ENROLMENT_TOKEN", "token")
    shop.deploy_both()
    shop.write_script("[ -e compose.yaml ] && echo in the project; export -p")

    result = shop.switch()

    directory, *exports = result.data["after_switch_output"].splitlines()
    assert (result.exit_code, directory) == (0, "in the project")
    assert "export ROLLBACK_TARGET_VERSION='1.0'" in exports
    assert not [line for line in exports if "TOKEN" in line or "COMPOSE_FILE" in line]
    assert shop.run_job("status").data["unfinished_release"] == ""


def test_failure_names_only_the_exit_code_and_a_retry_runs_the_command_again(shop):
    shop.deploy_both()
    shop.write_script("[ -e ../ready ] || { echo password=hunter2; exit 3; }; echo refilled")

    failure = shop.switch()
    status = shop.run_job("status").data
    (shop.directory.parent / "ready").touch()
    retry = shop.switch()

    assert failure.message == "The containers were switched to 1.0, but the after_switch command exited with code 3."
    assert (failure.exit_code, failure.output) == (3, "")
    assert failure.data == {
        "changed": True,
        "after_switch_output": "password=hunter2",
        "after_switch_output_masked": True,
    }
    assert (status["unfinished_release"], status["problem"]) == (status["current"], "")
    assert (retry.exit_code, retry.data["after_switch_output"]) == (0, "refilled")


def test_variables_are_masked_also_for_a_job_in_an_inactive_profile(shop):
    (shop.directory / "job.env").write_text("KEY=from-job-file\n")
    job = {"image": "acme/shop:${TAG}", "profiles": ["x"], "env_file": "job.env", "environment": {"A": "from-job"}}
    shop.deploy("1.0", {"environment": {"KEY": "from-old-release"}}, assets=job)
    shop.deploy("2.0", {"environment": {"KEY": "from-web"}}, assets=job, variables="X=from-dotenv")
    shop.write_script("echo Invalid: from-job-file from-job from-old-release from-web from-dotenv")

    assert shop.switch().data["after_switch_output"] == f"Invalid: {' '.join([MASK] * 5)}"


def test_output_that_cannot_be_masked_is_withheld_and_the_rollback_succeeds(shop):
    for version in ("1.0", "2.0"):
        shop.deploy(version, {})
    path = shop.directory / "compose.yaml"
    definition = json.loads(path.read_text()) | {"secrets": {"key": {"file": "hidden"}}}
    definition["services"]["assets"] = {"image": "proxy:1", "profiles": ["x"], "secrets": ["key"]}
    path.write_text(json.dumps(definition))
    shop.write_script("echo password=hunter2")

    result = shop.switch()

    assert (result.exit_code, list(result.data)) == (0, ["after_switch_output_withheld"])
    assert "hidden is missing" in result.data["after_switch_output_withheld"]
    assert "hunter2" not in repr(result)


def test_plan_lists_the_files_that_an_approval_covers(shop):
    shop.deploy_both()
    (shop.directory / "after.yml").write_text("- hosts: all")
    shop.configure(after_switch=["/bin/sh", "-c", ". ./.env; play after.yml"])

    text = shop.plan(after_switch=shop.fingerprint)["text"]

    assert "the content of after.yml. Named, but not covered: .env (variables)." in text


def test_hanging_command_is_stopped_and_stays_due(shop):
    shop.deploy_both()
    shop.write_script("exec /bin/sleep 600")
    shop.engine.timeout_seconds = 0.2

    result = shop.switch()

    assert (result.status, result.data["changed"]) == (JobStatus.TIMED_OUT, True)
    assert result.message.startswith(
        "The containers were switched to 1.0, but the after_switch command did not finish."
    )
    assert shop.run_job("status").data["unfinished_release"]


def test_command_that_is_not_in_the_plan_does_not_run(shop):
    shop.deploy_both()

    shop.roll_back()

    assert shop.results[-1].message.endswith("The after_switch command was not in the plan, so it did not run.")
    assert (shop.results[-1].data, shop.web["version"]) == ({}, "1.0")


@pytest.mark.parametrize("change", ["script", "removal"])
def test_change_after_planning_is_rejected_before_the_switch(shop, change):
    shop.deploy_both()
    plan = shop.plan(after_switch=shop.fingerprint)
    if change == "script":
        shop.write_script("echo other")
    else:
        shop.configure(after_switch=None)

    with pytest.raises(JobRejectedError, match="has changed since the rollback was planned"):
        shop.run_job("rollback", **plan["arguments"])

    assert shop.web["version"] == "2.0"


def test_script_that_changes_during_the_switch_does_not_run(shop):
    shop.deploy_both()
    start_containers = shop.engine.compose

    def compose(*arguments):
        start_containers(*arguments)
        shop.write_script("echo other")

    shop.engine.compose = compose
    result = shop.switch()

    assert "were switched to 1.0, but the after_switch command did not run." in result.message
    assert (result.exit_code, result.data["after_switch_output"]) == (1, "")


@pytest.mark.parametrize("argv", [["/missing/after.sh"], ["/bin/sh", "/missing/after.sh"]])
def test_missing_script_is_found_before_the_switch(shop, argv):
    shop.deploy_both()
    shop.configure(after_switch=argv)

    [refusal] = shop.run_job("preflight", release="1.0", after_switch=shop.fingerprint).data["refusals"]
    problem = shop.target.list_access_problems(shop.engine)[-1]

    assert "/missing/after.sh is missing" in refusal
    assert (problem.kind, problem.message) == (AccessKind.EXECUTABLE, refusal)


@pytest.mark.parametrize(
    ("image", "job", "is_pinned"),
    [
        ("acme/shop:${TAG}", {"restart": "no"}, False),
        ("acme/shop:<version>", {"restart": "no"}, True),
        ("acme/shop:<version>", {"profiles": ["tools"]}, False),
    ],
    ids=["variable", "hold", "inactive profile"],
)
def test_job_gets_the_targets_image(shop, image, job, is_pinned):
    shop.configure(roles={} if "profiles" in job else {"assets": "job"})
    for version in ("1.0", "2.0"):
        name = image.replace("<version>", version)
        shop.deploy(
            version, {"image": name}, assets={"image": name, **job}, tool={"image": "proxy:1", "profiles": ["x"]}
        )
    shop.write_script(f"{find_compose()} --profile='*' config --format=json > ../config.json")

    for release in ("1.0", "2.0"):  # back, and forward again
        plan = shop.plan(release, after_switch=shop.fingerprint)
        shop.switch(release)
        services = json.loads((shop.directory.parent / "config.json").read_text())["services"]

        assert (
            shop.engine.names[ImageName.parse(services["assets"]["image"]).key]
            == shop.engine.containers["web"]["Image"]
        )
        assert services["assets"].get("scale", 1) == 1
        assert services["tool"]["image"] == "proxy:1"
        assert ("COMPOSE_FILE" in plan["text"]) == (is_pinned and release == "1.0")


def test_plain_compose_command_addresses_the_configured_project(shop):
    shop.deploy_both()
    (shop.directory / "compose.yaml").rename(shop.directory / "production.yaml")
    (shop.directory / ".env").rename(shop.directory / "production.env")
    shop.configure(files=["production.yaml"], env_file="production.env", project="live")
    shop.write_script(f"{find_compose()} config --format=json > ../config.json")

    shop.switch()

    config = json.loads((shop.directory.parent / "config.json").read_text())
    assert config["name"] == "live"
    assert config["services"]["web"]["image"].startswith("acme/shop:1.0")


@pytest.mark.parametrize(
    "argv",
    [
        ["/bin/sh", "-e", "deploy/after"],
        ["/usr/bin/env", "bash", "deploy/after"],
        ["/bin/sh", "-c", "docker compose --env-file .env up -d proxy && . deploy/after >> after.log"],
        ["/bin/sh", "-c", "set -a; . ./.env; cd deploy && sh after"],
        ["/bin/sh", "-c", "(cd ..; ls); cd deploy; . ../.env; sh after"],
    ],
)
def test_fingerprint_covers_scripts_but_no_other_files(shop, argv):
    (shop.directory / "deploy").mkdir()
    paths = [shop.directory / name for name in (".env", "after.log", "deploy/after")]
    for path in paths:
        path.write_text("first")
    shop.configure(after_switch=argv)
    fingerprints = [shop.fingerprint]

    for path in paths:
        path.write_text("second")
        fingerprints.append(shop.fingerprint)

    assert fingerprints[0] == fingerprints[1] == fingerprints[2] != fingerprints[3]


@pytest.mark.parametrize("env_file", [None, "production.vars"])
def test_command_may_source_the_env_file_that_the_rollback_edits(shop, env_file):
    shop.deploy_both()
    path = (shop.directory / ".env").rename(shop.directory / (env_file or ".env"))
    shop.configure(after_switch=["/bin/sh", "-c", f". ./{path.name}; echo ${{TAG%@*}}"], env_file=env_file)

    result = shop.switch()

    assert (result.exit_code, result.data["after_switch_output"]) == (0, "1.0")


def test_fingerprint_covers_the_declaration_and_variables_but_no_secret(monkeypatch):
    def summarise(**keys):
        table = {"directory": "/srv/shop", "after_switch": ["/bin/echo", "first-secret"], "environment": ["TOKEN"]}
        return AfterSwitchSummary.parse(parse_target("shop", table | keys).describe())

    monkeypatch.setenv("TOKEN", "first-secret")
    original = summarise()
    monkeypatch.setenv("TOKEN", "rotated-secret")

    # Another value would suspend every pre-approval when the runner is upgraded.
    assert original.fingerprint == "3b1750142087cbce43d906202262e6b1"
    assert "first-secret" not in original.command
    assert summarise(title="Shop", timeout_seconds=600).fingerprint == original.fingerprint
    assert summarise(after_switch_changes_data=False).fingerprint != original.fingerprint
    assert summarise(set={"BASH_ENV": "/srv/other"}).fingerprint != original.fingerprint


@pytest.mark.parametrize(
    "keys",
    [
        {"after_switch": "/bin/true"},
        {"after_switch": ["true"]},
        {"after_switch": ""},
        {"after_switch_changes_data": "no"},
    ],
)
def test_invalid_setting_is_refused(keys):
    with pytest.raises(ConfigurationError, match=f"“{next(iter(keys))}” in"):
        parse_target("shop", {"directory": os.sep, **keys})


@pytest.mark.parametrize(
    ("script", "suggested", "runs_migrations"),
    [
        ("manage collectstatic", "", False),
        ("manage migrate && manage collectstatic --noinput", " sh -c 'manage collectstatic --noinput'", False),
        ("manage migrate && manage collectstatic --token=${TOKEN}", "", True),
        ("if manage migrate; then manage collectstatic; fi", "", True),
    ],
    ids=["assets", "chain", "secret", "condition"],
)
def test_suggestion_leaves_out_a_migration_or_names_it(shop, script, suggested, runs_migrations):
    shop.configure(after_switch=None, roles={"setup": "job"})
    job = {"image": "acme/shop:${TAG}", "command": ["sh", "-c", script], "volumes": ["./static:/static"]}
    shop.deploy("1.0", {"volumes": ["./static:/static"]}, setup=job, variables="TOKEN=s3cret")

    suggestion = suggest_after_switch(Project(shop.target.settings, shop.engine))

    assert suggestion.commands == [
        f"docker compose run --rm --no-deps setup{suggested}",
        "docker compose restart --no-deps web",
    ]
    assert suggestion.runs_migrations == runs_migrations
    assert "older release's migration tool" in suggestion.warnings[0]
    assert ("Check that the remaining commands" in suggestion.warnings[0]) == bool(suggested)


def test_project_whose_job_only_migrates_gets_no_suggestion(shop):
    shop.configure(after_switch=None, roles={"setup": "job"})
    job = {"image": "acme/shop:${TAG}", "command": ["manage", "migrate"], "volumes": ["./media:/media"]}
    shop.deploy("1.0", {"volumes": ["./media:/media"]}, setup=job)

    assert suggest_after_switch(Project(shop.target.settings, shop.engine)) == Suggestion()
