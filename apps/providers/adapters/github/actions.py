"""What GitHub offers as a host of code, in its own words."""

from __future__ import annotations

from rollback_portal.sdk.shared import code_hosts

WORDS = code_hosts.Words(
    name="GitHub",
    request="pull request",
    workflow="Its file name, such as release.yml.",
    inputs="At most 24, besides the marker.",
    marker_input="“rollback_portal” when empty.",
    longest_text="At most 140 characters.",
)
ACTIONS = code_hosts.actions(WORDS)
CHECKS = code_hosts.checks(WORDS)
