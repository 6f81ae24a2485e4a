"""The CLI commands that resolve, correct and merge incidents."""

from __future__ import annotations

import json
from datetime import datetime, timedelta
from typing import Any

from apps.incidents.models import Incident
from apps.status_pages.updates import post_update
from rollback_portal.client.command_line import EXIT_OK, EXIT_REJECTED, EXIT_USAGE
from rollback_portal.client.terminal import parse_time
from tests.accounts.factories import PersonFactory
from tests.client.support.command_line import RunCli, run_cli
from tests.detection.factories import create_firing_alert
from tests.incidents.factories import IncidentFactory
from tests.incidents.stage import environment, ian

__all__ = ["environment", "ian", "run_cli"]


def test_declare_and_correct_a_past_incident(ian: Any, run_cli: RunCli) -> None:
    times = ("--started-at", "2024-08-18 14:00", "--ended-at", "2024-08-18 14:25")
    assert run_cli(ian, "declare", "Earlier outage", "--severity", "P1", *times)[0] == EXIT_OK
    incident = Incident.objects.get()
    assert incident.resolved_at == incident.started_at + timedelta(minutes=25)
    stdout = run_cli(ian, "edit", "INC-1", "--ended-at", "20 Aug 2024 2:30pm AEST", "--json")[1]
    assert json.loads(stdout)["resolved_at"].startswith("2024-08-20T04:30:00")
    assert run_cli(ian, "edit", "INC-1", "--ended-at", "soon")[0] == EXIT_REJECTED


def test_page_a_user(environment: Any, ian: Any, run_cli: RunCli) -> None:
    incident = IncidentFactory(environment=environment)
    colleague = PersonFactory(organisation=ian.organisation, roles=["technical-lead"])
    assert run_cli(ian, "page", "--user", "")[0] == EXIT_REJECTED
    assert colleague.name in run_cli(ian, "page", "--user", colleague.email, "--message", "Please join")[1]
    assert incident.pages.get().target_person == colleague


def test_time_of_day_is_never_in_the_future() -> None:
    for hour in range(24):
        age = datetime.now().astimezone() - datetime.fromisoformat(parse_time(f"{hour}:30"))
        assert timedelta(0) <= age <= timedelta(hours=25)


def test_merge_needs_confirmation_and_protects_the_survivor(environment: Any, ian: Any, run_cli: RunCli) -> None:
    survivor, duplicate = IncidentFactory.create_batch(2, environment=environment)
    merge = ("merge", "INC-2", "--into", "INC-1")
    assert [run_cli(ian, *merge, *options)[0] for options in ((), ("--dry-run",))] == [EXIT_USAGE, EXIT_OK]
    assert Incident.objects.active().count() == 2
    assert run_cli(ian, *merge, "--yes")[0] == EXIT_OK
    for reference in ("INC-2", str(duplicate.pk)):
        code, stdout, _ = run_cli(ian, "resolve", reference, "--json")
        assert (code, json.loads(stdout)["merged_into"]) == (EXIT_REJECTED, str(survivor.pk))
    assert run_cli(ian, "resolve")[0] == EXIT_OK
    assert not Incident.objects.active().exists()


def test_resolving_while_an_alert_fires_needs_anyway(environment: Any, ian: Any, run_cli: RunCli) -> None:
    create_firing_alert(IncidentFactory(environment=environment))
    code, _, stderr = run_cli(ian, "resolve")
    assert (code, "--anyway" in stderr) == (EXIT_REJECTED, True)
    assert run_cli(ian, "resolve", "--anyway")[0] == EXIT_OK


def test_resolving_withdraws_instructions_unless_they_are_kept(environment: Any, ian: Any, run_cli: RunCli) -> None:
    for options, expected in (((), ""), (("--keep-instructions",), "Wait.")):
        incident = IncidentFactory(environment=environment)
        post_update(incident, by=ian, audience="stakeholder", text="Down.", instructions="Wait.")
        assert run_cli(ian, "resolve", *options)[0] == EXIT_OK
        assert incident.updates.get(is_automatic=False).active_instructions == expected
