"""Every event kind is named `<noun>.<past participle>` and has a message template."""

from __future__ import annotations

import re

from apps.timeline.event_kinds import EVENT_KINDS
from tests.conventions.tables.events import import_event_kinds

# Participles that do not end in -ed or -en, then the kinds named after a resulting state.
IRREGULAR_PARTICIPLES = {
    "made",
    "put",
    "held",
    "withheld",
    "told",
    "begun",
    "done",
    "undone",
    "seen",
    "said",
    "sent",
    "noted",
    "lost",
    "found",
    "kept",
    "set",
}
STATE_EVENT_KINDS = {
    "question.overdue",
    "update.overdue",
    "deployment.went_live",
    "alert.late",
    "rollback.step_already_so",
}
SNAKE_CASE_RE = re.compile(r"[a-z]+(_[a-z]+)*")


def test_event_kinds_are_named_in_past_tense() -> None:
    import_event_kinds()
    violations = []
    for name in (name for name in EVENT_KINDS if not name.startswith("test.")):
        noun, _, verb = name.partition(".")
        words = verb.split("_")
        is_past_tense = any(word.endswith(("ed", "en", "wn")) or word in IRREGULAR_PARTICIPLES for word in words)
        if (
            not SNAKE_CASE_RE.fullmatch(noun)
            or not SNAKE_CASE_RE.fullmatch(verb)
            or not (is_past_tense or name in STATE_EVENT_KINDS)
        ):
            violations.append(name)
    assert violations == []


def test_event_kinds_have_sentence_and_valid_visibility() -> None:
    kinds = [kind for name, kind in EVENT_KINDS.items() if not name.startswith("test.")]
    assert [kind.name for kind in kinds if not re.match(r"[A-Z{]", kind.template) or len(kind.template) < 10] == []
    assert {kind.visibility for kind in kinds} <= {"internal", "stakeholder", "public"}
