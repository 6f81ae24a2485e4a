"""The runner protocol's endpoints, called as a runner calls them, and the rules that Postgres enforces for jobs."""

from __future__ import annotations

import json
import random
from dataclasses import dataclass
from datetime import timedelta
from typing import Any
from uuid import uuid4

import pytest
from cryptography.fernet import Fernet
from django.db import DatabaseError, transaction
from django.test import Client
from django.urls import reverse
from django.utils import timezone

from apps.providers import encryption
from apps.providers.connections import key_rotation
from apps.providers.models import Connection, Runner, RunnerJob
from apps.providers.runners import exchange, jobs, late_results, lifecycle
from apps.providers.views.runner_protocol import MAX_FAILED_ENROLMENTS
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from rollback_portal.distribution import VERSION
from tests.accounts.factories import OrganisationFactory
from tests.providers.factories import ConnectionFactory

pytestmark = pytest.mark.django_db
FINISHED = {"status": "finished", "exit_code": 0}


def post(name: str, body: Any, token: str = "", job: RunnerJob | None = None) -> Any:
    url = reverse(f"providers:runner_{name}", args=[job.pk] if job else [])
    content = body if isinstance(body, bytes) else json.dumps(body)
    return Client().post(url, content, content_type="application/json", headers={"Authorization": f"Bearer {token}"})


def create_runner() -> tuple[Runner, str]:
    return lifecycle.create_runner(OrganisationFactory(), by=SYSTEM, name="web-1", environments=["production"])


@dataclass
class Agent:
    runner: Runner
    token: str
    connection: Connection

    def post(self, name: str, body: Any, job: RunnerJob | None = None) -> Any:
        return post(name, body, self.token, job)

    def poll(self, **fields: Any) -> list[Any]:
        return self.post("poll", {"protocol": 1, **fields}).json()["jobs"]

    def add_job(self, **fields: Any) -> RunnerJob:
        defaults = {"kind": "script", "attempt_id": str(uuid4()), "expires_at": timezone.now() + timedelta(minutes=1)}
        job = RunnerJob(
            organisation=self.runner.organisation,
            runner=self.runner,
            connection=self.connection,
            read_only=False,
            timeout_seconds=60,
            **defaults | fields,
        )
        job.encrypted_payload = encryption.encrypt({"id": str(job.pk)}, jobs.get_encryption_context(job))
        job.save(force_insert=True)
        return job

    def add_started_job(self, ago: timedelta = timedelta(), **fields: Any) -> RunnerJob:
        started_at = timezone.now() - ago
        return self.add_job(state="started", claim="a", started_at=started_at, last_contact_at=started_at, **fields)


def enrol_agent() -> Agent:
    runner, token, _ = lifecycle.enrol(create_runner()[1], hostname="host", version=VERSION)
    settings = {"target": "shop"}
    connection = ConnectionFactory(
        organisation=runner.organisation, provider="script", settings=settings, runner=runner.pk
    )
    return Agent(runner, token, connection)


@pytest.fixture
def agent() -> Agent:
    return enrol_agent()


def test_enrolment_token_works_once_and_no_secret_is_stored():
    runner, token = create_runner()
    assert post("enrol", {"token": token, "protocol": 2}).status_code == 422
    response = post("enrol", {"token": token, "protocol": 1, "hostname": "a\x00\ud800\nb"})
    assert response.status_code == 201
    assert post("enrol", {"token": token, "protocol": 1}).status_code == 401
    stored = f"{Runner.objects.values().get(pk=runner.pk)} {list(Event.objects.values())}"
    assert not any(secret in stored for secret in (token, response.json()["token"], response.json()["signing_key"]))


def test_expired_enrolment_token_is_rejected_and_failures_are_rate_limited():
    _, token = create_runner()
    Runner.objects.update(enrolment_expires_at=timezone.now() - timedelta(minutes=1))
    responses = [post("enrol", {"token": token, "protocol": 1}) for _ in range(MAX_FAILED_ENROLMENTS + 1)]
    assert [response.status_code for response in responses] == [401] * MAX_FAILED_ENROLMENTS + [429]


def test_enrolling_again_ends_the_old_identity_and_outdates_approved_plans(agent):
    job = agent.add_job()
    _, token = lifecycle.renew_enrolment_token(agent.runner, by=SYSTEM)
    assert agent.poll() == [{"id": str(job.pk)}]
    assert post("enrol", {"token": token, "protocol": 1}).status_code == 201
    assert agent.post("poll", {"protocol": 1}).status_code == 401
    assert (RunnerJob.objects.get().state, Connection.objects.get().version) == ("withdrawn", 2)


def test_poll_records_the_heartbeat_and_skips_known_and_expired_jobs(agent):
    known, new = agent.add_job(), agent.add_job()
    agent.add_job(expires_at=timezone.now() - timedelta(seconds=1))  # as in a restored backup
    assert agent.poll(known=[str(known.pk)], inventory={"script": {"shop": {}}, "other": {}}) == [{"id": str(new.pk)}]
    agent.runner.refresh_from_db()
    assert (agent.runner.state, agent.runner.inventory) == ("online", {"script": {"shop": {}}})


def test_runner_sees_no_job_of_another_runner(agent):
    job, stranger = agent.add_job(), enrol_agent()
    assert stranger.poll() == []
    for name, body in (("job_start", {"claim": "a"}), ("job_output", {"offset": 0}), ("job_result", FINISHED)):
        assert stranger.post(name, body, job).status_code == 404
        assert post(name, body, "unknown", job).status_code == 401
    assert RunnerJob.objects.get().state == "queued"


def test_only_the_first_claim_is_granted_and_not_replayed_later(agent):
    job = agent.add_job()
    exchange.claim(job, "first")
    assert not agent.post("job_start", {"claim": "second"}, job).json()["granted"]
    assert jobs.grant(RunnerJob.objects.all()) == 1
    assert agent.post("job_start", {"claim": "first"}, job).json() == {"granted": True}
    assert not agent.post("job_start", {"claim": "second"}, job).json()["granted"]
    agent.post("job_result", FINISHED, job)
    assert not agent.post("job_start", {"claim": "first"}, job).json()["granted"]
    assert not agent.post("job_start", {"claim": "a"}, agent.add_started_job(timedelta(minutes=1))).json()["granted"]


def test_claim_without_a_worker_is_withdrawn(agent, monkeypatch):
    monkeypatch.setattr(exchange, "GRANT_WAIT_SECONDS", 0)
    assert not agent.post("job_start", {"claim": "a"}, agent.add_job()).json()["granted"]
    assert jobs.grant(RunnerJob.objects.all()) == 0


def test_output_is_stored_once_in_order_and_bounded(agent):
    job = agent.add_started_job(stop_reason="Cancelled.")
    chunks = [(0, "a\x00c"), (1, "\x00cd"), (9, "gap"), (4, "x" * 400_000), (400_004, "more")]
    responses = [agent.post("job_output", {"offset": offset, "text": text}, job).json() for offset, text in chunks]
    assert [response["next_offset"] for response in responses] == [3, 4, 4, 400_004, 400_008]
    assert responses[0]["stop"] == "Cancelled."
    assert RunnerJob.objects.get().output == "a\ufffdcd".ljust(exchange.MAX_OUTPUT_LENGTH, "x")


def test_only_http_results_may_be_large_and_they_are_encrypted(agent):
    result = {**FINISHED, "data": {"body": "secret " * 300_000}}
    assert agent.post("job_result", result, agent.add_started_job()).status_code == 413
    assert agent.post("job_result", result, agent.add_started_job(kind="http")).status_code == 200
    assert "secret " not in str(list(RunnerJob.objects.values()))


def test_no_body_causes_a_server_error(agent):
    generator = random.Random(38)
    values = [None, True, -1, 10**40, 1.5, "", "\x00\udc00", "x" * 300, [], [1], {"\x00": {"\ud800": {"a": "\x00"}}}]
    valid_bodies = {
        "poll": {"protocol": 1, "hostname": "a", "version": "1", "inventory": {}, "known": []},
        "job_start": {"claim": "a"},
        "job_output": {"offset": 0, "text": "a"},
        "job_result": {**FINISHED, "message": "", "output": "", "data": {}},
    }
    for name, body in valid_bodies.items():
        changed_bodies = [body | {generator.choice(list(body)): generator.choice(values)} for _ in range(25)]
        for content in [*changed_bodies, b"", b"\xff", b"[" * 100_000, b'{"offset": 1e999}', b"9" * 5000, b"[]"]:
            job = None if name == "poll" else agent.add_started_job()
            assert agent.post(name, content, job).status_code in (200, 422), content


def test_jobs_of_a_dead_worker_are_closed_and_their_results_recorded_once(agent):
    long_ago = timezone.now() - timedelta(minutes=5)
    unclaimed, silent = agent.add_job(expires_at=long_ago), agent.add_started_job(timedelta(minutes=5))
    uncollected, running = agent.add_started_job(), agent.add_started_job()
    agent.post("job_result", FINISHED, uncollected)
    RunnerJob.objects.filter(pk=uncollected.pk).update(finished_at=long_ago)
    assert (late_results.close_abandoned_jobs(), late_results.close_abandoned_jobs()) == (3, 0)
    for exit_code in (3, 0):
        assert agent.post("job_result", {**FINISHED, "exit_code": exit_code}, silent).status_code == 200
    assert {job: (job.state, job.is_late) for job in RunnerJob.objects.all()} == {
        unclaimed: ("withdrawn", False),
        silent: ("finished", True),
        uncollected: ("finished", True),
        running: ("started", False),
    }
    assert sorted(event.details["exit_code"] for event in Event.objects.filter(kind="runner.late_result_received")) == [
        0,
        3,
    ]


def test_postgres_rejects_a_second_start_and_an_undone_revocation(agent):
    job = agent.add_started_job()
    rows, runners = RunnerJob.objects.all(), Runner.objects.all()
    violations = [
        lambda: rows.update(state="queued"),
        lambda: rows.update(state="withdrawn"),
        lambda: rows.update(claim="b"),
        lambda: rows.update(started_at=timezone.now()),
        lambda: agent.add_job(attempt_id=job.attempt_id),
        lambda: runners.update(token_hash="a"),
        lambda: (lifecycle.revoke_runner(agent.runner, by=SYSTEM), runners.update(revoked_at=None)),
    ]
    for violate in violations:
        with pytest.raises(DatabaseError) as error, transaction.atomic():
            violate()
        assert error.value.__cause__.sqlstate in ("RG021", "23505")


def test_signing_key_is_reencrypted(agent, settings):
    new_key = Fernet.generate_key().decode()
    settings.ENCRYPTION_KEYS = [new_key, *settings.ENCRYPTION_KEYS]
    assert key_rotation.get_key_usage().outdated_count == 2  # with the connection's credentials
    assert key_rotation.reencrypt_all() == 2
    settings.ENCRYPTION_KEYS = [new_key]
    assert key_rotation.get_key_usage() == key_rotation.KeyUsage(current_count=2)


@pytest.mark.parametrize("status", ["not_started", "rejected"])
def test_only_the_claim_holder_can_report_that_nothing_changed(agent, status):
    job = agent.add_started_job()
    for claim, expected_state in (("", "started"), ("from-a-clone", "started"), (job.claim, "finished")):
        assert agent.post("job_result", {"status": status, "claim": claim}, job).status_code == 200
        assert RunnerJob.objects.get(pk=job.pk).state == expected_state
