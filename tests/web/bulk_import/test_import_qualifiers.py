"""Imports choose columns by preference and content, and apply whatever qualifies a value."""

from __future__ import annotations

from datetime import date

import pytest
from hypothesis import given, seed, settings
from hypothesis import strategies as st

from apps.accounts.models import Holiday, Organisation, Person
from apps.core.parsing import ParseError
from apps.incidents.lifecycle.client_import import CLIENT_IMPORT
from apps.people.on_call.holiday_import import HOLIDAY_IMPORTER
from apps.people.users.people_import import PEOPLE_IMPORTER
from apps.portal.templatetags.formatting import visible
from apps.web.bulk_import.calendar_file import parse_calendar
from apps.web.bulk_import.importer import ImportContext
from apps.web.bulk_import.preview import apply_import, build_preview
from apps.web.bulk_import.table import Row, parse_table
from tests.accounts.factories import RoleFactory
from tests.html import compact_html
from tests.support.clients import make_api_client, sign_in

# In each export, line 2 is the active user Ann Lee and line 3 is inactive.
DIRECTORY_EXPORTS = {
    "google": "First Name [Required],Last Name [Required],Email Address [Required],Status [READ ONLY],Recovery Email,"
    "New Status [UPLOAD ONLY]\nAnn,Lee,ann@example.com,Active,a@home.example,\nBob,Ray,bob@example.com,Suspended,,",
    "entra": "userPrincipalName,displayName,surname,mail,givenName,accountEnabled,state\n"
    "al@corp.example,Ann Lee,Lee,ann@example.com,,True,VIC\nbr@corp.example,Bob Ray,Ray,,Bob,False,NSW",
    "microsoft 365": "Block credential,Display name,User principal name\n"
    "False,Ann Lee,ann@example.com\nTrue,Bob Ray,bob@example.com",
    "okta": "user.fullName,user.login,user.email,user.status\n"
    "Ann Lee,al@corp.example,ann@example.com,PASSWORD_EXPIRED\nBob Ray,br@corp.example,bob@example.com,DEPROVISIONED",
    "slack": "username,email,status,billing-active,fullname,displayname\n"
    "ann,ann@example.com,Member,0,Ann Lee,annie\nbob,bob@example.com,Deactivated,0,Bob Ray,bob",
    "github": "login,name,email,suspended?,dormant?\nann,Ann Lee,ann@example.com,false,true\nbob,,,true,false",
    "payroll": "name,email,Termination date\nAnn Lee,ann@example.com,\nBob,bob@example.com,2026-01-05",
    "phrase": "name,email,Worker status\nAnn Lee,ann@example.com,Active\nBob,bob@example.com,Suspended by admin",
    "deleted": "name,email,status,deleted_at\nAnn Lee,ann@example.com,active,\nBob,bob@example.com,active,2026-01-05",
}
TODAY = date(2027, 1, 1)


def parse_events(*events: str) -> tuple[Row, ...]:
    """Parse events whose properties are separated by spaces."""
    body = "".join(f"BEGIN:VEVENT UID:1 {event} END:VEVENT " for event in events)
    return parse_calendar(f"BEGIN:VCALENDAR {body}END:VCALENDAR".replace(" ", "\n"), TODAY).rows


@pytest.mark.parametrize("separator", ["; ", ", ", "|", "\n"])
def test_sso_roles_are_split_like_roles(team: Organisation, ada: Person, separator: str) -> None:
    RoleFactory(organisation=team, slug="leads", name="Founder, Acting")
    sso_roles = f"Technical Lead{separator}incident-commander"
    text = (
        f'email,roles,sso_roles\nann@example.com,"Stakeholder{separator}{sso_roles}","{sso_roles}"\n'
        'bob@example.com,"Founder; Founder, Acting","Founder, Acting"'
    )
    entries = [
        row.entry for row in build_preview(PEOPLE_IMPORTER, ImportContext(team, ada), text.encode()).rows if row.entry
    ]
    assert [entry.value.role_slugs for entry in entries] == [["stakeholder"], ["founder"]]
    assert [len(entry.warnings) for entry in entries] == [2, 1]


def test_directory_exports_skip_inactive_users(team: Organisation, ada: Person) -> None:
    for source, text in DIRECTORY_EXPORTS.items():
        preview = build_preview(PEOPLE_IMPORTER, ImportContext(team, ada), text.encode())
        entries = [(row.entry.key, row.entry.value.name, row.entry.warnings) for row in preview.new_rows if row.entry]
        assert entries == [("ann@example.com", "Ann Lee", [])], source
        assert [row.row.line_number for row in preview.skipped_rows] == [3], source


def test_page_and_api_show_values_warnings_and_skip_reasons(team: Organisation, ada: Person) -> None:
    text = (
        "userPrincipalName,mail,status,mobile,role\n"
        "al@corp.example,ann@example.com,Sabbatical,0400 111 222,\n"
        "bob@example.com,,Active,,Member\n"
        "cy@corp.example,cy@example.com,Suspended,,\n"
        "di_example.com#EXT#@corp.example,,Active,,\n"
    )
    result = make_api_client(ada).post("/api/v1/people/import?dry_run=true", text, content_type="text/csv").json()
    ann, bob = result["new"]
    assert result["columns"]["email"] == ["mail", "userPrincipalName"]
    assert ann["details"] == {"phone": "0400 111 222", "status": "unknown"}
    assert (len(ann["warnings"]), len(bob["warnings"])) == (1, 2)
    assert ([row["line"] for row in result["skipped"]], [row["line"] for row in result["invalid"]]) == ([4], [5])
    html = compact_html(sign_in(ada).post("/people/import/", {"text": text, "import_action": "preview"}))
    for expected in ("Phone: 0400 111 222", ann["warnings"][0], result["skipped"][0]["reason"]):
        assert expected in html


def test_names_may_contain_joiners_but_not_other_invisible_characters(team: Organisation, ada: Person) -> None:
    name, context = "Ann 👩\u200d💻", ImportContext(team, ada)
    text = f"email,first name,last name\na@example.com,,{name}\nb@example.com,Ann,Mann\nc@example.com,,A\u200dnn"
    preview = build_preview(PEOPLE_IMPORTER, context, text.encode())
    assert [row.entry.value.name for row in preview.new_rows if row.entry] == [name, "Ann Mann"]
    apply_import(build_preview(HOLIDAY_IMPORTER, context, f"day,name\n2090-01-02,{name}".encode()), context)
    assert Holiday.objects.get().name == visible(name) == name
    assert visible("A\u200dnn") == "A␣U+200Dnn"


@pytest.mark.parametrize(
    "total", ["Total,all", "TOTAL,12", ",Grand total", "Total: 2 clients,", 'Summe,"1.200 EUR",x1']
)
def test_total_row_is_skipped(total: str) -> None:
    rows = parse_table(f"Client,Seats\nTotal Fitness,5\n{total}", CLIENT_IMPORT.columns).rows
    assert [bool(row.skip_reason) for row in rows] == [False, True]


def test_client_name_is_chosen_by_preference_and_content(team: Organisation, ada: Person) -> None:
    text = "Customer,Name,Company,Status\nC-101,Ann Lee,Acme,Active\nC-102,Bob Ray,Globex,Archived"
    preview = build_preview(CLIENT_IMPORT, ImportContext(team, ada), text.encode())
    assert [row.entry.value for row in preview.new_rows if row.entry] == ["Acme"]
    assert len(preview.skipped_rows) == 1


def test_holiday_table_qualifiers(team: Organisation, ada: Person) -> None:
    expected_summaries = {
        "Day,Date,Holiday\nMonday,2090-03-01,A": ["2090-03-01 A"],
        "Date,Observed,Name\n2090-03-01,2090-03-03,A\n2090-04-01,,B": ["2090-03-03 A", "2090-04-01 B"],
        "Date,Days,Name\n2090-03-01,3,A\n2090-04-01,0.5,B": ["2090-03-01 to 2090-03-03 A"],
        "Date (MM/DD/YYYY),Name,Status\n03/04/2090,A,\n03/05/2090,B,Cancelled": ["2090-03-04 A"],
        "Date,Name\n2090-03-01 00:00,A\n2090-03-02 13:00,B": ["2090-03-01 A"],
        "Subject,Start Date,Start Time,End Date,End Time,All day event\n"
        "A,2090-03-01,12:00:00 AM,2090-03-02,12:00:00 AM,True\n"
        "B,2090-04-01,9:00 AM,2090-04-01,1:00 PM,False": ["2090-03-01 A"],
    }
    for text, summaries in expected_summaries.items():
        preview = build_preview(HOLIDAY_IMPORTER, ImportContext(team, ada), text.encode())
        assert [row.entry.summary for row in preview.new_rows if row.entry] == summaries, text


@pytest.mark.parametrize(
    ("length", "until"),
    [
        ("DURATION:P1D", ""),
        ("DURATION:P3D", "2027-03-03"),
        ("DURATION:P2W", "2027-03-14"),
        ("DURATION:PT48H", "2027-03-02"),
        ("DURATION:P1DT24H", "2027-03-02"),
        ("DTEND:20270302T235959", "2027-03-02"),
    ],
)
def test_event_length(length: str, until: str) -> None:
    (row,) = parse_events(f"DTSTART;VALUE=DATE:20270301 {length}")
    assert (row.cells["day"], row.cells["until"], row.error) == ("2027-03-01", until, "")


@pytest.mark.parametrize(
    "properties",
    ["DURATION:PT4H", "DURATION:-P1D", "DURATION:P999W", "DTEND:20270201", "RRULE:FREQ=MONTHLY", "EXRULE:FREQ=DAILY"],
)
def test_unsupported_event_is_invalid(properties: str) -> None:
    (row,) = parse_events(f"DTSTART:20270301 {properties}")
    assert row.error


@pytest.mark.parametrize(
    ("start", "rule", "days"),
    [
        ("20201126", "FREQ=YEARLY;BYMONTH=11;BYDAY=4TH", ["2027-11-25", "2028-11-23", "2029-11-22"]),
        ("20260525", "FREQ=YEARLY;BYDAY=MO;BYMONTH=5;BYSETPOS=-1;COUNT=2", ["2027-05-31"]),
        ("20200301", "FREQ=YEARLY;INTERVAL=2", ["2028-03-01"]),
        ("20200301", "FREQ=YEARLY;UNTIL=20280301T000000Z", ["2027-03-01", "2028-03-01"]),
        ("20261218", "FREQ=WEEKLY;INTERVAL=2;BYDAY=FR;COUNT=3", ["2027-01-01", "2027-01-15"]),
        ("20270301", "FREQ=DAILY;UNTIL=20270302", ["2027-03-01", "2027-03-02"]),
    ],
)
def test_recurrence(start: str, rule: str, days: list[str]) -> None:
    assert [row.cells["day"] for row in parse_events(f"DTSTART:{start} RRULE:{rule}")] == days


@pytest.mark.parametrize(
    ("properties", "message"),
    [
        ("BEGIN:VEVENT DTSTART:20270302", "event on line 2 is incomplete"),
        ("END:VEVENT DTSTART:20270302", "event on line 7 is incomplete"),
        ("BEGIN:VALARM DTEND:20270305", "event on line 2 is incomplete"),
        ("DTEND;VALUE=DATE20270305", "Line 5 is not valid"),
        ("RRULE=FREQ=YEARLY", "Line 5 is not valid"),
        ("RRULE:FREQ=DAILY", "more than 1000 dates"),
    ],
)
def test_damaged_or_oversized_calendar_is_refused(properties: str, message: str) -> None:
    with pytest.raises(ParseError, match=message):
        parse_events(f"DTSTART:20270101 {properties}")


@pytest.mark.parametrize("properties", ["DTSTART:20270302", "RRULE:FREQ=SECONDLY", "RRULE:FREQ=YEARLY;COUNT3"])
def test_second_start_or_unusable_rule_is_invalid(properties: str) -> None:
    (row,) = parse_events(f"DTSTART:20270301 {properties}")
    assert row.error.endswith("Add each date as a separate event.")


def test_unfolded_description_and_repeated_line_are_ignored() -> None:
    (row,) = parse_events("DTSTART:20270301 DESCRIPTION:Closed Status Duration,unknown:yet DTSTART:20270301")
    assert (row.cells["day"], row.error) == ("2027-03-01", "")


def test_rule_for_a_date_that_never_occurs_is_skipped() -> None:
    rows = parse_events(*["DTSTART:20200201 RRULE:FREQ=YEARLY;BYMONTH=2;BYMONTHDAY=30"] * 1000)
    assert [bool(row.skip_reason) for row in rows] == [True] * 1000


def test_cancelled_excluded_and_moved_occurrences_are_skipped() -> None:
    rows = parse_events(
        "DTSTART:20270301 RRULE:FREQ=DAILY;COUNT=5 EXDATE:20270302 EXDATE:20270303 RDATE:20270401",
        "RECURRENCE-ID:20270304 DTSTART:20270310",
        "RECURRENCE-ID:20270305 DTSTART:20270305 STATUS:CANCELLED",
    )
    assert [row.cells["day"] for row in rows if not row.skip_reason] == ["2027-03-01", "2027-04-01", "2027-03-10"]
    assert sum(bool(row.skip_reason) for row in rows) == 5


DAY = st.dates().map(lambda day: day.isoformat().replace("-", ""))
RULE_PARTS = [
    "INTERVAL=9999",
    "COUNT=3",
    "UNTIL=99999999",
    "BYMONTH=2",
    "BYMONTHDAY=30",
    "BYDAY=-5MO",
    "BYSETPOS=5",
    "=",
]


@seed(40)
@settings(max_examples=150, deadline=None, database=None)
@given(DAY, DAY, st.sampled_from(["YEARLY", "WEEKLY"]), st.lists(st.sampled_from(RULE_PARTS), max_size=3))
def test_every_event_yields_a_row(start: str, extra_day: str, frequency: str, parts: list[str]) -> None:
    rule = ";".join([f"FREQ={frequency}", *parts])
    assert parse_events(f"DTSTART:{start} DURATION:P52W RDATE:{extra_day} RRULE:{rule}")
