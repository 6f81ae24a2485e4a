"""The Kubernetes adapter with credentials for EKS, GKE and AKS."""

import base64
import json
from contextlib import suppress
from dataclasses import replace
from urllib.parse import parse_qs, urlsplit

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from apps.getting_started.forms import ConnectResourceForm
from rollback_portal.adapters.kubernetes import client, cloud_credentials
from rollback_portal.adapters.kubernetes.kubeconfig import import_kubeconfig
from rollback_portal.sdk import ConnectionConfig, ErrorCategory
from rollback_portal.sdk.http_client import NotSentError
from rollback_portal.sdk.shared import azure, google_cloud
from rollback_portal.simulators.providers.cloud_run.auth import KEY_FILE
from tests.adapters.conftest import Serve
from tests.adapters.support.kubeconfig import KUBECONFIG
from tests.adapters.support.raw import RawServer, respond_with

AWS_KEY = json.dumps({"AccessKey": {"UserName": "portal", "AccessKeyId": "DUMMYKEY", "SecretAccessKey": "dummy-key"}})
AZURE_APP = json.dumps({"appId": "app", "displayName": "portal", "password": "dummy-secret", "tenant": "tenant"})
AWS_PLUGIN = {"exec": {"command": "aws", "args": ["--region", "eu-west-1", "eks", "get-token", "--cluster-name=shop"]}}
EKS_KUBECONFIG = KUBECONFIG.replace("{token: secret-token}", json.dumps(AWS_PLUGIN))


@pytest.fixture
def cluster(serve: Serve) -> RawServer:
    return serve(respond_with(200, {"items": []}))


@pytest.fixture
def token_server(serve: Serve, monkeypatch: pytest.MonkeyPatch) -> RawServer:
    """Replace the token endpoints of Google and Microsoft."""
    server = serve(respond_with(200, {"access_token": "cloud-token"}))
    monkeypatch.setattr(google_cloud, "OAUTH_URL", server.url)
    monkeypatch.setitem(azure.CLOUDS, "public", replace(azure.CLOUDS["public"], authority_url=server.url))
    return server


def get_sent_token(cluster: RawServer, **credentials: str) -> str:
    access = import_kubeconfig(ConnectionConfig(cluster.url, {}, credentials))
    cloud_credentials.validate(access.credentials["cloud_credentials"])
    client.get_json(access, "/version")
    [request] = cluster.requests
    return request.headers["authorization"].removeprefix("Bearer ")


def test_eks_token_takes_the_cluster_and_region_from_the_kubeconfig(cluster: RawServer) -> None:
    token = get_sent_token(cluster, kubeconfig=EKS_KUBECONFIG, cloud_credentials=AWS_KEY)
    url = urlsplit(base64.urlsafe_b64decode(token.removeprefix("k8s-aws-v1.") + "==").decode())
    assert url.hostname == "sts.eu-west-1.amazonaws.com"
    assert parse_qs(url.query)["X-Amz-SignedHeaders"] == ["host;x-k8s-aws-id"]


@pytest.mark.parametrize("text", [KEY_FILE, AZURE_APP], ids=["gke", "aks"])
def test_cluster_receives_only_the_token(cluster: RawServer, token_server: RawServer, text: str) -> None:
    assert get_sent_token(cluster, cloud_credentials=text) == "cloud-token"
    assert len(token_server.requests) == 1


def test_stored_token_takes_precedence(cluster: RawServer, token_server: RawServer) -> None:
    assert get_sent_token(cluster, token="stored-token", cloud_credentials=AZURE_APP) == "stored-token"
    assert token_server.requests == []


def test_portal_identity_needs_the_operators_permission(cluster: RawServer, token_server: RawServer) -> None:
    with pytest.raises(NotSentError) as error:
        get_sent_token(cluster, cloud_credentials='{"azure_tenant_id": "tenant", "azure_client_id": "app"}')
    assert error.value.cause.category is ErrorCategory.CREDENTIALS
    assert cluster.requests == token_server.requests == []


def test_cloud_credentials_never_fall_back_to_the_pod_identity() -> None:
    assert not client.uses_pod_identity(ConnectionConfig("", {}, {"cloud_credentials": AZURE_APP}))


@pytest.mark.parametrize("text", ["dummy-key", "[]", "{}", AWS_KEY, '{"tenant": 1}', '{"dummy-key": "dummy-key"}'])
def test_invalid_credentials_are_rejected_without_quoting_them(text: str) -> None:
    with pytest.raises(ValueError, match="cloud credentials") as error:
        cloud_credentials.validate(text)
    assert "dummy-key" not in str(error.value)


@settings(derandomize=True, max_examples=100, deadline=None)
@given(st.integers(0, len(AWS_KEY)), st.integers(0, 40), st.text('{}[]:,"\\ a0', max_size=6))
def test_damaged_json_is_parsed_or_rejected(start: int, length: int, noise: str) -> None:
    with suppress(ValueError):
        assert cloud_credentials.parse(AWS_KEY[:start] + noise + AWS_KEY[start + length :]).values


@pytest.mark.django_db
def test_setup_wizard_passes_the_credentials_on_and_never_renders_them(
    cluster: RawServer, token_server: RawServer
) -> None:
    data = {"provider": "kubernetes", "base_url": cluster.url, "cloud_credentials": AZURE_APP}
    form = ConnectResourceForm("hosting", data)
    assert form.is_valid()
    form.discover()
    assert cluster.requests[0].headers["authorization"] == "Bearer cloud-token"
    assert "dummy-secret" not in str(form["cloud_credentials"])
