"""Messages, webhooks, the CLI and assistants state a run's effects, and name a target only for a release switch."""

from __future__ import annotations

from dataclasses import replace

import pytest

from apps.accounts.permissions import FULL_VISIBILITY
from apps.assistants import read_tools
from apps.communications.approvals.approval_messages import ApprovalMessage
from apps.communications.runs import run_messages
from apps.rollbacks import events
from apps.rollbacks.api.schemas.rollbacks import RollbackBase
from apps.rollbacks.outcomes.effects import get_planned_effects
from apps.rollbacks.planning.effect_types import EffectOutcome, Effects
from apps.timeline.models import Event
from apps.webhooks.payloads import RollbackEventData
from rollback_portal.client.rollbacks import format_title
from tests.accounts.factories import PersonFactory
from tests.rollbacks.conftest import Scenario
from tests.rollbacks.responses import serialize_rollback
from tests.rollbacks.support.changes import DEPLOY, FLAGS, HEADER

pytestmark = pytest.mark.core

RESTORE = "  - {name: Load dump, human: Load it., restores: true, risk: destructive, losses: [Recent orders]}\n"
HOTFIX = """\
  - {name: Build, use: hosting.build, with: {branch: hotfix/7}}
  - {name: Promote, use: hosting.promote_build}
"""
FLAG_NAMES = "new-share-links and share-signing-v2"


@pytest.mark.parametrize(
    ("steps", "kind", "summary", "result"),
    [
        (FLAGS, "flags", f"Turn off {FLAG_NAMES}", f"Turned off {FLAG_NAMES}"),
        (RESTORE, "data", "Restore data from a backup", "Restored data from a backup"),
        (HOTFIX, "build", "Ship hotfix/7", "Shipped hotfix/7"),
        (DEPLOY, "release", "Roll back to v2.30.4", "Rolled back to v2.30.4"),
    ],
    ids=["flags", "restore", "hotfix", "release"],
)
def test_every_channel_states_the_effect(scenario: Scenario, monkeypatch, steps, kind, summary, result) -> None:
    PersonFactory(organisation=scenario.organisation, roles=["cto"])  # approves destructive steps
    run = scenario.propose(HEADER + steps)
    is_release = kind == "release"

    payload = RollbackEventData.from_event(Event.objects.get(kind=events.PROPOSED.name)).model_dump(mode="json")
    assert payload["planned_effects"] == [{"kind": kind, "summary": summary}]
    assert payload["target_version"] == run.target.version
    assert ("target" in read_tools._select_with_target(RollbackBase.from_run(run), ())) == is_release

    response = serialize_rollback(run)
    title_with_target = f"RB-1  Roll back portal production to {run.target.version}"
    assert format_title(response) == (title_with_target if is_release else f"RB-1  {summary} on portal production")

    effects = Effects(tuple(replace(effect, outcome=EffectOutcome.DONE) for effect in get_planned_effects(run)))
    monkeypatch.setattr(run_messages, "get_effects", lambda run: effects)
    run.state = "succeeded"
    subject, message = run_messages.format_ended_subject(run), run_messages.format_ended_message(run)
    assert message.splitlines()[0] == f"Completed: RB-1 on portal production. {result}."
    assert ("rolled back" in subject, "v2.30.4" in message) == (is_release, is_release)
    assert "Data loss" not in message  # no step has run, so the planned loss has not happened


def test_approval_message_names_the_effects_that_the_title_omits(scenario: Scenario) -> None:
    run = scenario.propose(HEADER + FLAGS + DEPLOY)
    lines = ApprovalMessage([run.approval_request]).render(FULL_VISIBILITY).splitlines()
    assert lines[0].endswith("Roll back portal production to v2.30.4")
    assert f"Also: Turn off {FLAG_NAMES}" in lines
