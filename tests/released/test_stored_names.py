"""Names that a released version stored in the database or the broker still exist."""

from __future__ import annotations

import pytest

from tests.released import snapshot
from tests.released.accepted_changes import list_unaccepted
from tests.released.conftest import Release


@pytest.mark.parametrize(
    "category", ["approval_request_kinds", "celery_tasks", "event_kinds", "subject_kinds", "tables"]
)
def test_stored_names_still_exist(release: Release, category: str) -> None:
    released_names = release.load("stored-names.json")[category]
    assert released_names
    removed = set(released_names) - set(snapshot.describe_stored_names()[category])
    assert list_unaccepted(f"{category}: {name} was removed" for name in sorted(removed)) == []
