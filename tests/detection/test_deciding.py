"""When a trigger is met, look after look."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from typing import Any

from django.utils import timezone

from apps.checks.models import ProbeRound
from apps.detection.measurement import is_readable, look
from apps.detection.onset import first_of_spell
from apps.detection.trigger import Look, Seen, is_measured, judge, key_of
from apps.playbooks.definition.guidance import Trigger
from tests.accounts.factories import OrganisationFactory
from tests.deployments.factories import EnvironmentFactory
from tests.incidents.factories import place
from tests.providers.factories import ConnectionFactory

START = datetime(2026, 8, 18, 3, tzinfo=UTC)
FAILS = Trigger("Requests fail", "error_rate_percent", above=5, for_minutes=5)
MINUTE = timedelta(minutes=1)


def looked(trigger: Trigger, values: Sequence[float | None], every: timedelta = MINUTE) -> list[Seen]:
    """Return how a trigger stands after each of these looks over a minute."""
    seen: list[Seen] = []
    for number, value in enumerate(values):
        look = Look("seen", value, 5.0, MINUTE)
        seen.append(judge(trigger, look, seen[-1] if seen else None, START + number * every))
    return seen


def test_a_number_must_be_too_high_for_the_whole_time() -> None:
    assert [one.met for one in looked(FAILS, [6, 6, 6, 6, 6])] == [False, False, False, False, True]
    assert [one.met for one in looked(FAILS, [6, 6, 5, 6, 6, 6, 6, 6])] == [*[False] * 7, True]


def test_what_cannot_be_read_meets_nothing_and_breaks_it_off_when_it_lasts() -> None:
    assert [one.met for one in looked(FAILS, [6, 6, 6, 6, None])] == [False] * 5
    assert [one.met for one in looked(FAILS, [6, 6, 6, None, 6])][-1]
    assert not any(one.met for one in looked(FAILS, [6, 6, None, None, None, 6, 6]))


def test_no_looks_for_a_while_prove_nothing() -> None:
    assert not any(one.met for one in looked(FAILS, [6, 6, 6], every=timedelta(minutes=3)))


def test_a_count_within_a_time_is_met_at_once_and_only_above_its_limit() -> None:
    reports = Trigger("Users report it", "critical_reports", above=5, within_minutes=60)
    assert [one.met for one in looked(reports, [5, 5.1])] == [False, True]


def test_what_was_seen_is_kept_as_it_was() -> None:
    for seen in looked(FAILS, [6, None, 4]):
        assert Seen.of(seen.as_row()) == seen


def test_a_trigger_is_known_by_its_number_and_not_by_its_words() -> None:
    assert key_of(FAILS) == key_of(Trigger("Much fails", "error_rate_percent", above=5, for_minutes=5))
    assert key_of(FAILS) != key_of(Trigger("Requests fail", "error_rate_percent", above=6, for_minutes=5))
    assert not is_measured(Trigger("Nobody can sign in"))


def test_what_the_portal_measures_by_itself_is_counted_over_the_time_asked_for(db: None) -> None:
    place, now = EnvironmentFactory(), timezone.now()
    assert look(place, Trigger("", "health_check_failures", above=3, within_minutes=5)).value is None
    for minutes in range(8):
        ProbeRound.objects.create(
            organisation_id=place.organisation_id, environment=place, at=now - minutes * MINUTE, requests=10,
            failures=5 if minutes in {0, 2, 7} else 0,
        )  # fmt: skip
    found = [
        look(place, Trigger("", "health_check_failures", above=3, within_minutes=5)),
        look(place, Trigger("", "error_rate_percent", above=5, within_minutes=5)),
        look(place, Trigger("", "sign_in_failure_percent", above=1)),
        look(place, Trigger("", "error_rate_percent", above=5, use="errors.error_rate")),
    ]
    assert [one.value for one in found] == [2, 20, None, None]
    assert "Nothing that is connected here measures" in found[2].text
    assert "no errors connection" in found[3].text


def test_what_is_connected_tells_failed_payments_and_whether_the_database_is_up(outside: Any, db: None) -> None:
    team = OrganisationFactory(slug="motion-mavericks")
    connected = {
        role: ConnectionFactory(organisation=team, simulators=outside, provider=provider)
        for role, provider in {"payments": "stripe", "database": "supabase"}.items()
    }
    here = place(team, connections=connected)
    paying = Trigger("Payments fail", "payment_failure_percent", above=50)
    down = Trigger("The database is down", use="database.health", parameters={"services": ["db"]}, for_minutes=2)
    assert is_readable(here, paying)
    assert is_measured(down)
    assert (look(here, paying).value, look(here, down).value) == (5, 0)
    outside.settings("stripe", failing_payments_percent=60)
    assert look(here, paying).value == 60


def test_the_trouble_began_before_its_trigger_was_met() -> None:
    failures = [START - n * MINUTE for n in (1, 2, 4, 9)]
    assert first_of_spell(failures, START) == START - 4 * MINUTE
    assert first_of_spell([], START) == START
