"""Dropped packets, fresh requests, and verdicts that later measurements contradict."""

import errno
import random
import socket
from datetime import timedelta
from itertools import count
from unittest.mock import Mock

import pytest

from apps.communications.email_retries import is_outdated
from apps.core.clock import frozen_at
from apps.health import confirmation, cpu_load
from apps.health.confirmation import Confirmation, confirm_errors, confirm_symptoms
from apps.health.models import ReleaseObservation, VerificationSample
from apps.health.probes import http, probe_paths
from apps.health.samples import build_round
from apps.health.symptoms import Symptom, SymptomKind
from apps.notifications.models import Notification
from apps.releases.marking import mark_good, mark_unfit
from apps.releases.verification import polling
from rollback_portal.runner.targets.probes import ProbeOutcome
from rollback_portal.sdk.http_client import Limits
from tests.checks.support.network import SimulatedNetwork, fail_connections
from tests.deployments.factories import EnvironmentFactory
from tests.detection.support.messages import list_message_kinds, queue_messages
from tests.detection.support.public_url import record_probe_hour
from tests.health.support.rounds import save_rounds

SITE, CONTROL = "192.0.2.1", "192.0.2.2"


@pytest.fixture(autouse=True)
def email(monkeypatch):
    monkeypatch.setattr("apps.notifications.personal_messages.is_email_configured", lambda: True)


@pytest.fixture
def network(team, monkeypatch):
    team.configure(public_url=f"http://{SITE}:{team.site.server_port}")
    team.environment.refresh_from_db()
    return SimulatedNetwork(monkeypatch)


@pytest.fixture
def mail_server(team, settings):
    settings.EMAIL_HOST, settings.EMAIL_PORT = CONTROL, team.site.server_port


def probe(team):
    return build_round(team.environment, probe_paths(team.environment, None), team.now, "")


def run_with_checks(team, release, seconds):
    for _ in range(0, seconds, 15):
        save_rounds([probe(team)])
        team.run(release, 15)
    return release.verification_state


def confirm(team, since=None):
    with frozen_at(team.now):
        return confirm_errors(team.environment, ["/"], 1, since or team.now)


@pytest.mark.parametrize(
    ("address", "is_own", "counts"), [(CONTROL, True, True), (CONTROL, False, False), ("127.0.0.1", True, False)]
)
def test_silent_site_fails_only_beside_a_remote_control_of_the_same_team(team, network, address, is_own, counts):
    owner = {"service": team.environment.service} if is_own else {}
    EnvironmentFactory(name="other", public_url=f"http://{address}:{team.site.server_port}", **owner)
    network.drops = {SITE}.__contains__
    probe_round = probe(team)
    assert (probe_round.failures, probe_round.is_unreachable) == (int(counts), not counts)
    assert (address in network.dialled_addresses) is counts


@pytest.mark.parametrize(
    ("host", "is_offline", "counts"), [("127.0.0.1", False, True), ("127.0.0.1", True, False), (CONTROL, False, False)]
)
def test_runner_confirms_a_failure_only_on_its_own_machine(team, network, host, is_offline, counts):
    url = f"http://{host}:{team.site.server_port}"
    route = Mock(declared_url=url, handles=lambda urls: urls == [url], declares=lambda url: False)
    route.send.return_value = [ProbeOutcome(error="No response.", is_unknown=is_offline)]
    network.drops = lambda address: True
    assert probe_paths(team.environment, route)[0].failed is counts


@pytest.mark.parametrize(
    ("reading", "expected"),
    [
        ({"requests": 500, "failures": 20}, "CONFIRMED"),
        ({"requests": 5}, "CONFIRMED"),
        ({"requests": 500}, "NOT_REPRODUCED"),
        ({"problem": "source_error"}, "UNKNOWN"),
    ],
)
def test_failure_in_metrics_is_confirmed_by_its_own_source(team, monkeypatch, reading, expected):
    monkeypatch.setattr(confirmation, "load_metric_sources", lambda environment: [Mock(role="metrics")])
    monkeypatch.setattr(confirmation, "sample_metrics", lambda *args: VerificationSample(**reading))
    symptom = Symptom("metrics", "", SymptomKind.ERRORS, error_percent=5)
    assert confirm_symptoms(team.environment, [symptom], team.now).name == expected


def test_dead_router_is_not_the_sites_failure(team, network, mail_server, monkeypatch):
    fail_connections(monkeypatch, dict.fromkeys((SITE, CONTROL), errno.EHOSTUNREACH))
    assert probe(team).is_unreachable


@pytest.mark.parametrize("lost_count", [1, 2, 3])
def test_network_that_returns_during_the_test_causes_no_failure(team, network, mail_server, lost_count):
    numbers = count()
    network.drops = lambda address: next(numbers) < lost_count
    assert probe(team).failures == 0


@pytest.mark.parametrize(("lossy", "fails"), [({SITE, CONTROL}, False), ({SITE}, True)])
def test_partial_loss_counts_only_if_the_control_has_none(team, network, mail_server, lossy, fails):
    rng = random.Random(1)
    network.drops = lambda address: address in lossy and rng.random() < 0.4
    assert any(probe(team).failures for _ in range(30)) is fails


@pytest.mark.parametrize("scheme", ["http", "https"])
def test_hanging_site_needs_no_control(team, network, monkeypatch, scheme):
    monkeypatch.setattr(http, "REQUEST_LIMITS", Limits(0.1, times_server=True))
    with socket.create_server(("127.0.0.1", 0), backlog=100) as listener:
        team.environment.public_url = f"{scheme}://{SITE}:{listener.getsockname()[1]}"
        assert confirm(team) is Confirmation.CONFIRMED


@pytest.mark.parametrize(("dropped", "state"), [({SITE, CONTROL}, "verified"), ({SITE}, "failed")])
def test_dropped_packets_fail_a_release_only_on_its_own_side(team, network, mail_server, dropped, state):
    team.configure(verification_minutes=4)
    release = team.deploy("v1")
    team.run(release, 60)
    network.drops = dropped.__contains__
    team.run(release, 120)
    network.drops = lambda address: False
    assert team.run(release, 210).state == state


def test_lasting_silence_is_announced_once(team, network):
    network.drops = lambda address: True
    counts = []
    for _ in range(5):
        save_rounds([probe(team)])
        queue_messages(team.environment, team.now)
        counts.append(Notification.objects.count())
        team.now += timedelta(minutes=1)
    assert counts == [0, 0, 0, 1, 1]
    email = Notification.objects.get()
    email.last_error = "554 5.7.1 No"
    assert not is_outdated(email)
    network.drops = lambda address: False
    team.now += timedelta(minutes=5)
    save_rounds([probe(team)])
    queue_messages(team.environment, team.now)
    assert is_outdated(email)
    assert list_message_kinds() == ["unreachable", "failure-ended"]


@pytest.mark.parametrize(
    ("statuses", "expected"),
    [([500] * 5, "CONFIRMED"), (([500] + [200] * 19) * 5, "CONFIRMED"), ([500], "NOT_REPRODUCED")],
)
def test_error_responses_need_no_control(team, network, statuses, expected):
    team.site.next_statuses = list(statuses)
    assert confirm(team).name == expected


@pytest.mark.parametrize(("refused", "expected"), [({SITE}, "CONFIRMED"), ({SITE, CONTROL}, "UNKNOWN")])
def test_refusal_is_confirmed_only_while_a_control_accepts(team, network, mail_server, refused, expected):
    network.refused_addresses = refused
    assert confirm(team).name == expected


@pytest.mark.parametrize(
    ("statuses", "expected"), [([502, 200] * 3, "CONFIRMED"), ([502, 502, 502, 200], "NOT_REPRODUCED")]
)
def test_crash_loop_is_confirmed_while_it_is_up(team, statuses, expected):
    since = team.now
    for status in statuses:
        team.site.status = status
        save_rounds([probe(team)])
        team.now += timedelta(seconds=10)
    assert confirm(team, since).name == expected


@pytest.mark.parametrize(
    ("seconds", "load", "expected"), [(0.5, 3, "CONFIRMED"), (0.5, 12, "UNKNOWN"), (0.06, 0, "NOT_REPRODUCED")]
)
def test_slow_path_is_timed_again(team, monkeypatch, seconds, load, expected):
    monkeypatch.setattr(cpu_load, "read_load_per_core", lambda: load)
    team.site.latency_seconds = seconds
    symptom = Symptom("url", "/", SymptomKind.LATENCY, baseline_latency_ms=50)
    assert confirm_symptoms(team.environment, [symptom], team.now).name == expected


@pytest.mark.parametrize(
    ("factor", "has_loss", "state"), [(3, False, "verified"), (10, False, "failed"), (10, True, "pending")]
)
def test_one_minute_window_on_a_busy_machine(team, monkeypatch, factor, has_loss, state):
    monkeypatch.setattr(cpu_load, "read_load_per_core", lambda: 2.5)
    monkeypatch.setattr(polling, "has_local_packet_loss", lambda *args: has_loss)
    team.configure(verification_minutes=1)
    team.deploy("v1")
    record_probe_hour(team, slowest_ms=50)
    team.site.latency_seconds = 0.05 * factor
    release = team.deploy("v2")
    assert team.run(release, 80, step=10).state != "failed"
    assert team.run(release, 60, step=10).state == state


@pytest.fixture
def failed_release(team):
    team.site.status = 500
    release = team.deploy("v1")
    assert run_with_checks(team, release, 75) == "failed"
    team.site.status = 200
    return release


def test_verdict_is_overturned_once_in_each_direction(team, failed_release):
    assert run_with_checks(team, failed_release, 330) == "verified"
    team.site.status = 500
    assert run_with_checks(team, failed_release, 240) == "failed"
    team.site.status = 200
    assert run_with_checks(team, failed_release, 210) == "failed"
    assert not ReleaseObservation.objects.exclude(review_at=None).exists()


def test_repeat_that_fails_again_notifies_no_one(team, failed_release):
    queue_messages(team.environment, team.now)
    assert run_with_checks(team, failed_release, 165) == "pending"
    team.site.status = 500
    assert team.run(failed_release).state == "failed"
    queue_messages(team.environment, team.now)
    assert Notification.objects.count() == 1


def test_repeat_does_not_pass_on_other_paths(team, failed_release):
    team.configure(probe_settings={"paths": ["/other"]})
    assert run_with_checks(team, failed_release, 165) == "pending"
    assert team.run(failed_release, 150).state == "failed"


@pytest.mark.parametrize("mark", [mark_good, mark_unfit])
def test_marked_release_is_not_observed_again(team, failed_release, mark):
    mark(failed_release, by=team.admin, reason="Tested by hand")
    assert run_with_checks(team, failed_release, 180) == "failed"


@pytest.mark.parametrize(("status", "minutes_later"), [(503, 0), (500, 10)])
def test_new_outage_is_not_charged_to_a_verified_release(team, verified_release, status, minutes_later):
    team.now += timedelta(minutes=minutes_later)
    team.site.status = status
    assert run_with_checks(team, verified_release, 210) == "verified"
