"""Stores the rounds, host reports and verdicts from which health is read."""

from dataclasses import asdict
from datetime import timedelta

from django.utils import timezone

from apps.deployments.models import PUBLIC_URL_SOURCE, Deployment
from apps.health.models import ProbeRound, ReleaseObservation, SmokeTest
from apps.health.symptoms import Symptom
from apps.releases.tracking.restarts import add_recent_restarts
from tests.health.support.rounds import save_host_report, save_rounds
from tests.incidents.factories import create_live_deployment
from tests.support.conditions import record_stored_facts, store_failed_verdict


def seconds_ago(seconds):
    return timezone.now() - timedelta(seconds=seconds)


def deploy(environment, version, ago):
    deployment = create_live_deployment(environment, version, ago / 60)
    environment.refresh_from_db()
    return deployment


def record_rounds(environment, pattern, *, ago=0, status=500, latency_ms=50, other_paths=0):
    """Store rounds ten seconds apart, oldest first. /login fails in those that `pattern` marks with "x"."""
    rounds = []
    for index, mark in enumerate(pattern, start=1):
        failures = {"/login": int(mark == "x")} | {f"/{number}": 0 for number in range(other_paths)}
        row = ProbeRound(
            organisation_id=environment.organisation_id,
            environment=environment,
            at=seconds_ago(ago + 10 * (len(pattern) - index)),
            live_since=environment.live_since,
            requests=len(failures),
            failures=sum(failures.values()),
        )
        for path, count in failures.items():
            row.paths[path] = {"requests": 1, "failures": count, "latency_ms": latency_ms, "page": path}
            row.responses[path] = {"status": status if count else 200, "fingerprint": None}
        rounds.append(row)
    return save_rounds(rounds)


def report_worker(environment, *, is_crashing, restarts=3, ago=0, **fields):
    processes = {"worker": {"restarts": restarts, "is_crashing": is_crashing}}
    report = {"at": seconds_ago(ago).isoformat(), "live": environment.live.reference, "processes": processes}
    save_host_report(environment, add_recent_restarts(report | fields, environment.host_report))


def record_smoke_test(environment, state, *, ago=0, **fields):
    """Store a result on the live release. A failure with a `baseline_version` is a regression."""
    at = seconds_ago(ago)
    test = SmokeTest.objects.create(
        organisation_id=environment.organisation_id,
        live_period=environment.live_periods.get(ended_at=None),
        state=state,
        started_at=at,
        deadline=at,
        finished_at=at,
        exit_codes=[int(state == "failed")],
        **fields,
    )
    record_stored_facts(environment)
    return test


def fail_verification(environment, *, ago=0, **sample_fields):
    """Fail the live release. With `sample_fields`, store such a sample and a healthy baseline for it."""
    at = seconds_ago(ago)
    observation = ReleaseObservation.objects.create(
        organisation_id=environment.organisation_id,
        live_period=environment.live_periods.get(ended_at=None),
        state="failed",
        found_regression=True,
        created_at=at,
        finished_at=at,
    )
    if sample_fields:
        kind = "latency" if "latency_ms" in sample_fields else "errors"
        source, path = sample_fields.get("source", PUBLIC_URL_SOURCE), sample_fields.get("path", "")
        observation.symptoms = [asdict(Symptom(source, path, kind, sample_fields.get("failures", 0), 50))]
        observation.save()
        fields = {"organisation_id": environment.organisation_id, "measured_at": at, "requests": 100, **sample_fields}
        observation.samples.create(**fields)
        observation.samples.create(**fields | {"is_baseline": True, "failures": 0, "latency_ms": 50})
    store_failed_verdict(Deployment.objects.get(pk=environment.live_id), at=at)
