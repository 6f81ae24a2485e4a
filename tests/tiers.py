"""Defines which tests each form of `bin/test` runs.

bin/test             unit tests and the modules marked `core`; see `is_in_default_tier`
bin/test --all       everything except EXTENDED_GROUPS
bin/test --extended  everything
bin/test PATH        every test in PATH
"""

from __future__ import annotations

import os
from dataclasses import dataclass
from enum import Enum
from pathlib import Path

import pytest

from tests.compose.engine_specs import (
    CURRENT_DOCKER,
    OLDEST_COMPOSE,
    PODMAN,
    SYSTEM_DOCKER,
    EngineSpec,
    get_engine_spec,
)

# These need a browser, a whole instance or a third-party server, so `bin/test` does not import them.
SYSTEM_DIRECTORIES = (
    "tests/acceptance",
    "tests/adapters/cluster",
    "tests/adapters/node",
    "tests/benchmarks",
    "tests/faults",
    "tests/hosting",
    "tests/images",
    "tests/instance",
    "tests/mail",
    "tests/mysql",
    "tests/nextjs",
    "tests/ntfy",
    "tests/released",
    "tests/runners/docker",
    "tests/stories",
    "tests/visual",
)
INTEGRATION_FIXTURES = frozenset({"django_db_setup", "live_server", "simulators_process"})
NO_BROWSER_ENV = "PORTAL_TESTS_NO_BROWSER"


@dataclass(frozen=True)
class ExtendedGroup:
    """The tests whose node ID starts with `prefix`, except for smoke tests, whose ID contains one of `smoke_tests`.

    Of the tests that run on several container engines, a group has only those on `engine`.
    """

    prefix: str
    smoke_tests: tuple[str, ...] = ()
    engine: EngineSpec = SYSTEM_DOCKER

    def includes(self, node_id: str) -> bool:
        return (
            node_id.startswith(self.prefix)
            and get_engine_spec(node_id) is self.engine
            and not any(name in node_id for name in self.smoke_tests)
        )


OLDEST_SNAPSHOT, NEWEST_SNAPSHOT = "[5d10bc5]", "[6529544]"
# One host that takes a token, and one that signs its requests.
SAMPLE_HOSTS = ("[heroku]", "[aws_ecs]")
HELM_SMOKE_TESTS = ("stops_at_any_write[2]", "finishes_the_same_revision[2-false]")
PROXY_AND_JOB_TESTS = ("test_only_proxies_of_the_project", "test_volume_is_a_risk_only_while")
CURRENT_DOCKER_SMOKE_TESTS = (
    "test_current_docker_uses_the_containerd_store",
    "test_tag_variable_is_set_back",
    "test_release_survives_an_unchanged_rebuild",
    "test_portal_does_not_offer_a_deleted_build",
    "test_moving_tag_is_pulled_by_digest",
    "test_builds_without_image_names",
)

# Repetitions of a path that CI already tests. A regression test for a security or data-loss fault does not belong here.
EXTENDED_GROUPS = (
    # Upgrades. The oldest snapshot passes through every migration.
    ExtendedGroup("tests/released/test_data.py", (OLDEST_SNAPSHOT, NEWEST_SNAPSHOT)),
    ExtendedGroup("tests/instance/test_released_backups.py", (NEWEST_SNAPSHOT,)),
    ExtendedGroup("tests/portal/test_schema_baseline.py::test_baseline_matches_the_migrations"),
    ExtendedGroup("tests/conventions/test_third_party_text.py::test_no_released_archive"),  # changes only at a release
    # Real third-party programs.
    ExtendedGroup("tests/adapters/cluster/", ("test_end_to_end.py", "test_rollback.py", *HELM_SMOKE_TESTS)),
    ExtendedGroup("tests/adapters/node"),
    ExtendedGroup("tests/adapters/cluster/test_rollback.py::test_workload_rolls_back_and_forward", ("[Deployment]",)),
    ExtendedGroup(
        "tests/runners/docker/",
        (
            "test_end_to_end.py",
            *PROXY_AND_JOB_TESTS,
            "test_databases.py",
            "restore_points/test_data_loss.py",
            "does_not_succeed[system_docker-fails]",
            "in_reach[system_docker-subnet]",
            "[system_docker-current CLI]",
            "names_each_difference[system_docker-15]",
        ),
    ),
    ExtendedGroup("tests/runners/docker/", CURRENT_DOCKER_SMOKE_TESTS, engine=CURRENT_DOCKER),
    ExtendedGroup("tests/runners/docker/", engine=OLDEST_COMPOSE),
    ExtendedGroup("tests/runners/docker/", engine=PODMAN),
    ExtendedGroup(
        "tests/runners/test_next_deployment.py::test_next_deployment_succeeds_or_is_reported_as_blocked",
        ("-literal_tag]", "-latest]", "-variable]"),
    ),
    ExtendedGroup("tests/rollbacks/test_external_postgres.py", ("on_postgres_16", "[timeline-poll-True]")),
    ExtendedGroup("tests/rollbacks/test_generated_client.py"),
    ExtendedGroup("tests/instance/test_python_versions.py", ("test_cli_and_runner",)),
    # One scenario for every host or playbook.
    ExtendedGroup(
        "tests/release_model/",
        ("[ComposeLatest-", "[Kubernetes]", "test_release_names.py", "test_configuration_changes.py"),
    ),
    ExtendedGroup("tests/release_model/test_release_names.py", ("[v{number}-{commit}]", "[sha-{commit:.7}-]")),
    ExtendedGroup("tests/truth/test_hosts.py"),
    ExtendedGroup("tests/getting_started/test_hosts.py::test_wizard_connects_the_host", SAMPLE_HOSTS),
    ExtendedGroup("tests/rollbacks/test_contract_command.py::test_rolls_back_and_forward", SAMPLE_HOSTS),
    ExtendedGroup("tests/rollbacks/steps/test_hosts.py::test_instant_rollback_and_roll_forward", SAMPLE_HOSTS),
    ExtendedGroup("tests/rollbacks/steps/test_hosts.py::test_lost_response_is_reconciled", ("[heroku]",)),
    ExtendedGroup(
        "tests/rollbacks/test_built_in_playbooks.py::test_built_in_playbook_produces_expected_state",
        ("[portal-release-rollback]", "[instant-rollback]", "[go-forward]", "[derrimut-database-restore]"),
    ),
    ExtendedGroup(
        "tests/playbooks/starting/test_first_run.py::test_suggested_playbook_runs_to_completion",
        ("[flags-launchdarkly]", "[database-neon]"),
    ),
    ExtendedGroup("tests/playbooks/test_pages.py::test_every_playbook_can_be_shown", ("[everything]",)),
    ExtendedGroup("tests/playbooks/editor/test_round_trip.py::test_step_forms_change_only", ("[everything]",)),
    ExtendedGroup("tests/playbooks/editor/test_round_trip.py::test_section_forms_change_only", ("[everything]",)),
    # Further stories. CI keeps the generated ones, and those that roll back in a browser.
    ExtendedGroup(
        "tests/story_model/test_stories.py::test_recorded_story",
        ("[harmful rollback]", "[database outage]", "[faulty release whose", "across a destructive migration]"),
    ),
    ExtendedGroup("tests/story_model/test_commander.py::test_recorded_story", ("migration",)),
    ExtendedGroup(
        "tests/story_model/test_outages_after_clock_jumps.py::test_outage_is_reported_without_blaming_the_release",
        ("[a verified release-",),
    ),
    ExtendedGroup("tests/stories/test_public_status.py"),
    # Faults and restarts of whole instances.
    ExtendedGroup("tests/portal/test_warm_up.py::test_commands_import_nothing"),
    ExtendedGroup("tests/acceptance/test_faults.py", ("[paging-reset_after]",)),
    ExtendedGroup("tests/acceptance/test_two_machines.py"),
    ExtendedGroup("tests/faults/runner/test_campaign.py"),
    ExtendedGroup("tests/instance/test_audit_log_privileges.py::test_services_start_and_stop"),
    ExtendedGroup("tests/stories/test_disruptions.py"),
    ExtendedGroup("tests/stories/test_restart.py"),
    # Layout and accessibility sweeps.
    ExtendedGroup("tests/rollbacks/proposal/test_screens.py"),
    ExtendedGroup("tests/communications/pages/test_screens.py"),
    ExtendedGroup("tests/playbooks/screens/test_layout.py"),
    ExtendedGroup("tests/stories/test_workspace.py"),
    ExtendedGroup("tests/incidents/test_workspace_in_browser.py::test_long_names_and_many_incidents"),
    ExtendedGroup("tests/metrics/test_pages_in_browser.py::test_insights_and_lists_fit_with_long_names"),
    ExtendedGroup("tests/dashboard/test_screens.py", ("test_page_is_acknowledged",)),
    ExtendedGroup("tests/rollbacks/run_page/test_run_screens.py::test_running_and_finished_run_fit_the_first_screen"),
    ExtendedGroup("tests/rollbacks/run_page/test_run_screens.py::test_finished_run_with_losses_and_flags"),
    ExtendedGroup("tests/rollbacks/run_page/test_run_screens.py::test_run_that_stops_after_losing_data"),
    ExtendedGroup("tests/rollbacks/run_page/test_run_screens.py::test_proposal_with_losses_and_flags"),
    ExtendedGroup("tests/rollbacks/run_page/test_run_screens.py::test_long_names_and_many_steps"),
    ExtendedGroup("tests/rollbacks/run_page/test_run_screens.py::test_next_action_warning_fits_the_first_screen"),
    # Further visits to every page. The authorisation matrix requests each one in CI.
    ExtendedGroup("tests/stories/test_page_crawl.py"),
    ExtendedGroup("tests/conventions/test_navigation.py"),
    ExtendedGroup("tests/portal/test_base_url.py::test_every_linked_page_stays_under_the_path"),
    # Large data sets.
    ExtendedGroup("tests/benchmarks/test_lists.py"),
    ExtendedGroup("tests/paging/test_random_histories.py"),
    ExtendedGroup("tests/benchmarks/test_engine_cost.py::test_concurrent_rollbacks"),
    ExtendedGroup("tests/demo/test_history.py"),
    ExtendedGroup("tests/detection/test_large_alert_groups.py::test_lifecycle_of_a_group_of_5000_alerts"),
    # Tests of the simulators and of the fault checker.
    ExtendedGroup("tests/faults/test_seeded_bugs.py"),
    ExtendedGroup("tests/simulators/test_vercel_command_line.py"),
)


class Tier(Enum):
    """A selection of tests."""

    DEFAULT = "default"
    ALL = "all"
    EXTENDED = "extended"


NOT_RUN_MESSAGES = {
    Tier.DEFAULT: (
        "Not run: system tests, slow tests, and the database and simulator tests that are not marked core.\n"
        "Run bin/test --all for everything that CI runs, or bin/test PATH for every test in a path."
    ),
    Tier.ALL: "Not run: the slow variants in EXTENDED_GROUPS in tests/tiers.py. Run bin/test --extended to add them.",
}


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add an option for each tier. Scripts may still pass the options of earlier versions, so those are aliases."""
    parser.addoption("--all", "--ci", "--record-durations", action="store_true", help="run everything that CI runs")
    parser.addoption("--extended", action="store_true", help="run everything, including the variants that CI omits")
    parser.addoption("--quick", action="store_true", help="no effect; accepted for compatibility")


def pytest_sessionstart(session: pytest.Session) -> None:
    """Keep a browser test that lacks its marker from downloading a browser in the tier that needs none."""
    if get_tier(session.config) is Tier.DEFAULT:
        os.environ[NO_BROWSER_ENV] = "1"


def get_tier(config: pytest.Config) -> Tier:
    """Return the tier that the command line selects. Explicit paths are not filtered."""
    if config.getoption("extended") or has_explicit_paths(config):
        return Tier.EXTENDED
    return Tier.ALL if config.getoption("all") else Tier.DEFAULT


def has_explicit_paths(config: pytest.Config) -> bool:
    return config.args_source == pytest.Config.ArgsSource.ARGS


def get_file(node_id: str) -> str:
    return node_id.partition("::")[0]


def is_in_default_tier(item: pytest.Item) -> bool:
    """Return True for a fast test that is marked `core`, or that uses neither the database nor the simulators."""
    markers = {marker.name for marker in item.iter_markers()}
    if markers & {"slow", "story"}:
        return False
    return "core" in markers or ("django_db" not in markers and INTEGRATION_FIXTURES.isdisjoint(item.fixturenames))


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Do not import the modules that the tier leaves out."""
    tier = get_tier(config)
    if tier is Tier.EXTENDED or not collection_path.is_relative_to(config.rootpath):
        return None
    path = collection_path.relative_to(config.rootpath).as_posix()
    if ExtendedGroup(path) in EXTENDED_GROUPS or (tier is Tier.DEFAULT and path in SYSTEM_DIRECTORIES):
        return True
    return None


def _is_selected(item: pytest.Item, tier: Tier) -> bool:
    if any(group.includes(item.nodeid) for group in EXTENDED_GROUPS):
        return tier is Tier.EXTENDED
    return tier is not Tier.DEFAULT or is_in_default_tier(item)


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Deselect the tests that are not in the tier."""
    tier = get_tier(config)
    deselected = {item for item in items if not _is_selected(item, tier)}
    config.hook.pytest_deselected(items=list(deselected))
    items[:] = [item for item in items if item not in deselected]


@pytest.hookimpl(trylast=True)
def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    """Say what the tier left out, and how to run it."""
    if message := NOT_RUN_MESSAGES.get(get_tier(config)):
        terminalreporter.section("not a full run", yellow=True)
        terminalreporter.write_line(message)
