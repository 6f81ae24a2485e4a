"""A Kubernetes connection with a runner uses the runner's identity, never that of the portal's own pod."""

from pathlib import Path
from unittest.mock import Mock

import pytest

from apps.core.exceptions import InvalidInputError
from apps.providers.connections import lifecycle
from apps.providers.registry import get_provider
from apps.providers.runners.lifecycle import create_runner
from apps.timeline.audit_log import SYSTEM
from rollback_portal.adapters.kubernetes import client
from rollback_portal.sdk.account_identity.account import any_account_matches
from rollback_portal.sdk.contract import ConnectionConfig
from rollback_portal.sdk.runners import JobResult, JobStatus
from tests.accounts.factories import OrganisationFactory
from tests.providers.factories import ConnectionFactory
from tests.runners.in_process import InProcessRunner

SETTINGS = {"namespace": "shop", "workload": "deployment/web"}


def test_portal_service_account_is_not_sent_to_the_runner(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("token", "ca.crt"):
        (tmp_path / name).write_text("portal-pod-secret")
    monkeypatch.setattr(client, "SERVICE_ACCOUNT_DIR", tmp_path)
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "127.0.0.1")
    runner, run = InProcessRunner(tmp_path), Mock(return_value=JobResult(JobStatus.REJECTED))
    runner.configure('[http.cluster]\nhosts = ["kubernetes.default.svc:443"]')
    monkeypatch.setattr(runner, "run", run)
    get_provider("kubernetes").check_connection(ConnectionConfig("", SETTINGS, {}, runner=runner))
    arguments = run.call_args.args[0].arguments
    assert arguments["url"].startswith("https://kubernetes.default.svc/")
    assert "Authorization" not in arguments["headers"]
    assert "portal-pod-secret" not in repr(arguments)


@pytest.mark.parametrize(
    ("url", "is_same"), [("", False), ("https://kubernetes.default.svc:443", False), ("https://k8s.test", True)]
)
def test_in_cluster_url_names_a_different_cluster_for_each_runner(url: str, is_same: bool, tmp_path: Path) -> None:
    accounts = [
        get_provider("kubernetes").accounts(ConnectionConfig(url, SETTINGS, {}, runner=InProcessRunner(tmp_path, name)))
        for name in ("production", "staging")
    ]
    assert any_account_matches(*accounts) is is_same


@pytest.mark.django_db
def test_removing_the_runner_does_not_grant_the_portal_service_account() -> None:
    organisation, _ = OrganisationFactory.create_batch(2)
    runner, _ = create_runner(organisation, by=SYSTEM, name="cluster", environments=["production"])
    connection = ConnectionFactory(
        organisation=organisation, provider="kubernetes", settings=SETTINGS, runner=runner.pk
    )
    with pytest.raises(InvalidInputError) as error:
        lifecycle.update(connection, by=SYSTEM, runner="")
    assert error.value.extra["field"] == "credentials.token"
