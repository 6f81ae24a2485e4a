"""Invalid editor input yields an error with a line number and keeps the text; never a 500."""

from __future__ import annotations

from typing import Any

import pytest

from apps.playbooks.models import Revision
from tests.playbooks.examples import MINIMAL_PLAYBOOK
from tests.playbooks.factories import RevisionFactory
from tests.support.clients import sign_in

DRAFT_URL = "/playbooks/portal-release-rollback/draft"
YAML_BOMB = "a: &a [x, x]\nb: &b [*a, *a]\n"


@pytest.mark.parametrize(
    ("text", "expected_error"),
    [
        (MINIMAL_PLAYBOOK.replace("name: Portal", "\tname: Portal", 1), "Line 3: "),
        (MINIMAL_PLAYBOOK + "slug: again\n", "Duplicate key “slug”, first defined on line 2"),
        (YAML_BOMB + MINIMAL_PLAYBOOK, "Line 1: YAML anchors and aliases"),
        (MINIMAL_PLAYBOOK.replace("version: 1", "version: !!python/object:os.system 1"), "Line 1: YAML tags"),
        (MINIMAL_PLAYBOOK + "x" * 300_000, "exceeds the 256 KB limit"),
        (MINIMAL_PLAYBOOK + "who: \x00", "Line "),
    ],
    ids=["tab", "duplicate key", "anchors", "tags", "too large", "null byte"],
)
def test_invalid_text_is_reported_with_line_and_preserved(
    mavericks: Any, rae: Any, text: str, expected_error: str
) -> None:
    RevisionFactory(organisation=mavericks, published=True)
    client = sign_in(rae, force=True)
    preview = client.post("/playbooks/portal-release-rollback/preview/", {"content": text})
    assert preview.status_code == 200
    assert expected_error in preview.content.decode()
    response = client.post(f"{DRAFT_URL}/", {"content": text})
    assert response.status_code == 422
    assert response.context["form"]["content"].value() == text
    assert Revision.objects.count() == 1


def test_ten_megabyte_body_returns_413(mavericks: Any, rae: Any) -> None:
    RevisionFactory(organisation=mavericks, published=True)
    response = sign_in(rae, force=True).post(f"{DRAFT_URL}/", {"content": "x" * 10_000_000})
    assert response.status_code == 413


@pytest.mark.parametrize(
    "path",
    [
        *("sections/about/", "sections/agreement/", "sections/checklists/", "sections/messages/"),
        *("steps/", "steps/1/", "steps/1/move/", "steps/1/copy/", "steps/1/removal/", "steps/1/conversion/"),
    ],
)
def test_malformed_fields_never_cause_500(mavericks: Any, rae: Any, path: str) -> None:
    RevisionFactory(organisation=mavericks, published=True)
    client = sign_in(rae, force=True)
    malformed_fields = {
        "contacts-9999-name": "\x00",
        "contacts-0-url": "x",
        "approvals-who": "all",
        "approvals-needed": "1e9",
        "checklists-0-items-0-text": " ",
        "checklists-0-items-1-role": "nobody",
        "add_row": "x" * 999,
        "move_up": "contacts-0",
        "destination": "²",
        "step_type": "use:",
        "position": "1",
        "index": "²",
        "keep": ":",
        "links-0-title": "a\nb",
    }
    for extra in ({}, {"add_row": "", "operation": "autosave"}, {"base": "\x00"}, {"base": "- a"}, {"position": "99"}):
        assert client.post(f"{DRAFT_URL}/{path}", malformed_fields | extra).status_code < 500
