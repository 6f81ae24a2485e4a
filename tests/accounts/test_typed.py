"""What people type is taken where it has one meaning; else the answer says how to write it."""

from __future__ import annotations

from contextlib import suppress
from datetime import UTC, date, datetime, timedelta

import pytest
from hypothesis import given, seed, settings
from hypothesis import strategies as st

from apps.accounts.parsing import Unreadable
from apps.accounts.parsing.datetimes import DAY_FIRST, MONTH_FIRST, day_of, moment_of
from apps.accounts.parsing.day_spans import days_in
from apps.accounts.parsing.durations import length_in
from apps.accounts.parsing.name_lists import addresses_of, lines_of, names_of, words_of
from apps.accounts.parsing.phones import phone_of, to_dial

ANYTHING = st.text(max_size=60) | st.text("0123456789 -./:,hmsTZapr+()", max_size=30)
EVENING = datetime(2026, 12, 23, 10, tzinfo=UTC)


@pytest.mark.parametrize(("typed", "minutes"), [
    ("90", 90), ("15m", 15), ("1 h", 60), ("1h30", 90), ("1 h 30 min", 90), ("90 Minutes", 90), ("1.5 hours", 90),
    ("1,5 h", 90), ("half an hour", 30), ("PT15M", 15), ("120 s", 2), ("1 hour and 5 minutes", 65),
    ("2\u00a0days", 2880),
])  # fmt: skip
def test_a_length_of_time_is_read_with_its_unit(typed: str, minutes: int) -> None:
    assert length_in("minutes", typed) == minutes


@pytest.mark.parametrize("typed", ["", "m", "90 s", "1,440", "1:30", "1h 2h", "1 month", "-5", "١٥"])
def test_a_length_that_could_be_another_is_refused_with_one_that_works(typed: str) -> None:
    with pytest.raises(Unreadable, match="15m or 1h30"):
        length_in("minutes", typed)


@pytest.mark.parametrize("typed", [
    "2026-12-24", "24.12.2026", "24. 12. 2026", "24/12/2026", "12/24/2026", "24 December 2026", "Thu, 24 Dec 2026",
    "December 24th, 2026", "24-Dec-26", "20261224", "2026-12-24 00:00:00",
])  # fmt: skip
def test_a_day_is_read_in_every_form_that_means_one(typed: str) -> None:
    assert day_of(typed) == date(2026, 12, 24)


def test_a_day_that_could_be_two_is_refused_with_both_unless_the_order_is_known() -> None:
    with pytest.raises(Unreadable, match=r"3 April or 4 March\. Write 2026-04-03 or 2026-03-04"):
        day_of("03/04/2026")
    assert day_of("03/04/2026", DAY_FIRST) == date(2026, 4, 3)
    assert day_of("03/04/2026", MONTH_FIRST) == date(2026, 3, 4)


@pytest.mark.parametrize("typed", [
    "2026-12-23T10:00:00Z", "2026-12-23 21:00 AEDT", "23.12.2026, 21:00 +11:00", "2026-12-23 9pm Australia/Melbourne",
    "Wed Dec 23 2026 21:00:00 GMT+1100 (Australian Eastern Daylight Time)", "2026-12-23 at 10:00 a.m. UTC",
])  # fmt: skip
def test_a_moment_is_read_with_the_letters_of_its_zone(typed: str) -> None:
    assert moment_of(typed) == EVENING


@pytest.mark.parametrize(("typed", "help"), [
    ("tomorrow 3pm", "2026-08-18T14:02:00Z"),
    ("2026-12-23 21:00 CST", r"-06:00 or .*\+08:00"),
    ("2026-12-23 21:00 XYZ", r"offset, like \+11:00"),
    ("2026-12-23 25:00", "2026-08-18T14:02:00Z"),
])  # fmt: skip
def test_a_moment_that_is_none_is_refused_with_one_that_works(typed: str, help: str) -> None:
    with pytest.raises(Unreadable, match=help):
        moment_of(typed)


def test_days_off_are_read_from_the_first_to_the_last() -> None:
    days, name = days_in("2026-12-24 - 2027-01-02, Christmas break")
    assert (days[0], days[-1], len(days), name) == (date(2026, 12, 24), date(2027, 1, 2), 10, "Christmas break")
    assert days_in("2026-12-24, Christmas Eve") == ([date(2026, 12, 24)], "Christmas Eve")
    assert lines_of("- 2026-12-24 - Office closed") == ["2026-12-24 - Office closed"]
    assert days_in("2026-12-24 - Office closed") == ([date(2026, 12, 24)], "Office closed")
    with pytest.raises(Unreadable, match="ends before it begins"):
        days_in("2027-01-02 - 2026-12-24")


@pytest.mark.parametrize(("typed", "dialled"), [
    ("(02) 9876 5432", "tel:0298765432"),
    ("+61 (0)2 9876 5432", "tel:+61298765432"),
    ("+49 30 1234567 ext. 12", "tel:+49301234567,12"),
    ("02079460000", "tel:02079460000"),
    ("1800 ROLLBACK", "tel:180076552225"),
])  # fmt: skip
def test_a_number_that_can_be_dialled_is_kept_as_it_was_typed(typed: str, dialled: str) -> None:
    assert phone_of(f" {typed}\u00a0") == typed
    assert to_dial(typed) == dialled


@pytest.mark.parametrize("typed", ["call Bob", "12", "ask at reception", "+61 3 5550 1234 or +61 3 5550 9999"])
def test_what_nobody_can_dial_is_refused(typed: str) -> None:
    with pytest.raises(Unreadable, match="cannot be dialled"):
        phone_of(typed)


def test_names_side_by_side_are_asked_about_and_words_are_taken() -> None:
    assert names_of("• Acme\n- Globex; Initech\nHooli, Inc.") == ["Acme", "Globex", "Initech", "Hooli, Inc."]
    assert names_of("“Smith, Jones & Co”\nLee, Ann", known={"Lee, Ann"}) == ["Smith, Jones & Co", "Lee, Ann"]
    with pytest.raises(Unreadable, match="one name or 3"):
        names_of("Acme, Globex, Initech")
    assert words_of("new-cart, fast-search\nbeta") == ["new-cart", "fast-search", "beta"]


def test_addresses_are_found_between_names_and_commas() -> None:
    both = ["ann@example.com", "bob@example.com"]
    assert addresses_of("ann@example.com, bob@example.com") == both
    assert addresses_of('"Lee, Ann" <ann@example.com>; Bob <bob@example.com>') == both
    assert addresses_of("ann@example.com\nnobody") == ["ann@example.com", "nobody"]


@seed(37)
@settings(max_examples=300, deadline=None, database=None)
@given(ANYTHING)
def test_no_text_ends_in_anything_but_a_value_or_advice(text: str) -> None:
    readers = [lambda typed: length_in("minutes", typed), day_of, moment_of, phone_of, names_of, days_in]
    for read in readers:
        with suppress(Unreadable):
            read(text)
    addresses_of(text)
    words_of(text)
    to_dial(text)


@seed(37)
@settings(max_examples=100, deadline=None, database=None)
@given(
    st.datetimes(datetime(2000, 1, 1), datetime(2099, 12, 31)),
    st.sampled_from(["%Y-%m-%d", "%d.%m.%Y", "%d %B %Y", "%b %d, %Y", "%Y/%m/%d", "%A, %d %B %Y"]),
    st.sampled_from(["%H:%M:%S", "%I:%M:%S %p"]),
    st.integers(-12 * 4, 14 * 4),
)
def test_every_moment_is_read_as_it_was_written(moment: datetime, day: str, clock: str, quarters: int) -> None:
    ahead = timedelta(minutes=15 * quarters)
    offset = f"{'-' if quarters < 0 else '+'}{abs(ahead) // timedelta(hours=1):02}:{abs(quarters) % 4 * 15:02}"
    read = moment_of(f"{moment:{day} {clock}} {offset}")
    assert read == moment.replace(microsecond=0, tzinfo=UTC) - ahead


@seed(37)
@settings(max_examples=100, deadline=None, database=None)
@given(st.integers(1, 100_000))
def test_every_length_is_read_as_it_was_written(minutes: int) -> None:
    hours, rest = divmod(minutes, 60)
    for typed in (
        f"{minutes}",
        f"{minutes} min",
        f"{hours}h{rest:02}",
        f"{hours} hours, {rest} minutes",
        f"PT{minutes}M",
    ):
        assert length_in("minutes", typed) == minutes
