"""Names that a released version stored in the database or the broker still exist."""

from __future__ import annotations

import json

import pytest

from tests.released import snapshot
from tests.released.accepted_changes import list_unaccepted
from tests.released.conftest import SNAPSHOT_DIRS, Release


@pytest.mark.parametrize(
    "category", ["approval_request_kinds", "celery_tasks", "event_kinds", "subject_kinds", "tables"]
)
def test_stored_names_still_exist(release: Release, category: str) -> None:
    released_names = release.load("stored-names.json")[category]
    assert released_names
    removed = set(released_names) - set(snapshot.describe_stored_names()[category])
    assert list_unaccepted(f"{category}: {name} was removed" for name in sorted(removed)) == []


def test_event_handler_names_still_exist() -> None:
    """Cursors and failed events are stored under these names. Versions before 0.7.0 had no handlers."""
    stored_names = [json.loads((directory / "stored-names.json").read_text()) for directory in SNAPSHOT_DIRS]
    released_names = {name for names in stored_names for name in names.get("event_handlers", [])}
    assert released_names
    removed = released_names - set(snapshot.describe_stored_names()["event_handlers"])
    assert list_unaccepted(f"event_handlers: {name} was removed" for name in sorted(removed)) == []
