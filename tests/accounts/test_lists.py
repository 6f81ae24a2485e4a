"""Lists that people bring: read however they were saved, shown before anything is made, kept with one press."""

from __future__ import annotations

import csv
import io
from datetime import date, timedelta

import pytest
from django.core import mail
from django.utils import timezone
from hypothesis import given, seed, settings
from hypothesis import strategies as st

from apps.accounts.bulk_import.calendar_file import read_calendar
from apps.accounts.bulk_import.kinds import Asked
from apps.accounts.bulk_import.preview import look
from apps.accounts.bulk_import.table import Column, read_table, text_of
from apps.accounts.models import Holiday, Organisation, Person
from apps.accounts.on_call.holiday_list import HOLIDAYS
from apps.accounts.parsing import Unreadable
from apps.accounts.people import invitations
from apps.accounts.people.people_list import PEOPLE
from tests.accounts.conftest import program, sign_in
from tests.html import html_of

COLUMNS = (Column("email", ("mail", "e-mail-adresse"), needed=True), Column("name", ("full name",)), Column("note"))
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


def written(separator: str, *, head: str = "") -> str:
    text = io.StringIO()
    writer = csv.DictWriter(text, ["email", "name", "note"], delimiter=separator)
    writer.writeheader()
    writer.writerows(ROWS)
    return head + text.getvalue()


@pytest.mark.parametrize("separator", [",", ";", "\t", "|"])
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "cp1252"])
def test_a_table_is_read_as_any_program_saves_it(separator: str, encoding: str) -> None:
    text, note = text_of(written(separator).encode(encoding))
    assert [row.cells for row in read_table(text, COLUMNS).rows] == ROWS
    assert bool(note) is (encoding == "cp1252")


@pytest.mark.parametrize("head", ["sep=;\n", "Our people, 2026\n\n", "Staff;;\n;;\n"])
def test_a_title_above_the_headings_is_left_out(head: str) -> None:
    found = read_table(written(";", head=head), COLUMNS).rows
    assert [row.cells for row in found] == ROWS
    assert found[0].line == head.count("\n") + 2


def test_columns_come_in_any_order_and_language() -> None:
    found = read_table("Abteilung;Full Name [Required];E-Mail Adresse\nIT;Ann;ann@example.com\n", COLUMNS)
    assert found.rows[0].cells == {"name": "Ann", "email": "ann@example.com"}
    assert found.notes == ("Not used: Abteilung.",)


def test_a_table_between_fences_is_read_without_them() -> None:
    text, _ = text_of(b"```csv\nemail\nann@example.com\n```\n")
    assert [(row.line, row.cells) for row in read_table(text, COLUMNS).rows] == [(3, {"email": "ann@example.com"})]


@pytest.mark.parametrize(("text", "why"), [
    ("name,note\nAnn,x", "no column Email"),
    ("a,b,c,d\n1,2,3,4", "first row does not name the columns"),
    ('email,name\nann@example.com,"Ann\nbob@example.com,Bob', "line 2 a quotation mark"),
])  # fmt: skip
def test_what_is_no_table_is_refused_with_the_reason(text: str, why: str) -> None:
    with pytest.raises(Unreadable, match=why):
        read_table(text, COLUMNS)


def test_a_row_that_a_comma_has_pushed_aside_is_named() -> None:
    rows = read_table("name,email\nLee, Ann,ann@example.com\nBob,bob@example.com", COLUMNS).rows
    assert ["more cells" in row.wrong for row in rows] == [True, False]


def test_workbooks_are_told_from_lists() -> None:
    with pytest.raises(Unreadable, match="Save it as CSV"):
        text_of(b"PK\x03\x04 a workbook")
    with pytest.raises(Unreadable, match="512 KB"):
        text_of(b"a" * 600_000)


CELL = st.text(
    st.characters(codec="utf-8", exclude_categories=["Cc", "Cs", "Zl", "Zp"], exclude_characters="\ufeff"), max_size=12
)


@seed(37)
@settings(max_examples=150, deadline=None, database=None)
@given(st.lists(st.tuples(CELL, CELL), min_size=1, max_size=5), st.sampled_from([",", ";", "\t", "|"]))
def test_every_table_is_read_as_it_was_written(rows: list[tuple[str, str]], separator: str) -> None:
    text = io.StringIO()
    csv.writer(text, delimiter=separator, quoting=csv.QUOTE_ALL).writerows([("Email", "Name"), *rows])
    wanted = [(one.strip(), other.strip()) for one, other in rows if one.strip() or other.strip()]
    found = read_table(text.getvalue().replace("\r\n", "\n"), COLUMNS).rows
    assert [(row.cells["email"], row.cells["name"]) for row in found] == wanted


@seed(37)
@settings(max_examples=200, deadline=None, database=None)
@given(
    st.binary(max_size=200)
    | st.text(max_size=200).map(str.encode)
    | st.text('BEGIN:VT\n;=,"0123 ', max_size=200).map(str.encode)
)
def test_no_bytes_end_in_anything_but_a_table_or_a_reason(data: bytes) -> None:
    try:
        text, _ = text_of(data)
        read_table(text, COLUMNS, alone=("email",))
        read_calendar(f"BEGIN:VCALENDAR\nBEGIN:VEVENT\n{text}\nEND:VEVENT", date(2026, 1, 1))
    except Unreadable as problem:
        told = str(problem)
        if not told.endswith("."):
            raise AssertionError(told) from problem


def test_a_calendar_gives_its_whole_days() -> None:
    days, meeting = read_calendar(CALENDAR.replace("\r\n", "\n"), date(2030, 1, 1)).rows
    assert days.cells == {
        "day": "2030-12-24", "until": "2031-01-01",
        "name": "Christmas, and a very long name that goes on in the next line",
    }  # fmt: skip
    assert "time of the day" in meeting.wrong


def test_a_day_of_every_year_is_written_out() -> None:
    text = "BEGIN:VCALENDAR\nBEGIN:VEVENT\nDTSTART:20200229\nRRULE:FREQ=YEARLY\nSUMMARY:Leap\nEND:VEVENT"
    assert [row.cells["day"] for row in read_calendar(text, date(2026, 1, 1)).rows] == ["2028-02-29"]


def test_people_are_shown_first_and_added_with_one_press(team: Organisation, ada: Person) -> None:
    browser = sign_in(ada)
    text = (
        "Vorname;Nachname;E-Mail;Rolle;Telefon\n"
        "Ann;Lee;Ann@Example.com;Stakeholder;(02) 9876 5432\n"
        "Ada;Admin;ada@harbour.example;;\n"
        "Bob;;bob@example.com;Wizard;\n"
    )
    shown = html_of(browser.post("/people/list/", {"text": text, "deed": "look"}))
    assert "1 person would be added" in shown
    assert "There is no role “Wizard” here" in shown
    assert Person.objects.filter(organisation=team).count() == 1
    seen = shown.partition('name="seen" value="')[2].partition('"')[0]
    changed = browser.post("/people/list/", {"text": text + "x;y;z@example.com;;", "deed": "keep", "seen": seen})
    assert "2 people would be added" in html_of(changed)  # another list than was shown is shown first
    assert browser.post("/people/list/", {"text": text, "deed": "keep", "seen": seen}).status_code == 302
    ann = Person.objects.get(email="ann@example.com")
    assert (ann.name, ann.phone, [role.name for role in ann.roles.all()]) == (
        "Ann Lee",
        "(02) 9876 5432",
        ["Stakeholder"],
    )
    assert ann.invited
    assert mail.outbox == []


def test_invitations_of_a_list_are_mailed_by_the_workers_once(team: Organisation, ada: Person) -> None:
    caller = program(ada)
    sent = {"data": "ann@example.com\nBob <bob@example.com>\n", "content_type": "text/csv"}
    tried = caller.post("/api/v1/people/list?dry_run=true&invite=true", **sent)
    assert (tried.status_code, len(tried.json()["new"])) == (200, 2)
    assert not Person.objects.filter(email="ann@example.com").exists()
    assert len(caller.post("/api/v1/people/list?invite=true", **sent).json()["new"]) == 2
    assert len(caller.post("/api/v1/people/list?invite=true", **sent).json()["known"]) == 2
    assert mail.outbox == []
    assert (invitations.send_due(), invitations.send_due()) == (2, 0)
    assert sorted(one.to[0] for one in mail.outbox) == ["ann@example.com", "bob@example.com"]


def test_a_program_gets_the_reason_of_each_row_and_nothing_half(team: Organisation, ada: Person) -> None:
    caller = program(ada)
    sent = {"data": "email,role\nann@example.com,\nnobody,\n", "content_type": "text/csv"}
    refused = caller.post("/api/v1/people/list", **sent)
    assert (refused.status_code, refused.json()["errors"][0]["line"]) == (422, 3)
    assert not Person.objects.filter(email="ann@example.com").exists()
    assert caller.post("/api/v1/people/list?partly=true", **sent).json()["unreadable"][0]["line"] == 3
    assert caller.post("/api/v1/people/list", "{}", content_type="application/json").status_code == 422


def test_what_was_downloaded_comes_in_again(team: Organisation, ada: Person, mallory: Person) -> None:
    Person.objects.filter(pk=ada.pk).update(phone="+61 3 5550 1234", name="=Ada")
    for address in ("/people/list/?format=csv", "/people/access/?format=csv"):
        file = sign_in(ada).get(address).content
        again = look(PEOPLE, Asked(team, ada), file)
        assert [one.entry.known for one in again.known if one.entry] == ["Is here already."]
        assert (again.new, again.wrong) == ([], [])
        elsewhere = look(PEOPLE, Asked(mallory.organisation, mallory), file)
        assert [one.entry.value["name"] for one in elsewhere.new if one.entry] == ["=Ada"]


def test_days_off_come_from_a_calendar_or_a_table(team: Organisation, ada: Person) -> None:
    caller, summer = program(ada), timezone.localdate().year + 1
    first = caller.post("/api/v1/business-days/list?partly=true", CALENDAR, content_type="text/calendar")
    assert (first.status_code, len(first.json()["unreadable"])) == (200, 1)
    assert Holiday.objects.filter(organisation=team).count() == 9
    table = f"Datum;Feiertag\n03/04/{summer};Party\n24.12.2030;Christmas Eve\n"
    unclear = look(HOLIDAYS, Asked(team, ada), table.encode())
    assert (unclear.unclear_days, len(unclear.known), len(unclear.wrong)) == (True, 1, 1)
    caller.post("/api/v1/business-days/list?dates=day", table, content_type="text/csv")
    assert Holiday.objects.get(name="Party").day == date(summer, 4, 3)
    assert Holiday.objects.filter(organisation=team).count() == 10


def test_one_day_of_a_list_tells_how_the_others_are_written(team: Organisation, ada: Person) -> None:
    text = "day,name\n03/04/2029,Party\n24/12/2029,Christmas Eve\n46380,Easter\n"
    found = look(HOLIDAYS, Asked(team, ada), text.encode())
    assert [one.entry.says for one in found.new if one.entry] == ["2029-04-03 Party", "2029-12-24 Christmas Eve"]
    assert "the day comes first" in found.notes[0]
    assert "spreadsheet's number" in found.wrong[0].wrong


def test_what_is_over_is_not_added(team: Organisation, ada: Person) -> None:
    gone = timezone.localdate() - timedelta(days=3)
    (one,) = look(HOLIDAYS, Asked(team, ada), f"{gone} Party".encode()).known
    assert one.entry
    assert one.entry.known == "Is over."
