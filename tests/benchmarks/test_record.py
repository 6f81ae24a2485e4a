"""How verifying grows with the record: by `audit verify` and by the stand-alone script, in Python's steps per entry.

Steps and not seconds: they are the same on every machine, however busy it is.
"""

from __future__ import annotations

import contextlib
import io
import runpy
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from django.core.management import call_command
from django.db import transaction
from django.utils import timezone

from apps.timeline.anchors import lines, signatures
from apps.timeline.anchors.writer import anchor_due
from apps.timeline.audit.verifier import verify
from apps.timeline.models import Event
from tests.accounts.factories import OrganisationFactory

SMALL, LARGE = 300, 1_200
SCRIPT = Path(__file__).resolve().parents[2] / "bin" / "verify-record"


def fill(organisation: Any, count: int) -> None:
    """Append events, as large as those of a run, until the organisation has `count`."""
    missing = count - Event.objects.filter(organisation=organisation).count()
    now = timezone.now()
    for start in range(0, missing, 500):
        with transaction.atomic():
            Event.objects.bulk_create(
                Event(
                    organisation_id=organisation.pk, kind="rollback.attempt_ended", actor_name="Rollback Portal",
                    text=f"Step {number}: Vercel took the deployment back and answered in 412 ms.",
                    details={"position": number, "provider": "vercel", "message": "Taken back", "number": 1},
                    subject_kind="rollback", subject_id=str(organisation.pk), occurred_at=now,
                )
                for number in range(start, min(start + 500, missing))
            )  # fmt: skip


def steps_of(work: Callable[[], Any]) -> int:
    """Return how many functions are called and left by a piece of work."""
    steps = 0

    def count(*_: Any) -> None:
        nonlocal steps
        steps += 1

    before = sys.getprofile()
    sys.setprofile(count)
    try:
        work()
    finally:
        sys.setprofile(before)
    return steps


def by_database(organisation: Any, settings: Any) -> int:
    """Verify as `audit verify` does; returns how many entries were whole."""
    found = lines.read(settings.ANCHOR_FILE, signatures.keys())
    checked, fault = verify(organisation.pk, found.of[str(organisation.pk)])
    assert fault is None
    return checked


def by_script(export: Path, settings: Any, monkeypatch: pytest.MonkeyPatch) -> str:
    """Verify as a stranger does; returns what is said."""
    monkeypatch.setattr(sys, "argv", ["verify-record", str(export), "--anchors", str(settings.ANCHOR_FILE)])
    with contextlib.redirect_stdout(io.StringIO()) as said, pytest.raises(SystemExit) as ended:
        runpy.run_path(str(SCRIPT), run_name="__main__")
    assert not ended.value.code, said.getvalue()
    return said.getvalue()


def test_verifying_an_entry_costs_the_same_at_any_size(
    transactional_db: None, tmp_path: Path, settings: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    organisation = OrganisationFactory()
    each: dict[str, list[float]] = {"audit verify": [], "bin/verify-record": []}
    for size in (SMALL, LARGE):
        fill(organisation, size - 1)  # the export is an entry as well
        settings.ANCHOR_FILE.unlink(missing_ok=True)
        anchor_due()
        export = tmp_path / f"{size}.jsonl"
        call_command("audit", "export", "--output", str(export))
        assert by_database(organisation, settings) == size
        assert f" {size} records" in by_script(export, settings, monkeypatch)
        each["audit verify"].append(steps_of(lambda: by_database(organisation, settings)) / size)
        steps = steps_of(lambda export=export: by_script(export, settings, monkeypatch))  # type: ignore[misc]
        each["bin/verify-record"].append(steps / size)
    for way, (small, large) in each.items():
        assert large < 1.05 * small, way
