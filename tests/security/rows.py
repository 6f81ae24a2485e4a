"""Maps each row of the threat catalogue to its description and the tests that cover it."""

from __future__ import annotations

MATRIX = "tests/security/test_matrix.py::test_route_enforces_its_access_rule"
SOCKETS = "tests/security/test_sockets.py::"
ROW_TESTS = "tests/security/test_rows.py::"
PAGES, OPERATIONS = "tests/conventions/test_page_rules.py::", "tests/conventions/test_api_rules.py::"
HOOKS, CANARIES = "tests/providers/webhooks/test_webhook_delivery.py::", "tests/security/test_canaries.py::"
VOTES = "tests/chat/test_votes_from_slack.py::"
BUTTONS = "tests/providers/webhooks/test_slack_webhooks.py::"
OUTBOUND, GUARD = "tests/security/test_outbound_rows.py::", "tests/sdk/test_ssrf_guard.py::"
SIGN_IN, TOKENS = "tests/people/sign_in/test_sign_in.py::", "tests/people/test_tokens.py::"
STARTING, CROSSING = "tests/rollbacks/races/test_start_races.py::", "tests/rollbacks/races/test_user_action_races.py::"
COUNTING, BREAK_GLASS = "tests/approvals/test_vote_counting.py::", "tests/approvals/test_break_glass.py::"
RULES, AUDIT_LOG = "tests/rollbacks/test_database_invariants.py::", "tests/instance/test_audit_log_privileges.py::"

# Row number → (threat, IDs of the tests that cover it).
COVERED_THREATS: dict[int, tuple[str, tuple[str, ...]]] = {
    1: ("insecure direct object references", (MATRIX,)),
    2: (
        "cross-tenant IDs in bodies and paths",
        (
            "tests/people/test_api.py::test_foreign_and_unknown_references_get_identical_responses",
            "tests/conventions/test_catalogue.py::test_foreign_keys_cannot_cross_organisations",
        ),
    ),
    3: (
        "filtering and ordering by hidden columns",
        (
            OPERATIONS + "test_undeclared_query_parameter_is_rejected",
            ROW_TESTS + "test_row_03_lists_reject_undeclared_query_parameters",
        ),
    ),
    4: (
        "ORM lookup injection",
        (
            ROW_TESTS + "test_row_03_lists_reject_undeclared_query_parameters",
            ROW_TESTS + "test_row_04_request_data_is_never_unpacked_into_a_query",
        ),
    ),
    5: (
        "mass assignment",
        (
            ROW_TESTS + "test_row_05_every_operation_rejects_protected_fields",
            ROW_TESTS + "test_row_05_form_ignores_undeclared_fields",
        ),
    ),
    6: ("copies and imports", (MATRIX,)),
    7: (
        "permissions or users revoked during a session",
        (
            SIGN_IN + "test_deactivated_person_is_signed_out_on_next_request",
            MATRIX,
        ),
    ),
    8: (
        "privilege escalation by an API client",
        (
            TOKENS + "test_service_token_cannot_have_approve_or_admin_scope",
            MATRIX,
        ),
    ),
    9: (
        "another organisation's credentials",
        ("tests/conventions/test_catalogue.py::test_foreign_keys_cannot_cross_organisations",),
    ),
    10: (
        "unusual methods, paths and hosts",
        (
            SOCKETS + "test_row_10_unusual_methods_paths_and_hosts_are_handled_safely",
            SOCKETS + "test_row_10_underscore_headers_cannot_spoof_forwarded_headers",
        ),
    ),
    11: (
        "approving your own request",
        (
            RULES + "test_requester_cannot_vote_even_with_required_role",
            COUNTING + "test_person_cannot_vote_twice_or_on_own_request",
            COUNTING + "test_user_and_email_are_unique_per_organisation",
        ),
    ),
    12: (
        "a plan changed after review",
        (
            STARTING + "test_vote_never_counts_for_another_plan",
            CROSSING + "test_vote_racing_with_replan_is_void_or_stale",
        ),
    ),
    13: ("duplicate approvals", (STARTING + "test_fifty_concurrent_votes_by_one_person_count_once",)),
    14: (
        "concurrent approvals",
        (
            STARTING + "test_only_one_of_fifty_concurrent_starts_succeeds",
            "tests/approvals/test_voting.py::test_withdrawal_racing_last_vote_has_one_winner",
            "tests/approvals/test_rule_races.py::test_vote_and_rule_change_are_serialized",
        ),
    ),
    15: ("expired approvals", (STARTING + "test_start_ignores_expired_vote",)),
    16: (
        "permissions lost between approval and start",
        (
            STARTING + "test_start_ignores_vote_of_revoked_or_deactivated_approver",
            COUNTING + "test_vote_stops_counting_when_voter_loses_eligibility",
        ),
    ),
    17: (
        "approvals created through another code path",
        (
            ROW_TESTS + "test_row_17_votes_and_attempts_are_each_created_in_one_module",
            COUNTING + "test_vote_cannot_be_backdated",
        ),
    ),
    18: (
        "rules weakened after the approval request",
        (
            "tests/approvals/test_rules.py::test_weakening_or_retiring_rule_voids_its_requests",
            "tests/approvals/test_vote_counting.py::test_request_slots_and_votes_are_immutable",
        ),
    ),
    19: (
        "cross-site request forgery",
        (
            PAGES + "test_post_without_csrf_token_is_rejected",
            ROW_TESTS + "test_row_19_api_rejects_session_authentication",
            ROW_TESTS + "test_row_19_cross_origin_form_post_is_rejected",
        ),
    ),
    20: ("clickjacking", (PAGES + "test_get_never_fails_and_sets_security_headers",)),
    21: (
        "forged, replayed or unauthorised chat buttons and commands",
        (
            VOTES + "test_user_links_slack_account_then_votes_by_button",
            VOTES + "test_button_vote_gets_same_checks_as_web_vote",
            VOTES + "test_forged_stale_and_foreign_presses_are_ignored",
            BUTTONS + "test_invalid_or_stale_signature_is_rejected_and_not_stored",
            BUTTONS + "test_reserialized_body_fails_signature_check",
            BUTTONS + "test_malformed_body_is_stored_and_rejected",
            BUTTONS + "test_button_click_is_acknowledged_and_dispatched_once",
            BUTTONS + "test_non_slack_response_url_is_dropped",
        ),
    ),
    22: ("links opened by scanners and previews", (MATRIX,)),
    23: (
        "text spoofing",
        (
            ROW_TESTS + "test_row_23_names_reject_bidi_invisible_and_control_characters",
            "tests/people/test_pages.py::test_person_name_is_escaped",
        ),
    ),
    24: (
        "step interventions that bypass approval",
        (
            "tests/rollbacks/engine/test_provider_faults.py::test_adoption_needs_second_approver_and_is_marked_unverified",
            "tests/rollbacks/test_step_approvals.py::test_database_rejects_clearing_or_granting_step_approval",
            "tests/rollbacks/test_step_approvals.py::test_forged_approval_does_not_allow_intent",
        ),
    ),
    25: (
        "break-glass abuse",
        (
            BREAK_GLASS + "test_api_token_cannot_use_break_glass",
            BREAK_GLASS + "test_disabled_break_glass_is_forbidden",
            BREAK_GLASS + "test_database_waives_votes_only_for_an_open_session",
            BREAK_GLASS + "test_database_forces_the_duration",
        ),
    ),
    26: (
        "starting during a freeze",
        (
            "tests/rollbacks/races/test_run_races.py::test_no_intent_is_written_after_a_freeze",
            "tests/deployments/test_freezes.py::test_global_freeze_applies_to_all_organisations_until_lifted",
        ),
    ),
    27: ("forged webhooks", (HOOKS + "test_all_authentication_failures_return_identical_401",)),
    28: ("unsigned webhooks", (HOOKS + "test_all_authentication_failures_return_identical_401",)),
    29: (
        "replayed webhooks",
        (
            HOOKS + "test_duplicate_delivery_is_ignored",
            HOOKS + "test_concurrent_duplicate_deliveries_are_processed_once",
        ),
    ),
    30: (
        "incorrect body lengths and request smuggling",
        (
            SOCKETS + "test_row_30_invalid_or_excessive_body_length_is_rejected",
            SOCKETS + "test_row_30_smuggled_request_is_not_served",
        ),
    ),
    31: (
        "compressed bodies",
        (
            SOCKETS + "test_row_31_compressed_body_is_never_decompressed",
            ROW_TESTS + "test_row_31_api_rejects_compressed_bodies",
        ),
    ),
    32: (
        "JSON that exhausts the parser",
        (
            HOOKS + "test_malformed_body_is_stored_and_rejected",
            ROW_TESTS + "test_row_32_api_and_webhooks_reject_oversized_json",
        ),
    ),
    33: (
        "unexpected content types",
        (ROW_TESTS + "test_row_33_form_encoded_api_body_and_excess_form_fields_are_rejected",),
    ),
    34: ("oversized headers", (SOCKETS + "test_row_34_oversized_headers_do_not_stall_the_server",)),
    35: (
        "out-of-order, backdated or unknown events",
        (
            HOOKS + "test_unusual_but_valid_body_is_accepted",
            "tests/incidents/test_lifecycle.py::test_invalid_input_raises_field_error",
        ),
    ),
    36: ("slow clients", (SOCKETS + "test_row_36_slow_clients_do_not_block_others",)),
    37: ("webhook floods", (ROW_TESTS + "test_row_37_webhook_rate_limit_applies_per_connection",)),
    38: (
        "SSRF through non-public URLs",
        (
            OUTBOUND + "test_row_38_non_public_url_is_rejected_in_every_field",
            GUARD + "test_non_public_url_is_rejected",
            GUARD + "test_non_public_url_is_rejected_at_connect_time",
            GUARD + "test_outbound_allow_rejects_unlisted_targets",
        ),
    ),
    39: (
        "DNS rebinding",
        (
            OUTBOUND + "test_row_39_host_is_resolved_once_per_request_and_ip_is_pinned",
            OUTBOUND + "test_row_39_unresolvable_host_is_checked_again_on_use",
            OUTBOUND + "test_row_39_host_with_any_private_ip_is_not_called",
            GUARD + "test_dns_rebinding_is_blocked_at_connect_time",
            "tests/sdk/test_http_client.py::test_tls_verifies_hostname_when_connecting_to_pinned_ip",
        ),
    ),
    40: (
        "redirects to internal hosts",
        (
            OUTBOUND + "test_row_40_no_redirect_to_another_site_is_followed",
            GUARD + "test_redirect_to_private_address_is_not_followed",
        ),
    ),
    41: (
        "other schemes and ports, and unbounded responses",
        (
            OUTBOUND + "test_row_41_user_supplied_url_is_limited_to_one_scheme_and_port",
            OUTBOUND + "test_row_41_endless_response_is_capped_at_2_mb",
            OUTBOUND + "test_row_41_gzip_and_header_bombs_are_not_expanded_or_stored",
        ),
    ),
    42: (
        "data leaked to or from user-supplied URLs",
        (
            OUTBOUND + "test_row_42_url_check_sends_no_credentials_and_truncates_output",
            OUTBOUND + "test_row_42_ids_cannot_escape_their_path_segment",
            OUTBOUND + "test_row_42_only_guarded_modules_open_connections",
            GUARD + "test_proxy_rejection_raises_not_sent",
        ),
    ),
    54: (
        "session fixation, theft and stale sessions",
        (
            SIGN_IN + "test_sign_out_requires_post",
            SIGN_IN + "test_password_reset_by_email_ends_old_sessions",
            SIGN_IN + "test_switching_organisation_rotates_session_key",
        ),
    ),
    55: ("open redirects after sign-in", (SIGN_IN + "test_next_url_is_not_an_open_redirect",)),
    56: (
        "brute force",
        (
            SIGN_IN + "test_login_is_throttled_per_account_and_ip",
            SIGN_IN + "test_failed_logins_are_counted_in_database_cache",
            SIGN_IN + "test_unknown_email_and_wrong_password_hash_equally_often",
            TOKENS + "test_wrong_secrets_are_throttled_per_token_and_ip",
        ),
    ),
    57: (
        "leaked secrets",
        (
            "tests/sdk/test_redaction.py::test_secret_is_redacted_in_every_encoding",
            CANARIES + "test_adapter_does_not_leak_valid_credentials",
            CANARIES + "test_adapter_does_not_leak_rejected_credentials",
            CANARIES + "test_full_rollback_leaks_no_credentials",
            CANARIES + "test_credentials_echoed_by_provider_are_not_leaked",
            "tests/faults/test_evidence_collection.py::test_complete_run_has_no_violations_or_leaks",
        ),
    ),
    58: ("information disclosure in errors", (ROW_TESTS + "test_row_58_error_response_reveals_no_internals",)),
    59: (
        "default secrets and hijacked first-run setup",
        (
            SIGN_IN + "test_weak_secret_key_is_rejected_outside_demo",
            "tests/people/test_setup_link.py::test_unknown_setup_link_returns_404",
            "tests/accounts/test_races.py::test_setup_link_accepts_only_one_concurrent_request",
        ),
    ),
    60: ("pickles in the broker", (ROW_TESTS + "test_row_60_broker_accepts_only_json",)),
    61: (
        "forged broker messages",
        (
            "tests/rollbacks/engine/test_tasks.py::test_invalid_task_argument_is_ignored",
            "tests/rollbacks/engine/test_tasks.py::test_task_for_unapproved_rollback_sends_nothing",
        ),
    ),
    62: ("cached responses shared between users", (SIGN_IN + "test_authenticated_page_is_not_cached",)),
    63: (
        "audit log tampering",
        (
            AUDIT_LOG + "test_app_role_cannot_modify_audit_log",
            AUDIT_LOG + "test_triggers_stop_owner_from_modifying_audit_log",
            "tests/timeline/test_anchors.py::test_fully_rewritten_chain_is_detected_by_anchor",
        ),
    ),
    64: (
        "unbounded resource use",
        (
            ROW_TESTS + "test_row_64_oversized_playbook_is_rejected",
            OPERATIONS + "test_every_list_rejects_invalid_pagination_params",
        ),
    ),
    65: (
        "vulnerable dependencies",
        (
            "tests/security/test_audit.py::test_bad_advisory_response_is_never_treated_as_clean",
            "tests/security/test_audit.py::test_vulnerability_is_reported_with_id_and_fixed_version",
        ),
    ),
    66: (
        "an upgrade in the middle of a run",
        (
            "tests/rollbacks/engine/test_leases.py::test_older_schema_epoch_cannot_acquire_lease_and_logs_once",
            "tests/rollbacks/engine/test_leases.py::test_code_without_schema_epoch_cannot_acquire_lease",
        ),
    ),
}
# Rows that no test covers, with the reason.
UNCOVERED_THREATS: dict[int, str] = {}
