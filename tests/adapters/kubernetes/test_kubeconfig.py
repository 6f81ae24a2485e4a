"""A pasted kubeconfig fills in a connection, and nothing that it refers to is read or run."""

from __future__ import annotations

import base64
import json
import textwrap

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from apps.core.exceptions import InvalidInputError
from apps.providers.connections import lifecycle
from apps.providers.connections.credentials import load_config
from apps.timeline.audit_log import SYSTEM
from rollback_portal.adapters.kubernetes.kubeconfig import import_kubeconfig
from rollback_portal.sdk.capabilities.config_files import ConfigFileError
from rollback_portal.sdk.contract import ConnectionConfig
from tests.accounts.factories import OrganisationFactory
from tests.adapters.support.kubeconfig import KUBECONFIG

EXPECTED = ConnectionConfig("https://eu.example", {"namespace": "shop"}, {"token": "secret-token"})


def load(text: str, **credentials: str) -> ConnectionConfig:
    return import_kubeconfig(ConnectionConfig("", {}, {"kubeconfig": text, **credentials}))


@pytest.mark.parametrize(
    "text",
    [
        KUBECONFIG,
        "\ufeff" + KUBECONFIG.replace("\n", "\r\n"),
        textwrap.indent(KUBECONFIG, "    "),
        f"```yaml\n{KUBECONFIG}```",
        base64.encodebytes(KUBECONFIG.encode()).decode(),
    ],
    ids=["plain", "Windows", "indented", "fenced", "base64"],
)
def test_current_context_is_imported(text: str) -> None:
    assert load(text) == EXPECTED


def test_context_is_selectable_and_never_guessed() -> None:
    assert load(KUBECONFIG, context="us").base_url == "https://us.example"
    with pytest.raises(ConfigFileError, match="eu, us") as error:
        load(KUBECONFIG.replace("current-context: eu", ""))
    assert error.value.credential == "context"


@pytest.mark.parametrize(
    ("user", "advice"),
    [
        ({"exec": {"command": "aws"}}, "EKS"),
        ({"exec": {"command": "/opt/gke-gcloud-auth-plugin"}}, "GKE"),
        ({"exec": {"command": "kubelogin"}}, "AKS"),
        ({"client-certificate": "admin.crt", "client-key": "admin.key"}, "--flatten"),
        ({"tokenFile": "token"}, "token file"),
        ({"token": "REDACTED"}, "--flatten"),
    ],
)
def test_plugins_and_files_are_rejected_unless_a_token_replaces_them(user: object, advice: str) -> None:
    text = KUBECONFIG.replace("{token: secret-token}", json.dumps(user))
    with pytest.raises(ConfigFileError, match=advice):
        load(text)
    assert load(text, token="secret-token") == EXPECTED


@settings(derandomize=True, max_examples=150, deadline=None)
@given(st.integers(0, len(KUBECONFIG)), st.integers(0, 20), st.text("{}[]:,-&*!|>%\"'\\\n\t a0\0é", max_size=6))
def test_damaged_file_is_imported_or_rejected_without_quoting_the_token(start: int, length: int, noise: str) -> None:
    try:
        result = load(KUBECONFIG[:start] + noise + KUBECONFIG[start + length :]).base_url
    except ConfigFileError as error:
        result = str(error)
    assert result
    assert "secret-token" not in result


@pytest.mark.django_db
def test_kubeconfig_is_not_stored_and_must_match_the_connection(allow_loopback: None) -> None:
    text = KUBECONFIG.replace("eu.example", "127.0.0.1:6443")
    connection = lifecycle.add_connection(
        OrganisationFactory(),
        by=SYSTEM,
        name="EU",
        provider="kubernetes",
        settings={"workload": "deployment/web"},
        credentials={"kubeconfig": text},
    )
    assert (connection.base_url, connection.settings["namespace"]) == ("https://127.0.0.1:6443", "shop")
    assert load_config(connection).credentials == EXPECTED.credentials
    with pytest.raises(InvalidInputError) as error:
        lifecycle.replace_credentials(connection, by=SYSTEM, credentials={"kubeconfig": text, "context": "us"})
    assert error.value.code == "different_server"
