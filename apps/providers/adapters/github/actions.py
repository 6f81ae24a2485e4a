"""The shared code host actions and checks, with GitHub's terminology."""

from __future__ import annotations

from rollback_portal.sdk.shared import code_hosts

TERMINOLOGY = code_hosts.CodeHostTerms(
    name="GitHub",
    request_noun="pull request",
    workflow_help="Its file name, such as release.yml.",
    inputs_help="At most 24, besides the marker.",
    marker_input_help="“rollback_portal” when empty.",
    text_limit_help="At most 140 characters.",
)
ACTIONS = code_hosts.build_code_host_actions(TERMINOLOGY)
CHECKS = code_hosts.build_code_host_checks(TERMINOLOGY)
