"""Lists the tests that CI omits. `bin/test --extended` and `bin/test PATH` run them."""

from __future__ import annotations

from dataclasses import dataclass

from tests.compose.engine_specs import (
    CURRENT_DOCKER,
    OLDEST_COMPOSE,
    PODMAN,
    SYSTEM_DOCKER,
    EngineSpec,
    get_engine_spec,
)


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
CURRENT_DOCKER_SMOKE_TESTS = (
    "test_current_docker_uses_the_containerd_store",
    "test_tag_variable_is_set_back",
    "test_portal_does_not_offer_a_deleted_build",
)

# Tests that do not fit in CI. A regression test for a security or data-loss fault does not belong here.
EXTENDED_GROUPS = (
    # Upgrades. The oldest snapshot passes through every migration.
    ExtendedGroup("tests/released/test_data.py", (OLDEST_SNAPSHOT, NEWEST_SNAPSHOT)),
    ExtendedGroup("tests/instance/test_released_backups.py", (NEWEST_SNAPSHOT,)),
    ExtendedGroup("tests/portal/test_schema_baseline.py::test_baseline_matches_the_migrations"),
    ExtendedGroup("tests/conventions/test_third_party_text.py::test_no_released_archive"),  # changes only at a release
    # Real third-party software.
    ExtendedGroup("tests/adapters/cluster/", ("test_end_to_end.py", "test_rollback.py", *HELM_SMOKE_TESTS)),
    ExtendedGroup("tests/adapters/node"),
    ExtendedGroup("tests/adapters/cluster/test_rollback.py::test_workload_rolls_back_and_forward", ("[Deployment]",)),
    ExtendedGroup(
        "tests/runners/docker/",
        (
            "test_end_to_end.py",
            "test_databases.py",
            "restore_points/test_data_loss.py",
            "test_undeployed_edit_keeps_the_database_and_the_data_in_reach[system_docker-subnet]",
            "test_responder_reads_the_error_but_no_secret[system_docker-current CLI]",
        ),
    ),
    ExtendedGroup("tests/runners/docker/", CURRENT_DOCKER_SMOKE_TESTS, engine=CURRENT_DOCKER),
    ExtendedGroup("tests/runners/docker/", engine=OLDEST_COMPOSE),
    ExtendedGroup("tests/runners/docker/", engine=PODMAN),
    ExtendedGroup(
        "tests/runners/test_next_deployment.py::test_next_deployment_succeeds_or_is_reported_as_blocked",
        ("-literal_tag]", "-latest]", "-variable]"),
    ),
    ExtendedGroup("tests/rollbacks/test_external_postgres.py", ("[timeline-poll-True]",)),
    ExtendedGroup("tests/detection/test_real_alertmanager.py"),
    ExtendedGroup("tests/adapters/test_prometheus_server.py"),
    ExtendedGroup("tests/nextjs"),
    ExtendedGroup("tests/hosting/test_reverse_proxies.py::test_sign_in_and_live_updates_work"),
    ExtendedGroup("tests/ntfy/test_in_browser.py"),
    ExtendedGroup(
        "tests/runners/definitions/test_podman.py",
        ("test_cli_is_", "test_link_to_podman", "test_release_that_was_stored"),
    ),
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
    ExtendedGroup("tests/rollbacks/test_built_in_playbooks.py", ("test_every_built_in_playbook_has_a_case",)),
    ExtendedGroup(
        "tests/playbooks/starting/test_first_run.py::test_suggested_playbook_runs_to_completion",
        ("[flags-launchdarkly]", "[database-neon]"),
    ),
    ExtendedGroup("tests/playbooks/test_pages.py::test_every_playbook_can_be_shown", ("[everything]",)),
    ExtendedGroup("tests/playbooks/editor/test_round_trip.py::test_step_forms_change_only", ("[everything]",)),
    ExtendedGroup("tests/playbooks/editor/test_round_trip.py::test_section_forms_change_only", ("[everything]",)),
    ExtendedGroup(
        "tests/readiness/test_proposal_agreement.py::test_rollback_that_is_refused_or_known_to_fail_is_not_ready",
        ("[nothing]", "[destructive_migration]", "[hosting_token_revoked]", "[approver_left]", "[team_of_one]"),
    ),
    # Long scenarios of one feature. CI keeps the main cases and the access rules.
    ExtendedGroup(
        "tests/detection/test_confirmed_response.py::test_failure_sends_each_person_one_page_and_one_outcome"
    ),
    ExtendedGroup(
        "tests/detection/test_other_causes.py",
        (
            "test_database_outage_makes_an_automatic",
            "test_rollback_without_a_caution_starts",
            "test_other_forms_preselect_no_older_build",
            "test_configuration_is_restored_only_by_a_person",
            "test_stakeholders_see_no_variable",
            "test_waiver_",
        ),
    ),
    ExtendedGroup(
        "tests/detection/test_outcome_messages.py",
        ("test_inbox_after_a_healthy_release", "test_upgrade_during_a_failure", "test_subject_keeps_the_problem"),
    ),
    ExtendedGroup(
        "tests/detection/verification/test_assets.py",
        ("test_releases_with_new_asset_names_are_verified", "test_broken_asset_fails_the_release"),
    ),
    ExtendedGroup(
        "tests/detection/verification/test_deployments.py",
        (
            "test_window_starts_after_the_migration_job",
            "test_release_that_returns_errors_after_its_job_fails",
            "test_long_gap_between_reported_versions",
            "test_failing_checks_count_before",
        ),
    ),
    ExtendedGroup(
        "tests/detection/verification/test_edge_failures.py",
        (
            "test_health_follows_the_cause",
            "test_checks_and_trials_neither",
            "test_what_a_crash_can_cause",
            "test_portal_and_runner_name_the_cause",
            "test_outcome_from_another_runner_version",
        ),
    ),
    ExtendedGroup(
        "tests/detection/verification/test_interference.py",
        (
            "test_rollback_target_is_not_blamed",
            "test_release_is_not_blamed_for_an_outage",
            "test_release_that_is_replaced_early",
            "test_fault_that_the_host_reports",
            "test_only_a_pass_overrides_a_failure",
        ),
    ),
    ExtendedGroup(
        "tests/detection/verification/test_learned_pages.py",
        (
            "test_broken_release_of_the_simulator",
            "test_page_that_never_worked_fails_nothing",
            "test_redirects_and_robots_exclusions",
            "test_www_host_is_another_origin",
            "test_only_bypass_headers_are_sent",
            "test_version_endpoint_is_no_second_page",
            "test_administrator_removes_and_adopts_pages",
        ),
    ),
    ExtendedGroup(
        "tests/detection/verification/test_open_incidents.py",
        ("test_releases_pass_after_the_measured", "test_faulty_release_still_fails", "test_service_page_does_not_name"),
    ),
    ExtendedGroup(
        "tests/detection/verification/test_redeployments.py",
        (
            "test_failure_stands_when_the_release",
            "test_other_commit_with_the_same_label",
            "test_neither_an_earlier_mark_nor_the_pipeline",
            "test_gate_sees_a_failure",
        ),
    ),
    ExtendedGroup(
        "tests/postmortems/test_first_draft.py",
        (
            "test_key_events_include",
            "test_confirmed_data_loss",
            "test_unconfirmed_data_loss",
            "test_review_by_an_earlier_version",
        ),
    ),
    ExtendedGroup(
        "tests/paging/test_external_pagers.py",
        (
            "test_every_page_is_acknowledged",
            "test_rejected_page_falls_back",
            "test_old_team_gets_no_notes",
            "test_migration_",
        ),
    ),
    ExtendedGroup(
        "tests/databases/test_baselines.py",
        ("test_target_without_a_snapshot", "test_migration_just_after_go_live", "test_retention_keeps_the_snapshot"),
    ),
    ExtendedGroup(
        "tests/databases/test_deployments_and_outages.py",
        (
            "test_migration_of_an_aborted_deployment",
            "test_own_migration_after_go_live",
            "test_outage_outlasts_an_upgrade",
        ),
    ),
    ExtendedGroup(
        "tests/images/test_targets.py",
        (
            "test_deleting_the_previous_image_on_release",
            "test_stale_result_does_not_block",
            "test_credentials_go_only_to_their_own_registry",
            "test_other_organisation_shares_neither",
            "test_runner_is_used_only_in_its_environments",
            "test_public_registries_are_contacted_only_if_enabled",
        ),
    ),
    ExtendedGroup(
        "tests/status_pages/test_measured_outages.py",
        (
            "test_sustained_outage_is_shown",
            "test_only_what_visitors_get_is_an_outage",
            "test_responder_who_may_not_post_updates",
            "test_outage_cannot_be_published_without",
            "test_resolving_an_incident_that_is_not_public",
        ),
    ),
    ExtendedGroup(
        "tests/status_pages/test_past_recipients.py",
        (
            "test_recipients_follow_moves",
            "test_rule_that_stops_matching_learns_nothing_new",
            "test_subscriber_does_not_learn_a_title",
            "test_paused_revoked_and_deleted_recipients",
            "test_follower_who_loses_access",
            "test_notice_does_not_bypass_approval",
            "test_unsubscribing_cancels",
            "test_migration_",
            "test_repeated_backfill_",
        ),
    ),
    ExtendedGroup(
        "tests/status_pages/test_start_notices.py",
        (
            "test_subscriber_hears_of_start_and_end",
            "test_no_start_and_no_end",
            "test_notice_is_held_while",
            "test_later_component_is_announced_only",
        ),
    ),
    ExtendedGroup("tests/readiness/reporting/test_masking.py::test_problem_stays_open_behind_a_later_one"),
    ExtendedGroup("tests/acceptance/test_pages.py", ("test_html_url_of_every_resource_loads",)),
    # Further stories. CI keeps the generated ones, and the main ones in a browser.
    ExtendedGroup(
        "tests/story_model/test_stories.py::test_recorded_story",
        ("[database outage]", "[faulty release whose", "across a destructive migration]"),
    ),
    ExtendedGroup("tests/story_model/test_commander.py::test_recorded_story", ("migration",)),
    ExtendedGroup("tests/story_model/test_commander.py::test_new_flag_soon_after_a_repaired_rollback"),
    ExtendedGroup("tests/story_model/test_stories.py::test_clock_correction_keeps_the_interval"),
    ExtendedGroup("tests/story_model/test_stories.py::test_outage_after_a_clock_correction"),
    ExtendedGroup(
        "tests/story_model/test_outages_after_clock_jumps.py",
        ("generated_story", "set_back[a verified release]"),
    ),
    ExtendedGroup("tests/stories/test_public_status.py"),
    ExtendedGroup("tests/getting_started/test_small_team_story.py", ("test_only_user",)),
    ExtendedGroup("tests/incidents/test_phone_journey.py"),
    ExtendedGroup("tests/people/test_onboarding_story.py"),
    ExtendedGroup("tests/runners/test_setup_wizard.py::test_sole_administrator_reaches_a_first_rollback"),
    ExtendedGroup("tests/acceptance/test_voting.py::test_rolling_forward_uses_a_separate_plan"),
    # Faults and restarts of whole instances.
    ExtendedGroup("tests/portal/test_warm_up.py::test_commands_import_nothing"),
    ExtendedGroup("tests/portal/test_warm_up.py::test_servers_load_lazy_modules"),
    ExtendedGroup("tests/acceptance/test_faults.py", ("[paging-reset_after]",)),
    ExtendedGroup("tests/acceptance/test_two_machines.py"),
    ExtendedGroup("tests/faults/runner/test_campaign.py"),
    ExtendedGroup("tests/instance/test_audit_log_privileges.py::test_services_start_and_stop"),
    ExtendedGroup("tests/instance/test_audit_log_privileges.py::test_app_role_is_told_to_run_prepare"),
    ExtendedGroup("tests/instance/test_pinned_binaries.py::test_postgres_runs_after_its_installation_was_copied"),
    ExtendedGroup("tests/visual/test_live_stream.py::test_reconnect_after_restart"),
    ExtendedGroup("tests/stories/test_disruptions.py"),
    ExtendedGroup("tests/stories/test_restart.py"),
    # Layout and accessibility sweeps.
    ExtendedGroup("tests/rollbacks/proposal/test_screens.py"),
    ExtendedGroup("tests/communications/pages/test_screens.py"),
    ExtendedGroup("tests/playbooks/screens/test_layout.py"),
    ExtendedGroup("tests/stories/test_workspace.py"),
    # Single pages in a browser. CI opens every page with a script, and keeps the tests of guards and of unsaved input.
    ExtendedGroup("tests/accounts/test_shell_in_browser.py"),
    ExtendedGroup("tests/dashboard/test_screens.py"),
    ExtendedGroup("tests/deployments/test_freezes_in_browser.py"),
    ExtendedGroup("tests/deployments/test_phone_layout.py"),
    ExtendedGroup("tests/incidents/test_similar_incidents_in_browser.py"),
    ExtendedGroup("tests/incidents/test_workspace_in_browser.py", ("test_rollback_is_approved",)),
    ExtendedGroup("tests/metrics/test_pages_in_browser.py"),
    ExtendedGroup("tests/paging/test_in_browser.py"),
    ExtendedGroup("tests/people/test_settings_in_browser.py"),
    ExtendedGroup(
        "tests/playbooks/editor/test_in_browser.py",
        ("test_conflict_is_resolved", "test_lost_response", "test_expired_sign_in", "test_steps_reorder"),
    ),
    ExtendedGroup("tests/playbooks/test_preview_in_browser.py", ("test_preview_updates_while_typing",)),
    ExtendedGroup("tests/readiness/test_fixes.py::test_page_follows_a_fix"),
    ExtendedGroup("tests/rollbacks/proposal/test_selection.py", ("test_playbook_submitted_before",)),
    ExtendedGroup(
        "tests/rollbacks/run_page/test_run_screens.py",
        ("test_approval_fits_the_first_screen", "test_replaced_plan", "test_manual_step_and_gate_open"),
    ),
    ExtendedGroup(
        "tests/web/test_page_actions_in_browser.py",
        ("test_approval_is_shown_but_never", "test_pause_needs_a_confirmation"),
    ),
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
    # Tests of the simulators and of the checkers.
    ExtendedGroup("tests/visual/test_frontend_check.py::test_fix_repairs_formatting"),
    ExtendedGroup("tests/faults/test_seeded_bugs.py"),
    ExtendedGroup("tests/simulators/test_vercel_command_line.py"),
)
