"""A rollback that waits for a stopped run says so, offers to cancel it, and then starts."""

from apps.approvals.requests.ballot import Ballot
from apps.incidents.impact import focus_on_environment
from apps.rollbacks import commands, proposals
from apps.rollbacks.engine import loop
from tests.rollbacks.conftest import ONLY_HOSTING
from tests.rollbacks.support.flags import FLAGS_ONLY
from tests.support.clients import make_api_client, sign_in

MANUAL_STEP = "  - {name: Check the queue, manual: Look at the dashboard.}\n"
GATE = "  - {name: Confirm, approvals: {all_of: [founder]}}\n"


def get_cancel_url(subject):
    return f"{subject.get_absolute_url()}cancellation/"


def assert_offer(person, url, stopped, state, *, is_offered=True):
    page = sign_in(person).get(url, follow=True).text
    assert f'data-ahead="{state}"' in page
    assert (f">Cancel {stopped.reference}</button>" in page) == is_offered
    assert (f'action="{get_cancel_url(stopped)}"' in page) == is_offered


def cancel(person, stopped, waiting):
    response = sign_in(person).post(get_cancel_url(stopped), {"reason": "Replaced", "next": waiting.get_absolute_url()})
    assert response.url == waiting.get_absolute_url()


def test_run_starts_after_the_run_that_needs_an_operator_is_cancelled(scenario):
    stopped = scenario.run(scenario.approve(scenario.propose(ONLY_HOSTING + MANUAL_STEP)))
    scenario.incident.refresh_from_db()
    assert_offer(scenario.rae, f"/rollbacks/new/?incident={scenario.incident.pk}", stopped, "needs_operator")
    waiting = scenario.propose(ONLY_HOSTING, target=scenario.bad)
    url = waiting.get_absolute_url()
    assert_offer(scenario.ava, url, stopped, "needs_operator", is_offered=False)
    scenario.approve(waiting)
    for page_url in (url, f"{url}actions/"):
        assert_offer(scenario.rae, page_url, stopped, "needs_operator")
    assert get_cancel_url(stopped) in sign_in(scenario.rae).get(scenario.incident.get_absolute_url()).text
    ahead = make_api_client(scenario.rae).get(f"/api/v1/rollbacks/{waiting.pk}").json()["ahead"]
    assert (ahead["id"], ahead["is_stopped"]) == (str(stopped.pk), True)

    cancel(scenario.rae, stopped, waiting)

    assert_offer(scenario.rae, url, stopped, "cancelling", is_offered=False)
    assert [scenario.run(run).state for run in (stopped, waiting)] == ["cancelled", "succeeded"]


def test_only_a_stopped_run_is_offered_even_with_another_in_the_queue(scenario):
    first = scenario.approve(scenario.propose(FLAGS_ONLY))
    second = scenario.approve(scenario.propose(ONLY_HOSTING))
    assert_offer(scenario.rae, second.get_absolute_url(), first, "queued", is_offered=False)
    scenario.run(commands.pause(first, by=scenario.rae, reason="Wait"))
    third = scenario.propose(ONLY_HOSTING + MANUAL_STEP)
    assert_offer(scenario.rae, third.get_absolute_url(), first, "paused")
    cancel(scenario.rae, first, third)
    assert [scenario.run(run).state for run in (first, second)] == ["cancelled", "succeeded"]


def test_run_that_waits_at_a_gate_is_offered(scenario):
    gated = scenario.approve(scenario.propose(FLAGS_ONLY + GATE))
    scenario.run(gated, until=lambda run: run.steps.filter(approval_state="asked").exists())
    assert_offer(scenario.rae, scenario.propose(ONLY_HOSTING).get_absolute_url(), gated, "running")


def approve_single_run(fleet):
    incident = focus_on_environment(fleet.incident, fleet.eu)
    target = fleet.eu.deployments.exclude(pk=fleet.eu.live_id).latest("deployed_at")
    run = proposals.propose(
        *proposals.prepare(incident, by=fleet.rae, revision=fleet.revision, target=target, inputs={})
    )
    for person in (fleet.ava, fleet.cleo):
        commands.submit_ballot(run, Ballot("approve", run.plan_hash), by=person)
    return run


def test_run_starts_after_the_group_that_reserved_its_environment_is_cancelled(fleet):
    fleet.reject_changes(fleet.web)
    stopped = fleet.run(fleet.approve(fleet.propose()))
    query = f"incident={fleet.incident.pk}&environment={fleet.eu.pk}&environment={fleet.us.pk}"
    assert_offer(fleet.rae, f"/rollbacks/groups/new/?{query}", stopped, "needs_operator")
    waiting = approve_single_run(fleet)
    assert_offer(fleet.rae, waiting.get_absolute_url(), stopped, "needs_operator")
    cancel(fleet.rae, stopped, waiting)
    assert fleet.run(stopped).state == "cancelled"
    loop.advance(waiting.pk)
    assert waiting.attempts.exists()


def test_coordinated_rollback_starts_after_the_paused_run_is_cancelled(fleet):
    waiting = fleet.propose([fleet.web], [fleet.eu])
    stopped = commands.pause(approve_single_run(fleet), by=fleet.rae, reason="Wait")
    loop.advance(stopped.pk)
    fleet.approve(waiting)
    assert_offer(fleet.rae, waiting.get_absolute_url(), stopped, "paused")
    assert_offer(fleet.ava, waiting.get_absolute_url(), stopped, "paused", is_offered=False)
    cancel(fleet.rae, stopped, waiting)
    loop.advance(stopped.pk)
    assert fleet.run(waiting).state == "succeeded"
