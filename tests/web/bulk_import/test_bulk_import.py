"""Bulk import of CSV and iCalendar files: parsing, preview and confirmation."""

from __future__ import annotations

import csv
import io
from datetime import date, timedelta

import pytest
from django.core import mail
from django.utils import timezone
from hypothesis import given, seed, settings
from hypothesis import strategies as st

from apps.accounts.models import Holiday, Organisation, Person
from apps.core.parsing import ParseError
from apps.people.on_call.holiday_import import HOLIDAY_IMPORTER
from apps.people.users import invitations
from apps.people.users.people_import import PEOPLE_IMPORTER
from apps.web.bulk_import.calendar_file import parse_calendar
from apps.web.bulk_import.columns import Column
from apps.web.bulk_import.importer import ImportContext
from apps.web.bulk_import.preview import build_preview
from apps.web.bulk_import.table import decode_content, parse_table
from tests.html import compact_html
from tests.support.clients import make_api_client, sign_in

pytestmark = pytest.mark.core

COLUMNS = (Column("email", ("mail", "e-mail-adresse"), required=True), Column("name", ("full name",)), Column("note"))
ROWS = [
    {"email": "ann@example.com", "name": "Ann Lee", "note": "a, b; c"},
    {"email": "zoë@example.com", "name": "Zoë\nB", "note": ""},
]
CALENDAR = """BEGIN:VCALENDAR\r
BEGIN:VEVENT\r
DTSTART;VALUE=DATE:20301224\r
DTEND;VALUE=DATE:20310102\r
SUMMARY:Christmas\\, and a very long name that goes on in\r
  the next line\r
BEGIN:VALARM\r
SUMMARY:Wake up\r
END:VALARM\r
END:VEVENT\r
BEGIN:VEVENT\r
DTSTART;TZID="Europe/Berlin":20301224T090000\r
SUMMARY:Meeting\r
END:VEVENT\r
END:VCALENDAR\r
"""


def build_csv(separator: str, *, head: str = "") -> str:
    text = io.StringIO()
    writer = csv.DictWriter(text, ["email", "name", "note"], delimiter=separator)
    writer.writeheader()
    writer.writerows(ROWS)
    return head + text.getvalue()


@pytest.mark.parametrize("separator", [",", ";", "\t", "|"])
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
def test_parses_common_delimiters(separator: str, encoding: str) -> None:
    text = decode_content(build_csv(separator).encode(encoding))
    assert [row.cells for row in parse_table(text, COLUMNS).rows] == ROWS


@pytest.mark.parametrize("encoding", ["utf-16", "utf-16-le", "cp1252"])
def test_other_encodings_are_refused(encoding: str) -> None:
    with pytest.raises(ParseError, match="Save as UTF-8"):
        decode_content(build_csv(",").encode(encoding))


@pytest.mark.parametrize("head", ["sep=;\n", "Our people, 2026\n\n", "Staff;;\n;;\n"])
def test_preamble_above_header_is_skipped(head: str) -> None:
    rows = parse_table(build_csv(";", head=head), COLUMNS).rows
    assert [row.cells for row in rows] == ROWS
    assert rows[0].line_number == head.count("\n") + 2


def test_columns_come_in_any_order_and_language() -> None:
    parsed = parse_table("Abteilung;Full Name [Required];E-Mail Adresse\nIT;Ann;ann@example.com\n", COLUMNS)
    assert parsed.rows[0].cells == {"name": "Ann", "email": "ann@example.com"}
    assert parsed.notes == ("Ignored columns: Abteilung.",)


def test_markdown_code_fences_are_stripped() -> None:
    text = decode_content(b"```csv\nemail\nann@example.com\n```\n")
    assert [(row.line_number, row.cells) for row in parse_table(text, COLUMNS).rows] == [
        (3, {"email": "ann@example.com"})
    ]


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("name,note\nAnn,x", "Missing required columns: Email"),
        ("a,b,c,d\n1,2,3,4", "No header row found"),
        ('email,name\nann@example.com,"Ann\nbob@example.com,Bob', "Line 2 has an unclosed or misplaced quotation mark"),
    ],
)
def test_invalid_table_is_rejected_with_reason(text: str, reason: str) -> None:
    with pytest.raises(ParseError, match=reason):
        parse_table(text, COLUMNS)


def test_row_with_extra_cells_is_flagged() -> None:
    rows = parse_table("name,email\nLee, Ann,ann@example.com\nBob,bob@example.com", COLUMNS).rows
    assert ["more cells" in row.error for row in rows] == [True, False]


def test_workbooks_and_oversized_files_are_rejected() -> None:
    with pytest.raises(ParseError, match="Spreadsheet files are not supported"):
        decode_content(b"PK\x03\x04 a workbook")
    with pytest.raises(ParseError, match="512 KB"):
        decode_content(b"a" * 600_000)


CELL = st.text(
    st.characters(codec="utf-8", exclude_categories=["Cc", "Cs", "Zl", "Zp"], exclude_characters="\ufeff"), max_size=12
)


@seed(37)
@settings(max_examples=150, deadline=None, database=None)
@given(st.lists(st.tuples(CELL, CELL), min_size=1, max_size=5), st.sampled_from([",", ";", "\t", "|"]))
def test_csv_round_trip(rows: list[tuple[str, str]], separator: str) -> None:
    text = io.StringIO()
    csv.writer(text, delimiter=separator, quoting=csv.QUOTE_ALL).writerows([("Email", "Name"), *rows])
    expected = [(email.strip(), name.strip()) for email, name in rows if email.strip() or name.strip()]
    parsed_rows = parse_table(text.getvalue().replace("\r\n", "\n"), COLUMNS).rows
    assert [(row.cells["email"], row.cells["name"]) for row in parsed_rows] == expected


@seed(37)
@settings(max_examples=200, deadline=None, database=None)
@given(
    st.binary(max_size=200)
    | st.text(max_size=200).map(str.encode)
    | st.text('BEGIN:VT\n;=,"0123 ', max_size=200).map(str.encode)
)
def test_arbitrary_bytes_parse_or_raise_readable_error(data: bytes) -> None:
    try:
        text = decode_content(data)
        parse_table(text, COLUMNS, default_columns=("email",))
        parse_calendar(f"BEGIN:VCALENDAR\nBEGIN:VEVENT\n{text}\nEND:VEVENT", date(2026, 1, 1))
    except ParseError as error:
        message = str(error)
        if not message.endswith("."):
            raise AssertionError(message) from error


def test_calendar_accepts_only_all_day_events() -> None:
    days, meeting = parse_calendar(CALENDAR.replace("\r\n", "\n"), date(2030, 1, 1)).rows
    assert days.cells == {
        "day": "2030-12-24",
        "until": "2031-01-01",
        "name": "Christmas, and a very long name that goes on in the next line",
    }
    assert "Only all-day events" in meeting.error


def test_yearly_recurrence_is_expanded() -> None:
    text = "BEGIN:VCALENDAR\nBEGIN:VEVENT\nDTSTART:20200229\nRRULE:FREQ=YEARLY\nSUMMARY:Leap\nEND:VEVENT"
    # Only 2028 is a leap year within the imported range.
    assert [row.cells["day"] for row in parse_calendar(text, date(2026, 1, 1)).rows] == ["2028-02-29"]


def test_people_import_is_previewed_then_confirmed(team: Organisation, ada: Person) -> None:
    browser = sign_in(ada)
    # Ann is new, Ada is already a member, and Bob has an unknown role.
    text = (
        "Vorname;Nachname;E-Mail;Rolle;Telefon\n"
        "Ann;Lee;Ann@Example.com;Stakeholder;(02) 9876 5432\n"
        "Ada;Admin;ada@harbour.example;;\n"
        "Bob;;bob@example.com;Wizard;\n"
    )
    html = compact_html(browser.post("/people/import/", {"text": text, "import_action": "preview"}))
    assert "1 user will be added" in html
    assert "Role “Wizard” not found" in html
    assert Person.objects.filter(organisation=team).count() == 1
    preview_token = html.partition('name="previewed_digest" value="')[2].partition('"')[0]
    changed = browser.post(
        "/people/import/",
        {"text": text + "x;y;z@example.com;;", "import_action": "import", "previewed_digest": preview_token},
    )
    assert "2 users will be added" in compact_html(changed)  # a changed list is previewed again
    assert (
        browser.post(
            "/people/import/", {"text": text, "import_action": "import", "previewed_digest": preview_token}
        ).status_code
        == 302
    )
    ann = Person.objects.get(email="ann@example.com")
    assert (ann.name, ann.phone, [role.name for role in ann.roles.all()]) == (
        "Ann Lee",
        "(02) 9876 5432",
        ["Stakeholder"],
    )
    assert ann.is_invited
    assert mail.outbox == []


def test_import_invitations_are_emailed_once_by_worker(team: Organisation, ada: Person) -> None:
    client = make_api_client(ada)
    payload = {"data": "ann@example.com\nBob <bob@example.com>\n", "content_type": "text/csv"}
    dry_run_response = client.post("/api/v1/people/import?dry_run=true&invite=true", **payload)
    assert (dry_run_response.status_code, len(dry_run_response.json()["new"])) == (200, 2)
    assert not Person.objects.filter(email="ann@example.com").exists()
    assert len(client.post("/api/v1/people/import?invite=true", **payload).json()["new"]) == 2
    assert len(client.post("/api/v1/people/import?invite=true", **payload).json()["skipped"]) == 2
    assert mail.outbox == []
    assert (invitations.send_due(), invitations.send_due()) == (2, 0)
    assert sorted(email.to[0] for email in mail.outbox) == ["ann@example.com", "bob@example.com"]


def test_api_import_reports_row_errors_and_is_atomic(team: Organisation, ada: Person) -> None:
    client = make_api_client(ada)
    payload = {"data": "email,role\nann@example.com,\nnobody,\n", "content_type": "text/csv"}
    response = client.post("/api/v1/people/import", **payload)
    assert (response.status_code, response.json()["errors"][0]["line"]) == (422, 3)
    assert not Person.objects.filter(email="ann@example.com").exists()
    assert client.post("/api/v1/people/import?skip_invalid=true", **payload).json()["invalid"][0]["line"] == 3
    assert client.post("/api/v1/people/import", "{}", content_type="application/json").status_code == 422


def test_exported_csv_can_be_reimported(team: Organisation, ada: Person, mallory: Person) -> None:
    # Values that start with "+" or "=" are escaped on export to prevent CSV injection.
    Person.objects.filter(pk=ada.pk).update(phone="+61 3 5550 1234", name="=Ada")
    for url in ("/people/import/?format=csv", "/people/access/?format=csv"):
        file = sign_in(ada).get(url).content
        preview = build_preview(PEOPLE_IMPORTER, ImportContext(team, ada), file)
        assert [row.entry.skip_reason for row in preview.skipped_rows if row.entry] == ["Already a member."]
        assert (preview.new_rows, preview.invalid_rows) == ([], [])
        foreign_preview = build_preview(PEOPLE_IMPORTER, ImportContext(mallory.organisation, mallory), file)
        assert [row.entry.value.name for row in foreign_preview.new_rows if row.entry] == ["=Ada"]


def test_holidays_import_from_calendar_or_csv(team: Organisation, ada: Person) -> None:
    client, next_year = make_api_client(ada), timezone.localdate().year + 1
    # CALENDAR has a nine-day event and a timed event, which cannot be imported.
    response = client.post("/api/v1/business-days/import?skip_invalid=true", CALENDAR, content_type="text/calendar")
    assert (response.status_code, len(response.json()["invalid"])) == (200, 1)
    assert Holiday.objects.filter(organisation=team).count() == 9
    # The first date is ambiguous; the second is already in the calendar.
    table = f"Datum;Feiertag\n03/04/{next_year};Party\n24.12.2030;Christmas Eve\n"
    preview = build_preview(HOLIDAY_IMPORTER, ImportContext(team, ada), table.encode())
    assert (preview.has_ambiguous_dates, len(preview.skipped_rows), len(preview.invalid_rows)) == (True, 1, 1)
    client.post("/api/v1/business-days/import?dates=day", table, content_type="text/csv")
    assert Holiday.objects.get(name="Party").day == date(next_year, 4, 3)
    assert Holiday.objects.filter(organisation=team).count() == 10


def test_date_order_is_inferred_from_unambiguous_row(team: Organisation, ada: Person) -> None:
    text = "day,name\n03/04/2029,Party\n24/12/2029,Christmas Eve\n46380,Easter\n"
    preview = build_preview(HOLIDAY_IMPORTER, ImportContext(team, ada), text.encode())
    assert [row.entry.summary for row in preview.new_rows if row.entry] == [
        "2029-04-03 Party",
        "2029-12-24 Christmas Eve",
    ]
    assert "Date format detected from the data: day first" in preview.notes[0]
    assert "spreadsheet date serial number" in preview.invalid_rows[0].error


def test_past_holiday_is_skipped(team: Organisation, ada: Person) -> None:
    past_day = timezone.localdate() - timedelta(days=3)
    (row,) = build_preview(HOLIDAY_IMPORTER, ImportContext(team, ada), f"{past_day} Party".encode()).skipped_rows
    assert row.entry
    assert row.entry.skip_reason == "Date is in the past."
