"""External messages are checked against the incident's facts before publication."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

import pytest

from apps.status_pages.updates.fact_check import IncidentFacts, find_placeholders, iter_contradictions

NOW = datetime(2026, 3, 1, 3, 0, tzinfo=UTC)
DATA_LOST = IncidentFacts(NOW, losses=["Orders since 02:40 are gone."])
FAILING = IncidentFacts(NOW, has_failing_checks=True)
HEALTHY_IN_25_MINUTES = IncidentFacts(NOW, healthy_at=NOW + timedelta(minutes=25))


@pytest.mark.parametrize(
    ("text", "facts", "is_consistent"),
    [
        ("We are sorry. No data was lost.", DATA_LOST, False),
        ("All your data is safe.", DATA_LOST, False),
        ("There was no data loss", DATA_LOST, False),
        ("No data was lost.", IncidentFacts(NOW), True),
        ("Some data was lost.", DATA_LOST, True),
        ("The issue is resolved.", FAILING, False),
        ("The portal works again", FAILING, False),
        ("The issue has been fixed.", IncidentFacts(NOW, is_rolling_back=True), False),
        ("The issue has been fixed.", IncidentFacts(NOW), True),
        ("Do not send links until this incident is resolved.", FAILING, True),
        ("Wait until it has been fully restored.", FAILING, True),
        ("Links failed until 06:00 and are fixed.", FAILING, False),
        ("Wait until search is fixed. Uploads are restored.", FAILING, False),
        ("We are working on a fix.", FAILING, True),
        ("We expect it to be back in 10 minutes.", HEALTHY_IN_25_MINUTES, False),
        ("ETA: 10 min", HEALTHY_IN_25_MINUTES, False),
        ("We expect it to be back in 30 minutes.", HEALTHY_IN_25_MINUTES, True),
        ("Next update in 10 minutes.", HEALTHY_IN_25_MINUTES, True),
    ],
)
def test_claim_contradicting_facts_is_detected(text, facts, is_consistent):
    assert (list(iter_contradictions(text, facts)) == []) is is_consistent


def test_unfilled_placeholders_are_listed_once():
    assert find_placeholders("[[incident.summary]] and [[eta]], again [[eta]] [link]") == ["incident.summary", "eta"]
