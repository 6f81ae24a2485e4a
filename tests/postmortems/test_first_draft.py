"""The first draft includes the causing release's events, the setbacks of its runs, and any data loss."""

from datetime import timedelta

import pytest
from django.db import transaction
from django.urls import reverse
from django.utils import timezone

from apps.core.exceptions import InvalidInputError
from apps.deployments.events import DEPLOYMENT_REGISTERED, OBSERVED_LIVE, VERIFICATION_FAILED, WENT_LIVE
from apps.deployments.models import Deployment
from apps.incidents import lifecycle as incidents
from apps.incidents.events import SUSPECT_CLEARED
from apps.incidents.models import Incident
from apps.postmortems import charts, draft, lifecycle
from apps.postmortems.document import export_markdown
from apps.postmortems.models import ReviewSnapshot
from apps.postmortems.setbacks import WORDING
from apps.postmortems.timeline_selection import KEY_EVENT_KINDS
from apps.rollbacks import events
from apps.rollbacks import lifecycle as rollbacks
from apps.rollbacks.transitions import record_run_event
from apps.timeline.audit_log import SYSTEM, get_events_about, record_event
from tests.deployments.factories import DeploymentFactory
from tests.health.support.evidence import fail_verification
from tests.incidents.factories import create_live_deployment
from tests.postmortems.support.samples import add_samples
from tests.rollbacks.conftest import ONLY_HOSTING, scenario, stuck_rollback
from tests.rollbacks.support.changes import FLAGS, start

__all__ = ["scenario", "stuck_rollback"]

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


@pytest.fixture
def release(incident):
    """v9, which went live four minutes before the incident began and was registered after its end."""
    minutes_ago = (timezone.now() - incident.started_at) / timedelta(minutes=1) + 4
    add_samples(incident.environment, incident.started_at)
    create_live_deployment(incident.environment, "v8", minutes_ago=600)
    return create_live_deployment(incident.environment, "v9", minutes_ago)


def get_summary_and_markers():
    incident = Incident.objects.get()
    (chart,) = charts.build_charts(incident)
    return draft.build_initial_content(incident)["summary"], {marker.label: marker.at for marker in chart.markers}


def test_release_is_named_only_as_far_as_the_evidence_or_a_user_singles_it_out(incident, release):
    summary, markers = get_summary_and_markers()
    assert ("v9" in summary, "v9" in markers) == (False, False)

    fail_verification(Incident.objects.get().environment, ago=300)
    summary, markers = get_summary_and_markers()
    observation = f"v9 went live in portal production by {release.deployed_at:%H:%M} UTC."
    assert (summary.splitlines()[1], markers["v9"]) == (f"{observation} It failed verification.", release.deployed_at)

    Incident.objects.update(suspect=release)
    summary, _ = get_summary_and_markers()
    assert summary.splitlines()[1] == f"{observation} It was marked as the cause."

    Incident.objects.update(suspect=None)
    with transaction.atomic():
        record_event(SUSPECT_CLEARED, incident, by=SYSTEM, incident=incident, version="v9")
    summary, markers = get_summary_and_markers()
    assert ("v9" in summary, "v9" in markers) == (False, False)


@pytest.mark.parametrize(("replaced_ago", "is_named"), [(10, False), (8, True)])
def test_failed_release_is_named_only_if_it_was_live_during_the_incident(incident, release, replaced_ago, is_named):
    fail_verification(Incident.objects.get().environment, ago=700)
    create_live_deployment(incident.environment, "v10", minutes_ago=replaced_ago)
    summary, markers = get_summary_and_markers()
    assert ("v9" in summary, "v9" in markers) == (is_named, is_named)


def test_release_is_not_dated_by_the_undo_that_brought_it_back(incident, release):
    Incident.objects.update(suspect=release)
    create_live_deployment(incident.environment, "v10", minutes_ago=8)
    undone_at = timezone.now() - timedelta(minutes=2)
    periods = incident.environment.live_periods
    periods.filter(ended_at=None).update(ended_at=undone_at)
    periods.create(organisation=incident.organisation, deployment=release, started_at=undone_at)
    Deployment.objects.filter(pk=release.pk).update(went_live_at=undone_at)

    summary, _ = get_summary_and_markers()
    assert f"v9 went live in portal production by {release.deployed_at:%H:%M} UTC." in summary


def test_release_that_failed_after_the_resolution_is_not_named(incident, release):
    fail_verification(Incident.objects.get().environment)
    assert "v9" not in get_summary_and_markers()[0]


@pytest.mark.parametrize(("is_observed", "text"), [(False, "v9 went live in portal production."), (True, "v9 is live")])
def test_late_report_is_dated_by_the_deployment(incident, release, ian, tom, is_observed, text):
    if is_observed:
        record(OBSERVED_LIVE, release, timezone.now(), witness="Vercel", previous="v8")
    Incident.objects.update(suspect=release)
    postmortem = lifecycle.start(Incident.objects.get(), by=ian)
    document = export_markdown(postmortem.incident, postmortem.latest_revision)
    assert f"## Timeline\n\n- **{release.deployed_at:%d %B %H:%M:%S} UTC** {text}" in document

    revision = lifecycle.review(postmortem, by=tom, number=1).latest_revision
    Deployment.objects.update(went_live_at=incident.started_at)
    assert export_markdown(postmortem.incident, revision) == document


def test_review_by_an_earlier_version_keeps_the_registration_time(incident, release, ian, tom, monkeypatch):
    registered_at = get_events_about(release).get(kind=DEPLOYMENT_REGISTERED.name).occurred_at
    Incident.objects.update(suspect=release)
    postmortem = lifecycle.start(Incident.objects.get(), by=ian)
    monkeypatch.setattr(lifecycle.RELEASE_TIMES_JSON, "dump_python", lambda *args, **kwargs: None)
    revision = lifecycle.review(postmortem, by=tom, number=1).latest_revision
    assert ReviewSnapshot.objects.get().release_times is None
    line = f"{registered_at:%H:%M:%S} UTC** Rollback Portal registered v9"
    assert line in export_markdown(postmortem.incident, revision)


def test_run_that_stopped_and_was_cancelled_is_mentioned(scenario, stuck_rollback):
    name, reason = f"“{stuck_rollback.title}” ({stuck_rollback.reference})", stuck_rollback.reason
    rollbacks.cancel(stuck_rollback, by=scenario.rae, reason="Fixed forward")
    scenario.run(stuck_rollback)
    content = draft.build_initial_content(incidents.resolve(scenario.incident, by=scenario.rae, anyway=True))
    stop, cancellation = content["went_badly"].splitlines()
    assert stop.startswith(f"- {name} stopped at ")
    assert stop.endswith(reason)
    assert cancellation.startswith(f"- {name} was cancelled at ")
    assert "(not done). Cancelled at " in content["summary"]


def test_manual_step_is_no_setback_and_a_repeated_stop_is_listed_once(scenario):
    run = scenario.run(scenario.approve(scenario.propose(ONLY_HOSTING)))
    with transaction.atomic():
        for reason, is_planned in (("Load the dump.", True), ("Timed out.", False), ("Timed out.", False)):
            details = {"title": run.title, "reason": reason, "position": 1, "is_planned": is_planned}
            record_run_event(events.NEEDS_OPERATOR, run, by=SYSTEM, **details)
    incident = incidents.resolve(scenario.incident, by=scenario.rae, anyway=True)
    (line,) = draft.build_initial_content(incident)["went_badly"].splitlines()
    assert line.endswith("waited for a responder. Timed out.")


def test_every_unsuccessful_end_is_in_the_draft():
    ends = {*events.TERMINAL_EVENTS, *events.GROUP_TERMINAL_EVENTS} - {events.SUCCEEDED, events.GROUP_SUCCEEDED}
    assert {kind.name for kind in ends} - set(WORDING) == {events.SUPERSEDED.name, events.GROUP_SUPERSEDED.name}
    assert {*WORDING, *(kind.name for kind in ends)} <= set(KEY_EVENT_KINDS)
