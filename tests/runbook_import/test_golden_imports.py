"""Golden tests: `kinds.txt` holds small documents, each followed by its expected import result."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from apps.playbooks.definition.playbook import Definition
from apps.playbooks.file_format.parser import parse
from apps.playbooks.file_format.writer import to_document, to_yaml
from apps.runbook_import.importer import import_document
from tests.runbook_import.support.kinds import load_cases


def summarise_draft(definition: Definition) -> Iterator[str]:
    """Yield one summary line per element of the draft; steps include their executor and text."""
    fields = to_document(definition)
    yield f"playbook: {definition.name} ({definition.slug})"
    for field in (
        "summary",
        "when_to_use",
        "when_not_to_use",
        "triggers",
        "decisions",
        "safeguards",
        "contacts",
        "losses",
        "records",
    ):
        entries = fields.get(field, [])
        for entry in [entries] if isinstance(entries, str) else entries:
            entry_text = (
                {name: value for name, value in entry.items() if name != "name" or field == "contacts"}
                if isinstance(entry, dict)
                else entry
            )
            if isinstance(entry_text, dict):
                entry_text = ", ".join(f"{name} {value}" for name, value in entry_text.items())
            yield f"{field}: {entry_text}"
    for name, value in fields.get("approvals", {}).items():
        yield f"approvals: {name} {value}"
    for checklist in fields.get("checklists", []):
        yield from (f"{checklist['title']}: {item['text']}" for item in checklist["items"])
    for number, step in enumerate(fields["steps"], start=1):
        executor = step.get("use") or ("check" if "check" in step else "person")
        risk_labels = [str(step["risk"])] if "risk" in step else []
        text = " ".join(step.get("human", "").split())
        yield (
            f"{number}. {step['name']} "
            f"[{', '.join([executor, *risk_labels])}]{f' {text}' if text not in ('', step['name']) else ''}"
        )
    if definition.background:
        yield f"background: {' '.join(definition.background.split())}"


@pytest.mark.parametrize("name", load_cases())
def test_document_imports_as_expected(name: str) -> None:
    text, expected = load_cases()[name]
    import_result = import_document(text.encode())
    assert "\n".join(line for draft in import_result.drafts for line in summarise_draft(draft)) == expected
    assert [parse(to_yaml(draft)) for draft in import_result.drafts] == list(import_result.drafts)
    assert [entry.line for entry in import_result.entries] == [
        number for number, line in enumerate(import_result.source.lines, 1) if line.strip()
    ]
