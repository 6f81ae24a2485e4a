"""Deleting several pods reports what has already changed when a request cannot be sent."""

from types import SimpleNamespace

import pytest

from rollback_portal.adapters.kubernetes import client
from rollback_portal.adapters.kubernetes.workloads.resources import STATEFUL_SET, Workload, WorkloadRef
from rollback_portal.adapters.kubernetes.workloads.stale_pods import delete_pods
from rollback_portal.sdk.contract import ConnectionConfig, OutcomeKind
from rollback_portal.sdk.http_client import NotSentError, Response


def delete_two_pods(monkeypatch, unreachable_pod):
    def mutate(config, attempt, method, path, body):
        if path.endswith(unreachable_pod):
            raise NotSentError("Connection refused.")
        return Response("Kubernetes", 200, {}, b"{}", 0.0)

    monkeypatch.setattr(client, "API", SimpleNamespace(mutate=mutate))
    monkeypatch.setattr(client, "resolve_config", lambda config: config)
    workload = Workload(WorkloadRef(STATEFUL_SET, "shop", "db"), {})
    pods = [{"metadata": {"name": name, "uid": name}} for name in ("db-0", "db-1")]
    return delete_pods(ConnectionConfig("", {}, {}), None, workload, pods)


def test_unsent_first_request_is_reported_as_not_sent(monkeypatch):
    with pytest.raises(NotSentError):
        delete_two_pods(monkeypatch, unreachable_pod="db-0")


def test_unsent_later_request_is_a_partial_change(monkeypatch):
    outcome = delete_two_pods(monkeypatch, unreachable_pod="db-1")
    assert outcome.kind is OutcomeKind.REJECTED
    assert outcome.partial
    assert outcome.retryable
