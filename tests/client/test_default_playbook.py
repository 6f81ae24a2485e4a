"""`propose` without a playbook."""

from __future__ import annotations

from typing import Any

import pytest
from django.utils import timezone

from apps.deployments.models import Deployment
from apps.playbooks.lifecycle import upkeep
from apps.playbooks.models import Playbook
from apps.playbooks.shipped import PLAYBOOKS_DIR
from apps.rollbacks.models import Rollback
from apps.timeline.audit_log import SYSTEM
from rollback_portal.client import command_line, terminal
from tests.accounts.factories import PersonFactory
from tests.client.support.command_line import RunCli, run_cli
from tests.rollbacks.conftest import ONLY_HOSTING, scenario
from tests.support.clients import make_api_client

__all__ = ["run_cli", "scenario"]

SECOND_PLAYBOOK = ONLY_HOSTING.replace("only-hosting", "second")
OTHER_SERVICE_PLAYBOOK = ONLY_HOSTING.replace("only-hosting", "shop") + "applies_to: {services: [shop]}"
PROPOSE = ("propose", "--target", "v2.30.4", "--reason", "Its defect is minor.")


@pytest.fixture(autouse=True)
def no_built_in_playbooks(scenario: Any) -> None:
    for playbook in Playbook.objects.filter(kind="rollback"):
        upkeep.retire(playbook, by=SYSTEM, reason="Replaced.")


@pytest.fixture
def no_default_target(scenario: Any) -> None:
    """Without a default target, no playbook is recommended."""
    Deployment.objects.filter(pk=scenario.good.pk).update(good=False)
    advice = make_api_client(scenario.rae).get(f"/api/v1/incidents/{scenario.incident.pk}/advice").json()
    assert advice["target"] is None


@pytest.mark.usefixtures("no_default_target")
def test_only_applicable_playbook_is_the_default(scenario: Any, run_cli: RunCli) -> None:
    scenario.publish(ONLY_HOSTING)
    scenario.publish(OTHER_SERVICE_PLAYBOOK)
    scenario.publish(ONLY_HOSTING.replace("only-hosting", "drill") + "drill_only: true")
    scenario.publish(ONLY_HOSTING.replace("only-hosting", "fix") + "kind: forward")
    scenario.publish(SECOND_PLAYBOOK)
    Playbook.objects.filter(slug="second").update(file_deleted_at=timezone.now())
    code, _, stderr = run_cli(scenario.rae, *PROPOSE)
    assert code == command_line.EXIT_OK, stderr
    assert Rollback.objects.get().revision.playbook.slug == "only-hosting"


@pytest.mark.usefixtures("no_default_target")
def test_candidates_are_listed_in_a_script_and_offered_in_a_terminal(
    scenario: Any, run_cli: RunCli, monkeypatch: pytest.MonkeyPatch
) -> None:
    scenario.publish(ONLY_HOSTING)
    scenario.publish(SECOND_PLAYBOOK)
    code, _, stderr = run_cli(scenario.rae, *PROPOSE)
    assert code == command_line.EXIT_USAGE
    candidates = stderr.split()[-2:]
    assert sorted(candidates) == ["only-hosting", "second"]
    assert not Rollback.objects.exists()

    monkeypatch.setattr(terminal, "is_interactive", lambda: True)
    monkeypatch.setattr(terminal, "prompt", lambda _: "2")
    code, _, stderr = run_cli(scenario.rae, *PROPOSE)
    assert code == command_line.EXIT_OK, stderr
    assert Rollback.objects.get().revision.playbook.slug == candidates[1]


def test_nothing_is_proposed_without_a_playbook_for_the_service(scenario: Any, run_cli: RunCli) -> None:
    code, _, stderr = run_cli(scenario.rae, *PROPOSE)
    assert code == command_line.EXIT_REJECTED
    assert "No published playbook can run" in stderr

    scenario.publish(OTHER_SERVICE_PLAYBOOK)
    code, _, stderr = run_cli(scenario.rae, *PROPOSE)
    assert code == command_line.EXIT_USAGE
    assert "Specify shop." in stderr
    assert not Rollback.objects.exists()


@pytest.mark.parametrize(
    "addition",
    [
        "recovery: {data_loss: possible}",
        "data_loss: [Orders since the backup.]",
        "  - {name: Restore, manual: Restore the backup., restores_database: true}",
    ],
)
def test_destructive_playbook_must_be_named(scenario: Any, run_cli: RunCli, addition: str) -> None:
    scenario.publish(ONLY_HOSTING + addition)
    code, _, stderr = run_cli(scenario.rae, "propose")
    assert code == command_line.EXIT_USAGE
    assert "can delete or overwrite data. Nothing was changed. Specify only-hosting." in stderr
    assert not Rollback.objects.exists()


def test_built_in_playbook_is_a_safe_default(scenario: Any, run_cli: RunCli) -> None:
    PersonFactory(organisation=scenario.rae.organisation, roles=["technical-lead"])
    scenario.publish((PLAYBOOKS_DIR / "instant-rollback.yaml").read_text().replace("instant-rollback", "copy"))
    code, _, stderr = run_cli(scenario.rae, "propose")
    assert code == command_line.EXIT_OK, stderr
