"""The shared code host actions and checks, with GitHub's terminology."""

from __future__ import annotations

from rollback_portal.sdk.shared import code_hosts

TERMINOLOGY = code_hosts.CodeHostTerms(
    name="GitHub",
    request_noun="pull request",
    workflow_help="The workflow file name, such as release.yml.",
    inputs_help="Up to 24 inputs, not counting the marker.",
    marker_input_help="Defaults to “rollback_portal”.",
    text_limit_help="Up to 140 characters.",
)
ACTIONS = code_hosts.build_code_host_actions(TERMINOLOGY)
CHECKS = code_hosts.build_code_host_checks(TERMINOLOGY)
