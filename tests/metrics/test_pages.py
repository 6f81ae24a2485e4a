"""The pages of the figures and what programs get: the same numbers, in words, in a file and as JSON."""

from __future__ import annotations

import csv
import io

import pytest
from django.utils import timezone

from apps.metrics.goals import aims_of, set_targets
from apps.timeline.exceptions import Forbidden, Unacceptable
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory


def test_without_incidents_it_says_what_will_be_counted(page, ian, environment):
    text = page(ian).get("/figures/").content.decode()
    assert "Nothing to count here yet" in text
    assert "From when it began to fail until the incident was declared" in text


def test_it_says_what_is_good_and_what_is_not_and_leads_to_the_cases(page, ian, past):
    now = timezone.now()
    for noticed, decided in ((2, 4), (3, 6), (4, 9)):
        past.rollback(past.incident(now, noticed), decided)
    browser = page(ian)
    text = browser.get("/figures/").content.decode()
    assert "Good: time to detection" in text
    assert "Not good yet: time to decision" in text
    assert "Half of the cases took longer than 6 min." in text
    behind = browser.get("/figures/decide/", {"missing": 1}).content.decode()
    assert behind.count("RB-") == 3
    assert "Target: 2 min" in behind


def test_the_file_and_the_api_have_the_numbers_of_the_page(page, program, ian, past):
    past.rollback(past.incident(timezone.now(), noticed=2.5), took=4)
    rows = list(csv.DictReader(io.StringIO(page(ian).get("/figures/", {"format": "csv"}).content.decode())))
    assert {row["figure"]: row["value"] for row in rows if row["group"] == "whole period"} == {
        "Time to detection": "2.5", "Time to decision": "1", "Time to rollback": "4", "Total duration": "12",
        "Successful rollbacks": "100", "False alarms": "", "Rollbacks with losses": "0", "Affected users": "",
    }  # fmt: skip
    told = program(ian).get("/figures", by="severity").json()
    assert [one["value"] for one in told["figures"]] == [2.5, 1, 4, 12, 100, None, 0, None]
    assert [one["group"] for one in told["groups"]] == ["P1"]
    assert program(ian).get("/figures/notice/cases").json()["items"][0]["minutes"] == 2.5
    assert program(ian).get("/figures", since="2026-02-01", until="2026-01-01").status_code == 422
    assert program(ian).get("/figures/nothing/cases").status_code == 404


def test_who_follows_from_outside_reads_no_figures(page, stella, environment):
    for path in ("/figures/", "/figures/notice/", "/figures/targets/"):
        assert page(stella).get(path).status_code == 403


def test_targets_are_set_by_who_publishes_playbooks(page, ian, environment):
    organisation = environment.organisation
    rae = PersonFactory(organisation=organisation, roles=["reliability-partner"])
    with pytest.raises(Forbidden):
        set_targets(organisation, by=ian, targets={"notice": 3})
    with pytest.raises(Unacceptable):
        set_targets(organisation, by=rae, targets={"success": 101})
    page(rae).post("/figures/targets/", {"notice": "3", "success": ""})
    aims = aims_of(organisation)
    assert (aims["notice"].value, aims["notice"].whose, aims["success"].whose) == (3, "yours", "usual")
    assert Event.objects.get(kind="targets.changed").text == f"{rae.name} changed the targets: time to detection 3 min"
