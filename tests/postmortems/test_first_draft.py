"""The first draft includes the causing release's events, and says whether data was certainly lost."""

from datetime import timedelta

import pytest
from django.db import transaction
from django.urls import reverse
from django.utils import timezone

from apps.core.exceptions import InvalidInputError
from apps.deployments.events import VERIFICATION_FAILED, WENT_LIVE
from apps.incidents import lifecycle as incidents
from apps.incidents.models import Incident
from apps.postmortems import draft, lifecycle
from apps.postmortems.document import export_markdown
from apps.rollbacks import lifecycle as rollbacks
from apps.timeline.audit_log import SYSTEM, record_event
from tests.deployments.factories import DeploymentFactory
from tests.rollbacks.conftest import ONLY_HOSTING, scenario
from tests.rollbacks.support.changes import FLAGS, start

__all__ = ["scenario"]

pytestmark = pytest.mark.django_db(transaction=True)


def record(kind, deployment, at, **details):
    names = {"version": deployment.version, "service": "Portal", "environment": "production"}
    with transaction.atomic():
        event = record_event(kind, deployment, by=SYSTEM, occurred_at=at, **names, **details)
    event.refresh_from_db()
    return event.seq


def test_key_events_include_the_causing_deployment_and_its_failed_verification(incident, ian, browser_for):
    cause = DeploymentFactory(environment=incident.environment, version="v9")
    earlier = record(WENT_LIVE, cause, incident.started_at - timedelta(days=2), previous="v7")
    went_live = record(WENT_LIVE, cause, incident.started_at - timedelta(minutes=3), previous="v8")
    failed = record(VERIFICATION_FAILED, cause, incident.started_at + timedelta(minutes=1), reason="Errors rose.")
    Incident.objects.update(suspect=cause)

    postmortem = lifecycle.start(incident, by=ian)

    revision = postmortem.latest_revision
    assert {earlier, went_live, failed} & set(revision.event_seqs) == {went_live, failed}
    editor = browser_for(ian).get(reverse("postmortems:edit", args=[incident.pk]))
    assert [entry.seq for entry in editor.context["entries"][:2]] == [went_live, failed]
    assert lifecycle.clean_changes(postmortem, {"chosen": [went_live]}) == {"chosen": [went_live]}
    with pytest.raises(InvalidInputError, match="does not belong to this incident"):
        lifecycle.clean_changes(postmortem, {"chosen": [earlier]})

    Incident.objects.update(suspect=None)  # a saved revision does not change
    assert "v9 failed verification in Portal production." in export_markdown(incident, revision)


def test_rolled_back_release_stands_in_for_an_unnamed_cause(scenario):
    failed = record(VERIFICATION_FAILED, scenario.bad, timezone.now(), reason="Errors rose.")
    scenario.run(scenario.approve(scenario.propose(ONLY_HOSTING)))
    incidents.resolve(scenario.incident, by=scenario.rae, anyway=True)
    Incident.objects.update(suspect=None)

    assert failed in draft.build_initial_content(Incident.objects.get())["chosen"]


def test_confirmed_data_loss_is_stated_plainly(scenario):
    playbook = ONLY_HOSTING.replace("steps:", "losses: [Carts are emptied.]\nsteps:")
    scenario.run(scenario.approve(scenario.propose(playbook)))
    incident = incidents.resolve(scenario.incident, by=scenario.rae, anyway=True)
    assert draft.build_initial_content(incident)["went_badly"] == "- A rollback caused data loss."


def test_unconfirmed_data_loss_is_hedged(scenario):
    manual_step = "  - {name: Load dump, human: Load it., risk: destructive, losses: [Recent orders]}\n"
    run = scenario.run(start(scenario, FLAGS, manual_step))
    rollbacks.cancel(run, by=scenario.rae, reason="Fixed forward")
    scenario.run(run)
    incident = incidents.resolve(scenario.incident, by=scenario.rae, anyway=True)
    assert "- A rollback may have caused data loss." in draft.build_initial_content(incident)["went_badly"]
