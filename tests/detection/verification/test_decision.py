"""The decision rules, on prepared samples. Times are seconds into a ten-minute window."""

import random
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from apps.deployments.models import Environment, LivePeriod
from apps.health.models import SampleProblem, VerificationSample
from apps.health.samples.series import count_errors
from apps.health.window import Window
from apps.releases.verification.decision import Evidence, decide, decide_after_replacement, is_awaiting_data
from apps.releases.verification.replacement import decide_replaced

START = datetime(2026, 1, 1, tzinfo=UTC)
END = 600
WINDOW = Window(START, START + timedelta(seconds=END))
DOWN = {"failures": 3, "unavailable": 3, "latency_ms": None}


def at(seconds):
    return START + timedelta(seconds=seconds)


def path(name="/", since=50, until=END, **fields):
    fields = {"page": name, "requests": 3, "latency_ms": 30} | fields
    return [VerificationSample(path=name, measured_at=at(time), **fields) for time in range(since, until + 1, 5)]


def unusable_path(name, problem, since=50):
    return path(name, since, page="", requests=0, latency_ms=None, problem=problem)


def baseline(name="/"):
    return path(name, -400, -5, is_baseline=True)


def readings(rate=600, since=120, until=END, span=60, **fields):
    fields = {"requests": round((rate or 0) * span / 60), "requests_per_minute": rate, "delay_seconds": 60} | fields
    return [
        VerificationSample(source="metrics", measured_at=at(time), span_seconds=span, **fields)
        for time in range(since, until + 1, 60)
    ]


def prior(rate=600, sustained_rate=None, **fields):
    recent = readings(rate, 0, 0, 120, problem="prior", **fields)
    return recent + readings(rate if sustained_rate is None else sustained_rate, 0, 0, 900, problem="prior", **fields)


def host(*restart_counts, is_crashing=False):
    return [
        VerificationSample(
            source="host",
            measured_at=at(60 + 20 * index),
            processes={"worker-1": {"restarts": count, "is_crashing": is_crashing}},
        )
        for index, count in enumerate(restart_counts)
    ]


def build_evidence(*groups):
    samples = sorted((sample for group in groups for sample in group), key=lambda sample: sample.measured_at)
    return Evidence(WINDOW, samples, threshold_percent=1)


def judge(*groups, now=END):
    return decide(build_evidence(*groups), at(now))


def blocked_path(cause, until=END):
    return path(until=until, requests=0, latency_ms=None, problem="source_error", edge_failure=cause)


@pytest.mark.parametrize(
    ("groups", "state"),
    [
        ([blocked_path("certificate_expired"), readings()], "inconclusive"),
        ([blocked_path("certificate_expired"), path("/health")], "inconclusive"),
        ([blocked_path("certificate_expired"), readings(0)], "inconclusive"),
        ([blocked_path("origin_certificate"), readings(failures=600)], "inconclusive"),
        ([blocked_path("dns"), readings(0)], "inconclusive"),
        ([blocked_path("network"), readings(0)], "failed"),
        ([blocked_path("dns"), readings(failures=300)], "inconclusive"),
        ([blocked_path("dns"), readings(0, until=END + 120)], "inconclusive"),
        ([blocked_path("dns", 55), path(since=60), readings(0)], "failed"),
        ([blocked_path("dns"), path("/health"), readings(0)], "inconclusive"),
        ([blocked_path("dns", 200), path(since=205), path("/health"), readings(0)], "failed"),
        ([blocked_path("certificate_expired", 200), path(since=205), readings(failures=300)], "failed"),
        ([blocked_path("certificate_expired"), host(1, 3, 5, 7, is_crashing=True)], "failed"),
    ],
)
def test_edge_failure_excuses_only_what_it_can_cause(groups, state):
    verdict = judge(prior(), *groups)
    assert (verdict.state, verdict.looks_faulty) == (state, False)


@pytest.mark.parametrize(
    ("cause", "samples", "state"),
    [
        ("certificate_untrusted", readings(0), "failed"),
        ("certificate_untrusted", readings(failures=300), "failed"),
        ("certificate_untrusted", readings(), "verified"),
        ("certificate_mismatch", path("/health") + readings(0), "failed"),
        ("certificate_expired", readings(0), "inconclusive"),
    ],
)
def test_standing_cause_is_an_excuse_only_in_a_certain_outage(cause, samples, state):
    evidence = replace(build_evidence(prior(), blocked_path(cause), samples), standing_cause=cause)
    assert decide(evidence, at(END)).state == state


@pytest.mark.parametrize("fault", [{"latency_ms": 400}, {"failures": 1}])
def test_healthy_paths_do_not_hide_a_faulty_one(fault):
    healthy = [path(f"/{number}", requests=300) for number in range(4)]
    verdict = judge(*healthy, baseline("/cart"), path("/cart", **fault))
    assert verdict.state == "failed"
    assert verdict.reason.startswith("Regression found after 10m. Path /cart:")


@pytest.mark.parametrize(
    ("groups", "coverage"),
    [
        ([path()], "1 path; no API and no sign-in"),
        ([path("/health")], "1 path; no API and no sign-in"),
        ([path("/", page="/login"), path("/orders", page="/login")], "1 path; no API and no sign-in"),
        ([path(), path("/a"), path("/b")], "3 paths; no API and no sign-in"),
        (
            [unusable_path("/", "cached"), path("/a"), path("/b"), readings()],
            "2 paths and live traffic; 1 path not measured",
        ),
        ([path(), readings(36, probes_per_minute=36)], "1 path; no API and no sign-in"),
        ([path(), readings(0)], "1 path; no API and no sign-in"),
        ([readings()], "live traffic"),
    ],
)
def test_pass_states_its_coverage(groups, coverage):
    verdict = judge(*groups)
    assert (verdict.state, verdict.coverage) == ("verified", coverage)


@pytest.mark.parametrize(
    "groups",
    [
        [readings(until=420), readings(None, since=480, problem="no_data")],
        [path(), readings(until=420), readings(None, since=480, problem="no_data")],
        [path(), readings(until=420), readings(0, since=480)],
        [path(), readings(until=480)],
        [path(), prior(8), readings(None, problem="no_data")],
        [path(), readings(None, problem="source_error")],
        [path(until=450), unusable_path("/", "no_data", since=455), readings()],
        [baseline("/a"), unusable_path("/a", "no_data"), path()],
        [baseline(), path(page="/maintenance")],
        [path(), prior(None, error_events_per_minute=1), readings(None, error_events_per_minute=500)],
    ],
)
def test_source_that_normally_has_data_must_show_a_normal_window_to_its_end(groups):
    assert judge(*groups).state == "inconclusive"


@pytest.mark.parametrize(
    ("before", "after", "state"),
    [
        (prior(1200), readings(0), "failed"),
        (prior(1200), readings(None, problem="no_data"), "failed"),
        (prior(1200, probes_per_minute=6), readings(42, probes_per_minute=42), "failed"),
        (prior(200, probes_per_minute=100), readings(100, probes_per_minute=100), "inconclusive"),
        (prior(0, sustained_rate=900), readings(0), "inconclusive"),  # it stopped just before the portal knew
        (prior(60, sustained_rate=8), readings(0), "verified"),  # one visitor left
        (prior(150, probes_per_minute=150), readings(16, probes_per_minute=16), "verified"),
        (prior(600), readings(300, probes_per_minute=42), "verified"),
        (prior(42, probes_per_minute=6), readings(42, probes_per_minute=42), "verified"),  # probes are not counted
        (prior(None), readings(None, problem="no_data"), "verified"),
        (prior(0), readings(None, problem="no_data"), "verified"),
        (prior(2), readings(None, problem="no_data"), "verified"),
    ],
)
def test_traffic_that_stops_is_told_apart_from_an_idle_service(before, after, state):
    assert judge(path(), before, after).state == state


def test_silence_fails_a_release_early_only_once_its_metrics_had_time_to_appear():
    groups = prior(1200), readings(None, problem="no_data")
    assert [judge(*groups, now=time).state for time in (240, 420)] == ["pending", "failed"]


@pytest.mark.parametrize(("probes", "state"), [(0, "verified"), (180, "inconclusive"), (400, "verified")])
def test_probes_do_not_dilute_the_errors_of_a_few_visitors(probes, state):
    assert judge(readings(200, failures=1, probes_per_minute=probes)).state == state


def test_overlapping_readings_count_each_request_once():
    assert count_errors(readings(100, since=180, until=360, span=180, failures=30)).requests == 600


@pytest.mark.parametrize(("now", "is_awaiting"), [(END, True), (END + 79, True), (END + 80, False)])
def test_late_data_is_awaited_for_the_delay_that_the_source_states(now, is_awaiting):
    assert is_awaiting_data(build_evidence(readings(until=540)), at(now)) is is_awaiting
    assert not is_awaiting_data(build_evidence(readings()), at(now))


def test_path_with_too_few_requests_asks_for_a_longer_window_although_another_source_passed():
    verdict = judge(path()[::8], readings(36, probes_per_minute=36))
    assert (verdict.state, verdict.may_resolve, verdict.coverage) == (
        "verified",
        True,
        "synthetic checks; 1 path not measured, no API and no sign-in",
    )
    assert not judge(path(), readings(1.4)).may_resolve


@pytest.mark.parametrize(("failing_since", "state"), [(END, "verified"), (END - 60, "failed")])
def test_cached_path_that_fails_is_judged_against_all_its_requests(failing_since, state):
    hits = [sample for sample in unusable_path("/", "cached") if sample.measured_at < at(failing_since)]
    assert judge(hits, path(since=failing_since, failures=3), path("/cart")).state == state


def test_latency_fails_only_if_it_is_sustained():
    few = judge(baseline(), path(latency_ms=400, requests=12)[::22])
    recovered = judge(baseline(), path(until=500, latency_ms=400), path(since=505))
    assert [(verdict.state, verdict.may_resolve) for verdict in (few, recovered)] == [("inconclusive", True)] * 2


@pytest.mark.parametrize(
    ("cpu_load", "factor", "state"),
    [(0.5, 4, "failed"), (2, 4, "verified"), (8, 5, "verified"), (2, 10, "failed"), (30, 10, "failed")],
)
def test_busy_machine_explains_only_a_moderate_slowdown(cpu_load, factor, state):
    assert judge(baseline(), path(latency_ms=30 * factor, cpu_load=cpu_load)).state == state


def test_twelve_requests_do_not_verify_a_release():
    verdict = judge(readings(1.4))
    assert (verdict.state, verdict.may_resolve, verdict.looks_faulty) == ("inconclusive", True, False)


def test_slow_start_is_ignored_but_a_release_that_stays_down_fails():
    assert judge(path(until=85, **DOWN), now=85).state == "pending"
    proxy_errors = readings(until=120, failures=400) + readings(since=180)
    assert judge(path(until=85, **DOWN), path(since=90), proxy_errors).state == "verified"
    assert judge(path(until=95, **DOWN), now=95).state == "failed"


def test_one_brief_restart_never_fails_a_release_but_a_second_does():
    restart = path(until=195), path(since=200, until=225, **DOWN)
    proxy_errors = readings(until=180) + readings(since=240, until=240, failures=300) + readings(since=300)
    verdict = judge(*restart, path(since=230), proxy_errors)
    assert (verdict.state, verdict.looks_faulty, verdict.may_resolve) == ("inconclusive", False, True)
    assert (
        judge(*restart, path(since=230, until=395), path(since=400, until=425, **DOWN), path(since=430)).state
        == "failed"
    )


def test_outage_during_the_switch_is_no_evidence_against_the_replaced_release():
    def looks_faulty(**fields):
        evidence = build_evidence(path(until=195), path(since=200, until=210, **fields))
        return decide_after_replacement(evidence, at(215)).looks_faulty

    assert not looks_faulty(**DOWN)
    assert looks_faulty(failures=3)


@pytest.mark.parametrize(
    ("reports", "state"),
    [
        (host(5, 5, 5, 5), "verified"),
        (host(0, 1, 1, 1), "verified"),
        (host(0, 1, 1, 2), "inconclusive"),
        (host(0, 1, 2, 3), "failed"),
        (host(0, 0, 0, is_crashing=True), "failed"),
        ([*host(0), VerificationSample(source="host", measured_at=at(END), problem="no_data")], "inconclusive"),
    ],
)
def test_host_can_fail_a_release_but_not_pass_it(reports, state):
    assert judge(path(), reports).state == state
    assert judge(reports).state != "verified"


def test_latency_from_before_redirects_were_timed_is_no_baseline_for_a_redirecting_path():
    assert judge(baseline(""), path(page="/login", latency_ms=200)).state == "verified"
    assert judge(baseline(""), path(latency_ms=200)).state == "failed"


def test_latency_of_a_former_sign_in_redirect_is_no_baseline_for_the_page_itself():
    sign_in_page = path("/orders", -400, -5, is_baseline=True, page="/login")
    assert judge(sign_in_page, path("/orders", latency_ms=200)).state == "verified"


@pytest.mark.parametrize(("since", "looks_faulty"), [(END - 5, False), (END - 10, True)])
def test_release_that_is_down_when_the_window_ends_is_not_verified(since, looks_faulty):
    verdict = judge(path(until=since - 5, requests=12), path(since=since, **DOWN))
    assert (verdict.state, verdict.may_resolve, verdict.looks_faulty) == ("inconclusive", True, looks_faulty)


@pytest.mark.parametrize(("rate", "state"), [(0, "inconclusive"), (42, "inconclusive"), (55, "verified")])
def test_release_that_stopped_the_traffic_does_not_pass_when_observed_again(rate, state):
    normal = readings(1200, -900, -600, is_baseline=True, probes_per_minute=42)
    assert judge(path(), normal, prior(6, probes_per_minute=6), readings(rate, probes_per_minute=42)).state == state


def test_window_that_was_open_during_an_upgrade_reaches_a_verdict():
    before = path("", until=400) + readings(until=360, requests_per_minute=None)
    verdict = judge(before, path(since=405), readings(since=420))
    assert (verdict.state, verdict.coverage) == ("verified", "1 path and live traffic")


def build_random_sample(rng, window):
    source = rng.choice(["url", "url", "metrics", "host"])
    requests = rng.choice([0, 1, 3, 5000]) if source == "metrics" else rng.choice([1, 3, 12])
    failures = rng.choice([0, 0, 0, 1, requests]) if requests else 0
    is_baseline = source != "host" and rng.random() < 0.2
    fields = {
        "url": {"path": rng.choice(["", "/", "/a"]), "page": rng.choice(["", "/", "/login"])},
        "metrics": {
            "span_seconds": rng.choice([0, 60, 900]),
            "requests_per_minute": rng.choice([None, 0, 5, 900]),
            "probes_per_minute": rng.choice([0, 5, 900]),
            "error_events_per_minute": rng.choice([None, 0, 80]),
        },
        "host": {"processes": rng.choice([{}, {"web": {"restarts": rng.randrange(3), "is_crashing": not failures}}])},
    }
    other_source_problems = {"cached", "other_version"} if source == "metrics" else {"incomplete", "too_early", "prior"}
    problems = [problem for problem in SampleProblem.values if problem not in other_source_problems]
    return VerificationSample(
        source=source,
        is_baseline=is_baseline,
        measured_at=START + window.length * (rng.uniform(-0.1, 1.1) - 2 * is_baseline),
        requests=requests,
        failures=failures,
        unavailable=rng.choice([0, failures]),
        client_errors=rng.choice([0, 0, failures]),
        latency_ms=rng.choice([None, 0, 30, 900]),
        problem=rng.choice(problems) if rng.random() < 0.3 and not is_baseline else "",
        **fields[source],
    )


def test_any_mix_of_samples_gets_a_verdict():
    rng = random.Random(0)
    for _ in range(100):
        window = Window(START, at(rng.choice([60, END, 86_400])))
        samples = [build_random_sample(rng, window) for _ in range(rng.choice([1, 3, 10, 40]))]
        evidence = Evidence(window, sorted(samples, key=lambda sample: sample.measured_at), rng.choice([0, 1, 100]))
        is_awaiting_data(evidence, window.end)
        assert decide(evidence, window.end).state != "pending"
        assert decide_after_replacement(evidence, START + window.length * rng.random()).state == "inconclusive"


@pytest.mark.parametrize(("last_seen", "looks_faulty"), [(235, False), (245, True)])
@pytest.mark.parametrize("source", ["metrics", "host"])
def test_only_samples_up_to_the_last_sighting_count(source, last_seen, looks_faulty):
    crash = {"web-1": {"restarts": 1, "is_crashing": True}}
    samples = {
        "metrics": readings(until=180) + readings(since=240, until=240, failures=300),
        "host": [VerificationSample(source="host", measured_at=at(240), processes=crash)],
    }
    period = LivePeriod(environment=Environment(), started_at=START, last_seen_at=at(last_seen), ended_at=at(250))

    assert decide_replaced(period, build_evidence(samples[source]), at(260)).looks_faulty is looks_faulty


def test_gap_asks_for_a_longer_window_only_after_an_error_of_a_source_that_had_data():
    assert judge(path(until=450), unusable_path("/", "source_error", since=455)).may_resolve
    assert not judge(path(until=450), unusable_path("/", "no_data", since=455)).may_resolve
    assert not judge(unusable_path("/", "source_error")).may_resolve


def test_reason_counts_unusable_samples_only_if_others_were_usable():
    unusable = path(since=455, requests=0, latency_ms=None, problem="source_error", detail="No route.")
    assert judge(unusable).reason.endswith(": No route.")
    assert "30 of 111" in judge(path(until=450), unusable).reason


def test_reason_gives_the_cause_before_figures_that_show_no_failure():
    unusable = path(since=455, requests=0, latency_ms=None, problem="source_error", detail="No route.")
    reason = judge(path(until=450), unusable).reason
    assert reason.index("No route.") < reason.index("30 ms")
