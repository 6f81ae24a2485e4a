"""Cross-app callbacks are registered only in the `ready()` of the app that provides them."""

from __future__ import annotations

import ast
import re

from tests.conventions.sources import get_callee, list_nodes, parse_modules

# Matches the calls that register a callback with a lower-level app.
REGISTRATION_CALL_RE = re.compile(
    r"(.*\.)?(when_decided|readable_if|measure_with|keep_open|add_to_profile|offer_[a-z_]+|(plans|procedures)_come_from)"
    r"|(every|worker\.every|stream\.register|chart\.mark|held_runs\.offer|event_recorded\.connect|hook_received\.connect)"
)
IGNORED_CALLS = {"upkeep.offer_again"}


def test_every_callback_is_registered_in_ready() -> None:
    calls = [
        (name, node.lineno, get_callee(node))
        for name, tree in parse_modules().items()
        for node in list_nodes(tree)
        if isinstance(node, ast.Call)
    ]
    registrations = [
        call_site
        for call_site in calls
        if REGISTRATION_CALL_RE.fullmatch(call_site[2]) and call_site[2] not in IGNORED_CALLS
    ]
    assert len([call_site for call_site in registrations if call_site[0].endswith("/apps.py")]) > 40, (
        "The pattern above finds them no more."
    )
    misplaced = [f"{name}:{line} {call}" for name, line, call in registrations if not name.endswith("/apps.py")]
    assert misplaced == [], "Move it to ready() in the app's apps.py, where everybody looks for what calls back."
