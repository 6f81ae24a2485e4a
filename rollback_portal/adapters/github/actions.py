"""The shared code host actions and checks, with GitHub's terminology."""

from __future__ import annotations

from dataclasses import replace

from rollback_portal.sdk.contract import CommandLine
from rollback_portal.sdk.shared import code_hosts

WORKFLOW_OPTIONS = (
    "[--repo|-R {repository}] [--ref|-r {ref}] [-f|--raw-field|-F|--field {inputs.key}={inputs.value}]..."
)
RUN_BY_FILE = CommandLine(
    f"gh workflow run {{workflow}} {WORKFLOW_OPTIONS}",
    "Run the GitHub workflow[ {workflow}]",
    only={"workflow": "*.yml|*.yaml|[0-9]*"},
    unless={"workflow": "*/*", "--json": "*"},
    instructions="Run {command}, or in GitHub: Actions → {workflow} → Run workflow. Wait for the run to succeed.",
)
RUN_BY_NAME = replace(
    RUN_BY_FILE,
    template=f"gh workflow run {{name}} {WORKFLOW_OPTIONS}",
    title="Run the GitHub workflow[ {name}]",
    only={},
    note="The action needs the workflow's file name, such as release.yml.",
    instructions="",
)
TERMINOLOGY = code_hosts.CodeHostTerms(
    name="GitHub",
    request_noun="pull request",
    workflow_help="The workflow file name, such as release.yml.",
    inputs_help="Up to 24 inputs, not counting the marker.",
    marker_input_help="Defaults to “rollback_portal”.",
    text_limit_help="Up to 140 characters.",
    workflow_commands=(RUN_BY_FILE, RUN_BY_NAME),
    # A workflow that is started from a terminal usually has no marker input.
    unmarked_workflow_commands=(replace(RUN_BY_FILE, preferred=True), replace(RUN_BY_NAME, preferred=True)),
)
ACTIONS = code_hosts.build_code_host_actions(TERMINOLOGY)
CHECKS = code_hosts.build_code_host_checks(TERMINOLOGY)
