"""Importing arbitrary text finishes quickly, accounts for every line and never crashes."""

from __future__ import annotations

import re
from contextlib import suppress

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from apps.playbooks.definition.playbook import HumanStep
from apps.playbooks.file_format.parser import parse
from apps.playbooks.file_format.writer import to_yaml
from apps.runbook_import.importer import import_document
from apps.runbook_import.line_report import LineOutcome
from apps.runbook_import.text.source import UnreadableDocumentError

pytestmark = pytest.mark.slow

# Document fragments, separated by newlines or “·”; “¶” represents a line break.
FRAGMENT_SOURCE = r"""
# Rollback¶·## Step 1: ·1. ·- [ ] ·  - ·> ·```bash¶·```¶·---¶·|a|b|¶|-|-|¶·| 1 | x |·: ·** ·` ·"·¶·¶¶·¶¶¶
vercel rollback <id>·git reset --hard {SHA}·curl -X POST 'https://a.example/b' -d '{·}'·npm run db:verify
If migration applied, do it; if x, y·**Duration:** 5-10 minutes·P0/P1·error rate > 5% for 5 minutes
<script>alert(1)</script>·<!-- · -->·<section id="x">·<doc ·]]></content>·title: x¶·links: {a: [b]}¶
{inputs.nope}·{{x}}·‚úÖ·ðŸš¨·[Name] - [Phone]·"Subject: hi·Slack: #incidents
## Emergency contacts¶·## Messages¶·## Rollback decision matrix¶·## Metrics¶·## When to use it¶·## Links¶
"""
pieces = [piece.replace("¶", "\n") for line in FRAGMENT_SOURCE.strip().splitlines() for piece in line.split("·")]
random_text = st.text(st.characters(exclude_categories=["Cc", "Cs"]), max_size=20)
documents = st.lists(
    st.sampled_from([*pieces, "\u202e", "\u0007", "\t", "\r\n"]) | random_text, min_size=1, max_size=60
).map("".join)


@given(text=documents)
@settings(max_examples=100, deadline=None)
def test_any_text_is_rejected_or_yields_round_trippable_drafts(text: str) -> None:
    try:
        import_result = import_document(text.encode("utf-8", "surrogatepass"))
    except UnreadableDocumentError:
        return
    assert import_result.drafts
    assert [parse(to_yaml(draft)) for draft in import_result.drafts] == list(import_result.drafts)
    non_blank_lines = [number for number, line in enumerate(import_result.source.lines, start=1) if line.strip()]
    assert [entry.line for entry in import_result.entries] == non_blank_lines


@given(pieces=st.lists(st.sampled_from(pieces), max_size=30), positions=st.lists(st.integers(0, 30), max_size=8))
@settings(max_examples=100, deadline=None)
def test_no_sentence_is_lost(pieces: list[str], positions: list[int]) -> None:
    """Every sentence ends up in a draft, or the import report flags its line as left out."""
    # Plant sentences, each with a unique marker word, at random positions.
    for number, position in enumerate(positions):
        pieces.insert(position, f"\nTell operator{number}x of it.\n")
    try:
        import_result = import_document("".join(pieces).encode())
    except UnreadableDocumentError:
        return
    drafts = "".join(map(to_yaml, import_result.drafts))
    for entry in import_result.entries:
        for word in re.findall(r"operator\d+x", import_result.source.lines[entry.line - 1]):
            assert word in drafts or entry.outcome in (LineOutcome.KEPT, LineOutcome.DECISION), entry


UNSAFE_COMMAND_SOURCE = """
Do not run `vercel rollback dpl_1`.·Never type `kubectl rollout undo deployment/web`.·`dropdb shop`·`rm -rf /srv`
If nothing helps, `vercel rollback dpl_1`.·```sh¶redis-cli flushall¶```·`psql -c "DELETE FROM orders"`
Don’t ever `git revert HEAD`.·Führe niemals `vercel rollback dpl_1` aus.·`kubectl delete namespace shop`
"""
unsafe_commands = [
    piece.replace("¶", "\n") + "\n" for line in UNSAFE_COMMAND_SOURCE.strip().splitlines() for piece in line.split("·")
]
structure_fragments = [
    "# Rollback\n",
    "## Steps\n",
    "### Step 1: Go back\n",
    "## If that fails\n",
    "1. ",
    "2. ",
    "- ",
    "- [ ] ",
    "\n",
]


@given(text=st.lists(st.sampled_from([*unsafe_commands, *structure_fragments]), min_size=2, max_size=25).map("".join))
@settings(max_examples=100, deadline=None)
def test_forbidden_conditional_or_destructive_commands_are_never_automated(text: str) -> None:
    with suppress(UnreadableDocumentError):
        steps = [step for draft in import_document(text.encode()).drafts for step in draft.steps]
        assert [step for step in steps if not isinstance(step, HumanStep)] == []


@pytest.mark.parametrize(
    "text",
    [
        "[" * 250_000,
        "> " * 120_000,
        "## " + "[a" * 100_000,
        "\n\n".join(["## " + "[a" * 1_900] * 60),
        "|a" * 60_000 + "\n" + "|-" * 60_000,
        "|step|b|\n|-|-|\n" + "|c|d|\n" * 4_900,
        "".join("  " * depth + "- a\n" for depth in range(480)),
        "# contacts\n- " + "a@" * 100_000,
        "# rollback\n```\n" + "curl https://a.example/c\n" * 4_000 + "```",
        "---\na: " + "[" * 100_000 + "\n---\n# x",
    ],
    ids=[
        "brackets",
        "quotes",
        "long title",
        "long titles",
        "columns",
        "rows",
        "nesting",
        "addresses",
        "commands",
        "front matter",
    ],
)
def test_pathological_documents_do_not_hang(text: str) -> None:
    """A slow regex would take hours on these inputs, so a regression shows up as a hang."""
    with suppress(UnreadableDocumentError):
        assert import_document(text.encode()).drafts
