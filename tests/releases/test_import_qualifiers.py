"""The deployment import applies time zones, separate time columns and statuses."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from apps.accounts.models import Person
from apps.deployments.models import Environment
from apps.releases.importing.deployment_import import DEPLOYMENT_IMPORT
from apps.web.bulk_import.importer import ImportContext
from apps.web.bulk_import.preview import CheckedRow, build_preview

pytestmark = pytest.mark.core

CheckRows = Callable[[str], list[CheckedRow]]
# (headings, cells, UTC time on 4 March 2026) for an organisation in Melbourne, at +11:00.
TIMESTAMPS = [
    ("Deployed at", "2026-03-04 17:45", "06:45"),
    ("Deployed at (UTC)", "2026-03-04 17:45", "17:45"),
    ("deployed_at_utc", "2026-03-04 17:45", "17:45"),
    ("deployedAtUtc", "2026-03-04 17:45", "17:45"),
    ("Time in UTC", "2026-03-04 17:45", "17:45"),
    ("Date GMT+2", "2026-03-04 17:45", "15:45"),
    ("Date (UTC-03:30)", "2026-03-04 17:45", "21:15"),
    ("Date (UTC + 2)", "2026-03-04 17:45", "15:45"),
    ("Date (UTC–5)", "2026-03-04 17:45", "22:45"),
    ("Deployed at Zulu", "2026-03-04 17:45", "17:45"),
    ("Date (Coordinated Universal Time)", "2026-03-04 17:45", "17:45"),
    ("Date (local time)", "2026-03-04 17:45", "06:45"),
    ("Date,Time,AM/PM", "2026-03-04,5:45,PM", "06:45"),
    ("Date,AM/PM", "2026-03-04 5:45 pm,PM", "06:45"),
    ("Date,Hour", "2026-03-04,17:45", "06:45"),
    ("Date,Time deployed", "2026-03-04,17:45", "06:45"),
    ("Date,Start time,End time", "2026-03-04,17:30,17:45", "06:45"),
    ("Start time,End date,End time (UTC)", "23:45,2026-03-04,00:10", "00:10"),
    ("date_aest", "2026-03-04 17:45", "07:45"),
    ("Date [Europe/Berlin]", "2026-03-04 17:45", "16:45"),
    ("Date (YYYY-MM-DD HH:MM)", "2026-03-04 17:45", "06:45"),
    ("Date (IST)", "2026-03-04 17:45 +01:00", "16:45"),
    ("Date (UTC),Time zone", "2026-03-04 17:45,Europe/Berlin", "16:45"),
    ("Date,TZ", "2026-03-04 17:45Z,Europe/Berlin", "17:45"),
    ("Date,Zone", "2026-03-04 17:45,us-east-1a", "06:45"),
    ("time,date", "17:45,2026-03-04", "06:45"),
    ("Date,Time (UTC)", "2026-03-04 00:00:00,5:45 PM", "17:45"),
    ("Date,Deployed at", "4 March 2026,17:45 UTC", "17:45"),
    ("Date (DD/MM/YYYY),Time", "04/03/2026,17.45", "06:45"),
    ("created_at,finished_at", "2026-03-04 17:00Z,2026-03-04 17:45Z", "17:45"),
    ("Deployed,Date", "yes,2026-03-04 17:45", "06:45"),
]


@pytest.fixture
def check_rows(production: Environment, ada: Person) -> CheckRows:
    production.organisation.time_zone = "Australia/Melbourne"
    context = ImportContext(production.organisation, ada, {"environment": production.pk})
    return lambda text: list(build_preview(DEPLOYMENT_IMPORT, context, text.encode()).rows)


def test_time_and_zone_are_read_from_cells_and_headings(check_rows: CheckRows) -> None:
    for headings, cells, utc_time in TIMESTAMPS:
        (row,) = check_rows(f"version,{headings}\n1.0,{cells}")
        assert row.entry, (headings, row.error)
        assert (f"{row.entry.value['deployed_at']:%F %R}", row.entry.warnings) == (f"2026-03-04 {utc_time}", []), (
            headings
        )


def test_unusable_time_or_zone_is_reported(check_rows: CheckRows) -> None:
    for headings, cells, reason in [
        ("Date (IST)", "2026-03-04 17:45", "“IST” is ambiguous"),
        ("Date (Pacific Time)", "2026-03-04 17:45", "Unknown time zone"),
        ("Date (UTC+5.5)", "2026-03-04 17:45", "Unknown time zone"),
        ("Date (UTC 2)", "2026-03-04 17:45", "Unknown time zone"),
        ("Date (GMT Standard Time)", "2026-03-04 17:45", "Unknown time zone"),
        ("Date,Timezone", "2026-03-04 17:45,+99", "Unknown time zone"),
        ("Date,Time", "2026-03-04,evening", "Invalid time"),
        ("Date", "0001-01-01", "too far in the past"),
        ("Date (UTC-5)", "9999-12-31 23:00", "in the future"),
    ]:
        (row,) = check_rows(f"version,{headings}\n1.0,{cells}")
        assert reason in row.error


def test_assumptions_about_the_time_are_warnings(check_rows: CheckRows) -> None:
    for headings, cells in [
        ("Date (Berlin)", "2026-03-04 17:45"),
        ("Date (local time Berlin)", "2026-03-04 17:45"),
        ("Date,Time", "2026-03-04,"),
        ("Date,Time", "2026-03-04 17:45,45s"),
        ("Date", "2026-04-05 02:30"),  # occurs twice
    ]:
        (row,) = check_rows(f"version,{headings}\n1.0,{cells}")
        assert row.entry
        assert len(row.entry.warnings) == 1, headings


def test_end_time_before_start_time_is_on_the_following_day(check_rows: CheckRows) -> None:
    (row,) = check_rows("version,Date (UTC),Start time,End time\n1.0,2026-03-04,23:45,00:10")
    assert row.entry
    assert (f"{row.entry.value['deployed_at']:%F %R}", len(row.entry.warnings)) == ("2026-03-05 00:10", 1)


def test_unreleased_deployments_are_skipped_without_hiding_a_retry(check_rows: CheckRows) -> None:
    statuses = ["completed,cancelled", "completed,failure", "completed,skipped", "queued,", "in_progress,", "Running,"]
    statuses += ["Cancelled by user,", "pending_approval,", "Failed to start,", "Unsuccessful,"]
    lines = [f"1.0,,{status}" for status in statuses]
    *skipped, retry = check_rows(
        "\n".join(["version,date,status,conclusion", *lines, "1.0,2026-03-04,completed,success"])
    )
    assert [bool(row.entry and row.entry.skip_reason) for row in skipped] == [True] * len(statuses)
    assert retry.entry
    assert (retry.entry.skip_reason, retry.entry.value["good"], retry.entry.details["good"]) == ("", None, "unknown")


def test_only_an_explicit_mark_imports_a_deployment_as_known_good(check_rows: CheckRows) -> None:
    good_by_column = {
        **{("status", cell): None for cell in ("success", "Succeeded", "READY", "passed", "ok", "true")},
        ("conclusion", "success"): None,
        ("success", "true"): None,
        ("Successful", "yes"): None,
        ("success", "false"): False,
        ("status", "known good"): True,
        ("good", "yes"): True,
        ("Known good", "ok"): True,
    }
    for (heading, cell), good in good_by_column.items():
        (row,) = check_rows(f"version,date,{heading}\n1.0,2026-03-04,{cell}")
        assert row.entry
        assert (row.entry.value["good"], row.entry.warnings) == (good, []), (heading, cell)


def test_good_column_overrides_status(check_rows: CheckRows) -> None:
    cells = ["success,no", "failed,no", "rolled back,", "inactive,", "purple,"]
    lines = [f"1.{number},2026-03-04,{status}" for number, status in enumerate(cells)]
    entries = [row.entry for row in check_rows("\n".join(["version,date,status,good", *lines])) if row.entry]
    assert [entry.value["good"] for entry in entries] == [False, False, False, None, None]
    assert [len(entry.warnings) for entry in entries] == [0, 0, 0, 0, 1]
