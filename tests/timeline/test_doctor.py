"""What `doctor` says of the record: anchored, not anchored, rewritten, verified, handed on or not."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

import pytest

from apps.accounts.models import Organisation
from apps.timeline.anchors import webhooks, writer
from apps.timeline.anchors.writer import anchor_due
from apps.timeline.audit import daily_check
from rollback_portal import disk, doctor
from tests.timeline import forging


def found() -> dict[str, str]:
    """Return what doctor says, by sentence."""
    return {finding.text: finding.level for finding in doctor.examine()}


def level_of(words: str) -> str | None:
    return next((level for text, level in found().items() if words in text), None)


def test_an_anchored_record_is_said_to_be(told: Organisation) -> None:
    anchor_due()
    assert level_of("The record is anchored in") == doctor.OK


def test_what_was_not_anchored_in_time_is_a_warning(told: Organisation, monkeypatch: pytest.MonkeyPatch) -> None:
    assert level_of("is not anchored in") is None
    monkeypatch.setattr(doctor, "ANCHORED_WITHIN_SECONDS", 0)
    assert level_of("is not anchored in") == doctor.WARNING
    anchor_due()
    assert writer.waiting_since() is None
    assert level_of("is not anchored in") is None


def test_anchors_that_cannot_be_read_are_a_warning_and_the_rest_is_told(told: Organisation, settings: Any) -> None:
    daily_check.check_daily()
    settings.ANCHOR_FILE.mkdir()
    assert level_of("cannot be read (Is a directory)") == doctor.WARNING
    assert level_of("The record was whole at") == doctor.OK


def test_a_rewritten_record_is_an_error_at_once(told: Organisation) -> None:
    anchor_due()
    forging.rewrite(told, 3, "nothing happened")
    assert level_of("as it was anchored at") == doctor.ERROR


def test_the_daily_check_is_told(told: Organisation, settings: Any) -> None:
    daily_check.check_daily()
    assert level_of("The record was whole at") == doctor.OK
    anchor_due()
    forging.cut_short(told, 5)
    assert level_of("The record was whole at") == doctor.OK
    settings.ANCHOR_FOLDER.joinpath("self-check.json").unlink()
    daily_check.check_daily()
    assert level_of("The newest records are missing") == doctor.ERROR


def test_the_check_comes_again_after_a_day(told: Organisation, monkeypatch: pytest.MonkeyPatch) -> None:
    assert daily_check.check_daily()
    monkeypatch.setattr(daily_check, "EVERY", timedelta(0))
    assert daily_check.check_daily()


def test_a_webhook_that_takes_nothing_is_a_warning(told: Organisation, settings: Any) -> None:
    def refuse(url: str, line: bytes) -> None:
        raise webhooks.NotTaken("Webhook example.com answered 500.")

    settings.ANCHOR_WEBHOOKS = ["https://example.com/secret"]
    anchor_due()
    webhooks.hand_on(refuse)
    assert level_of("Webhook example.com answered 500. It is tried again.") == doctor.WARNING
    assert "secret" not in "".join(found())
    webhooks.hand_on(lambda url, line: None)
    assert level_of("example.com took the newest anchors") == doctor.OK


@pytest.mark.parametrize(("megabytes", "level"), [(0, doctor.ERROR), (500, doctor.WARNING), (5000, doctor.OK)])
def test_a_disk_that_fills_is_told(db: None, monkeypatch: pytest.MonkeyPatch, megabytes: int, level: str) -> None:
    monkeypatch.setattr(disk, "free_bytes", lambda: megabytes * 1_000_000)
    assert level_of(f"{megabytes:,} MB are free") == level
