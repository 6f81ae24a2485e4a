"""Whether rejected secret headers fail the release, or are reported as a problem of the checks."""

from datetime import timedelta

import pytest
from django.utils import timezone

from apps.core.clock import frozen_at
from apps.deployments.models import Environment, MonitoringChange
from apps.deployments.services import change_environment
from apps.detection import events
from apps.detection.response.wakeups import get_overlooked_environments
from apps.health.confirmation import Confirmation, confirm_errors
from apps.health.page_changes import find_round_changes
from apps.health.path_types import PathState
from apps.health.paths import judge_paths
from apps.health.probes import probe_paths
from apps.health.probes.probing import Doubt
from apps.health.samples import build_round, to_response_samples, to_samples
from apps.health.status import get_health, get_recovery_health
from apps.notifications.models import Notification
from apps.releases.verification import track_pages
from apps.timeline.audit_log import SYSTEM
from apps.timeline.consumers import consume_events
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory
from tests.detection.support.response import respond
from tests.health.support.rounds import save_rounds

pytestmark = pytest.mark.core

INTERVAL = timedelta(seconds=30)
RESPONSES = {".": {}, "x": {"/orders": (401, {})}, "!": {"/orders": (401, {}), "/": (500, {})}}
SUSTAINED = "x" * 7
MONITORING = MonitoringChange(paths=["/", "/orders"], headers={"X-Api-Key": "key-4f53cda18c2b"})


def replay(site, history):
    """Take a step every 30 seconds until now: save headers (H), deploy (D), respond (R), or check with RESPONSES."""
    environment = EnvironmentFactory(public_url=f"http://shop.test:{site.server_port}")
    at = timezone.now() - len(history) * INTERVAL
    for step in history:
        at += INTERVAL
        with frozen_at(at):
            if step == "H":
                change_environment(environment, by=SYSTEM, monitoring=MONITORING)
            elif step == "D":
                DeploymentFactory(environment=environment, deployed_at=at)
            elif step == "R":
                respond(environment)
            else:
                site.responses = RESPONSES[step]
                save_rounds([build_round(environment, probe_paths(environment, None), at, "")])
        environment = Environment.objects.get(pk=environment.pk)
    return environment


@pytest.mark.parametrize(
    ("history", "is_failure"),
    [
        pytest.param("DH.Dxx", True, id="with the release"),
        pytest.param("DH.xDx", True, id="release reported late"),
        pytest.param("DH.xxxDx", False, id="expired before"),
        pytest.param("DH.D.x", False, id="expired after"),
        pytest.param("DHxDx", False, id="never accepted"),
        pytest.param("DH.HDx", False, id="replaced before"),
        pytest.param("DH.DHx", False, id="replaced after"),
        pytest.param("DH.DDx", False, id="not accepted by the predecessor"),
    ],
)
def test_rejection_fails_only_the_release_that_it_began_with(db, site, history, is_failure):
    environment = replay(site, history)
    latest = environment.probe_rounds.latest("at")

    assert bool(latest.failures) is is_failure
    confirmation = confirm_errors(environment, ["/orders"], 1, latest.at)
    assert confirmation is (Confirmation.CONFIRMED if is_failure else Confirmation.UNKNOWN)


@pytest.mark.parametrize(
    ("history", "problem", "count"),
    [
        ("xx", "", 0),
        (f"{SUSTAINED}Rx", "signed_out", 1),
        (f"{SUSTAINED}R.", "", 1),
        (f"{SUSTAINED}R.{SUSTAINED}", "signed_out", 2),
    ],
)
def test_sustained_rejection_is_told_once_until_the_path_works(db, site, history, problem, count):
    environment = replay(site, f"DH.{history}")
    PersonFactory(organisation=environment.organisation, roles=["admin"])

    assert respond(environment).problem == problem
    consume_events()
    messages = Notification.objects.filter(deduplication_key__startswith="signed-out:")
    assert [Doubt.REJECTED_HEADERS.advice in message.text for message in messages] == [True] * count
    assert not environment.failures.exists()


@pytest.mark.parametrize(("history", "count"), [("DH.", 0), ("DHx", 1)])
def test_rejection_wakes_the_loop(db, site, history, count):
    replay(site, history)
    assert get_overlooked_environments().count() == count


def test_rejection_hides_no_outage(db, site):
    environment = replay(site, f"DH.{SUSTAINED}R!!!!!")

    assert respond(environment).problem == "outage"
    assert Event.objects.get(kind=events.FAILURE_REPORTED.name).details["problem"] == "outage"


@pytest.mark.parametrize(("last_rounds", "home_state"), [("xxxxx", PathState.PASSING), ("!!!!!", PathState.FAILING)])
def test_readers_of_rounds_judge_the_other_path(db, site, last_rounds, home_state):
    environment = replay(site, f"DH.{SUSTAINED}{last_rounds}")
    rounds = list(environment.probe_rounds.order_by("at"))
    since, until = rounds[1].at, rounds[-1].at + INTERVAL
    assert rounds[-1].signed_out_paths == ["/orders"]

    assert [sample.path for sample in to_samples(rounds[-1:])] == ["/"]
    assert {sample.path: sample.status for sample in to_response_samples(rounds[-1:])}["/orders"] == 401
    assert find_round_changes(environment, rounds) == {}
    assert {path: row.state for path, row in judge_paths(environment, since, until).items()} == {"/": home_state}
    assert environment.conditions.filter(kind="checks", subject="/").exists() is (home_state is PathState.FAILING)
    track_pages(rounds[-1:])
    assert get_recovery_health(environment, until) == get_health(environment, until)
