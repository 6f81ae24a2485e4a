"""What one app calls back in another is said in one place: the `ready()` of the app that is called."""

from __future__ import annotations

import ast
import re

from tests.conventions.sources import called, modules, nodes

# Every call by which an app lets the apps below call it back, as it is written.
REGISTERS = re.compile(
    r"(.*\.)?(when_decided|readable_if|measure_with|keep_open|add_to_profile|offer_[a-z_]+|(plans|procedures)_come_from)"
    r"|(every|worker\.every|stream\.register|chart\.mark|held_runs\.offer|event_recorded\.connect|hook_received\.connect)"
)
NO_REGISTRATION = {"upkeep.offer_again"}


def test_every_callback_is_registered_in_ready() -> None:
    calls = [
        (name, node.lineno, called(node))
        for name, tree in modules().items()
        for node in nodes(tree)
        if isinstance(node, ast.Call)
    ]
    found = [one for one in calls if REGISTERS.fullmatch(one[2]) and one[2] not in NO_REGISTRATION]
    assert len([one for one in found if one[0].endswith("/apps.py")]) > 40, "The pattern above finds them no more."
    elsewhere = [f"{name}:{line} {call}" for name, line, call in found if not name.endswith("/apps.py")]
    assert elsewhere == [], "Move it to ready() in the app's apps.py, where everybody looks for what calls back."
