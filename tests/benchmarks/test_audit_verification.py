"""Cost of `audit verify` and the standalone script as the audit log grows.

Counts function calls rather than seconds, so results do not depend on the machine or its load.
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
from apps.timeline.anchors.writer import write_due_anchors
from apps.timeline.audit.verifier import verify_chain
from apps.timeline.models import Event
from tests.accounts.factories import OrganisationFactory

SMALL, LARGE = 300, 1_200
SCRIPT = Path(__file__).resolve().parents[2] / "bin" / "verify-audit-log"


def append_events(organisation: Any, count: int) -> None:
    """Append events of a realistic size until the organisation has `count`."""
    missing = count - Event.objects.filter(organisation=organisation).count()
    now = timezone.now()
    for start in range(0, missing, 500):
        with transaction.atomic():
            Event.objects.bulk_create(
                Event(
                    organisation_id=organisation.pk,
                    kind="rollback.attempt_ended",
                    actor_name="Rollback Portal",
                    text=f"Step {number}: Vercel rolled back the deployment and responded in 412 ms.",
                    details={"position": number, "provider": "vercel", "message": "Rolled back", "number": 1},
                    subject_kind="rollback",
                    subject_id=str(organisation.pk),
                    occurred_at=now,
                )
                for number in range(start, min(start + 500, missing))
            )


def count_calls(work: Callable[[], Any]) -> int:
    """Return the number of function call and return events that `work` produces."""
    event_count = 0

    def count(*_: Any) -> None:
        nonlocal event_count
        event_count += 1

    previous_profiler = sys.getprofile()
    sys.setprofile(count)
    try:
        work()
    finally:
        sys.setprofile(previous_profiler)
    return event_count


def verify_in_database(organisation: Any, settings: Any) -> int:
    """Verify as `audit verify` does and return the number of entries checked."""
    anchors = lines.read_anchors(settings.ANCHOR_FILE, signatures.load_keys())
    checked, fault = verify_chain(organisation.pk, anchors.by_organisation[str(organisation.pk)])
    assert fault is None
    return checked


def verify_with_script(export: Path, settings: Any, monkeypatch: pytest.MonkeyPatch) -> str:
    """Verify an export with the standalone script and return its output."""
    monkeypatch.setattr(sys, "argv", ["verify-audit-log", str(export), "--anchors", str(settings.ANCHOR_FILE)])
    with contextlib.redirect_stdout(io.StringIO()) as stdout, pytest.raises(SystemExit) as exc_info:
        runpy.run_path(str(SCRIPT), run_name="__main__")
    assert not exc_info.value.code, stdout.getvalue()
    return stdout.getvalue()


def test_verification_cost_per_entry_is_constant(
    transactional_db: None, tmp_path: Path, settings: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    organisation = OrganisationFactory()
    calls_per_entry: dict[str, list[float]] = {"audit verify": [], "bin/verify-audit-log": []}
    for size in (SMALL, LARGE):
        append_events(organisation, size - 1)  # the export is an entry as well
        settings.ANCHOR_FILE.unlink(missing_ok=True)
        write_due_anchors()
        export = tmp_path / f"{size}.jsonl"
        call_command("audit", "export", "--output", str(export))
        assert verify_in_database(organisation, settings) == size
        assert f" {size} records" in verify_with_script(export, settings, monkeypatch)
        calls_per_entry["audit verify"].append(count_calls(lambda: verify_in_database(organisation, settings)) / size)
        script_calls = count_calls(lambda export=export: verify_with_script(export, settings, monkeypatch))  # type: ignore[misc]
        calls_per_entry["bin/verify-audit-log"].append(script_calls / size)
    for verifier, (small, large) in calls_per_entry.items():
        # With four times as many entries, the calls per entry may grow by less than 5%.
        assert large < 1.05 * small, verifier
