"""Kubernetes tests that need no cluster: certificate and name parsing, and service account isolation."""

from __future__ import annotations

import base64
import json
import ssl
from pathlib import Path

import certifi
import pytest
from hypothesis import given
from hypothesis import strategies as st

from apps.core.exceptions import InvalidInputError
from apps.providers.connections import lifecycle
from apps.providers.registry import get_provider
from apps.timeline.audit_log import SYSTEM
from rollback_portal.adapters.kubernetes import client
from rollback_portal.adapters.kubernetes.workloads import argo_rollouts, images, resources, revisions
from rollback_portal.sdk.contract import ActionCall, ConnectionConfig, ProviderError
from rollback_portal.sdk.network import certificates
from tests.accounts.factories import OrganisationFactory

PEM = (
    certificates.PEM_HEADER
    + Path(certifi.where()).read_text().split(certificates.PEM_HEADER)[1].split(certificates.PEM_FOOTER)[0]
)
PEM += certificates.PEM_FOOTER + "\n"
PEM_BASE64 = base64.b64encode(PEM.encode()).decode()


@pytest.mark.parametrize(
    "text",
    [
        PEM,
        PEM.replace("\n", " "),
        PEM.replace("\n", "\\n"),
        PEM.replace("\n", "\r\n"),
        PEM_BASE64,
        base64.b64encode(ssl.PEM_cert_to_DER_cert(PEM)).decode(),
        (
            f"clusters:\n- cluster:\n    certificate-authority-data: {PEM_BASE64}\n    server: "
            "https://example.com\n  name: a\n"
        ),
        json.dumps({"clusters": [{"cluster": {"certificate-authority-data": PEM_BASE64}}]}),
    ],
    ids=["file", "one line", "escaped", "Windows", "base64", "bare", "kubeconfig", "kubeconfig as JSON"],
)
def test_ca_certificate_is_parsed_from_common_formats(text: str) -> None:
    assert certificates.extract_ca_pem(text) == PEM


@given(st.text(max_size=200) | st.text("-BEGINCRTFADSQ \n+/=", max_size=200).map(lambda text: PEM[:40] + text))
def test_invalid_certificate_is_rejected(text: str) -> None:
    with pytest.raises(certificates.InvalidCertificateError, match=r"certificate"):
        certificates.extract_ca_pem(text)


def test_kubeconfig_with_several_clusters_is_rejected() -> None:
    other_certificate = base64.b64encode(b"another").decode()
    with pytest.raises(certificates.InvalidCertificateError, match="several clusters"):
        certificates.extract_ca_pem(
            f"certificate-authority-data: {PEM_BASE64}\ncertificate-authority-data: {other_certificate}"
        )


@pytest.mark.parametrize(
    ("workload", "expected"),
    [
        ("web", "deployment/web"),
        ("Deployment/web", "deployment/web"),
        ("deployments.apps/web", "deployment/web"),
        ("deploy web", "deployment/web"),
        ("sts/db", "statefulset/db"),
        (" daemonsets/agent ", "daemonset/agent"),
        ("helm/shop", "helm/shop"),
        ("rollouts.argoproj.io/web", "rollout/web"),
    ],
)
def test_workload_accepts_kubectl_name_formats(workload: str, expected: str) -> None:
    access = ConnectionConfig("https://example.com", {"namespace": "shop", "workload": workload}, {})
    assert str(resources.get_workload_ref(access)) == expected


@pytest.mark.parametrize("workload", ["", "pod/web", "deployment/", "deployment/../../secrets", "Web_1"])
def test_invalid_workload_name_is_rejected(workload: str) -> None:
    with pytest.raises(ProviderError, match=r"is not valid as|Unsupported workload kind"):
        resources.get_workload_ref(
            ConnectionConfig("https://example.com", {"namespace": "shop", "workload": workload}, {})
        )


@pytest.mark.parametrize(
    ("image", "tag", "commit"),
    [
        ("web", "", ""),
        ("registry:5000/shop/web:2.30.4", "2.30.4", ""),
        ("registry:5000/shop/web", "", ""),
        ("web:main-4be02aa@sha256:0123", "main-4be02aa", "4be02aa"),
        ("web:20261224", "20261224", ""),
        ("web:sha-9c41e7decc90", "sha-9c41e7decc90", "9c41e7decc90"),
    ],
)
def test_version_and_commit_are_parsed_from_image_tag(image: str, tag: str, commit: str) -> None:
    assert (images.get_tag(image), images.parse_commit(images.get_tag(image))) == (tag, commit)


def test_argo_rollouts_revision_ignores_injected_canary_fields() -> None:
    """A canary's injected labels and anti-affinity term are ignored, while the user's own term is kept."""
    app_expression = {"key": "app", "operator": "In", "values": ["web"]}
    hash_expression = {"key": argo_rollouts.TEMPLATE_HASH_LABEL, "operator": "In", "values": ["5f8"]}
    user_term, injected_term = (
        {"labelSelector": {"matchExpressions": [expression]}} for expression in (app_expression, hash_expression)
    )

    def replica_set(labels: dict[str, str], terms: list[object], **annotations: str) -> dict[str, object]:
        affinity = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": terms}} if terms else None
        template = {"metadata": {"labels": {"app": "web", **labels}}, "spec": {"affinity": affinity}}
        return {"metadata": {"annotations": annotations}, "spec": {"template": template}}

    def normalise(item: dict[str, object]) -> dict[str, object]:
        return revisions.normalise_template(argo_rollouts.get_original_template(item))

    role = {argo_rollouts.EPHEMERAL_METADATA_ANNOTATION: json.dumps({"labels": {"role": "canary"}})}
    canary = {"role": "canary", argo_rollouts.TEMPLATE_HASH_LABEL: "7c4"}
    assert normalise(replica_set(canary, [injected_term], **role)) == normalise(replica_set({}, []))
    assert normalise(replica_set(canary, [user_term, injected_term], **role)) == normalise(replica_set({}, [user_term]))


@pytest.mark.parametrize("replicas", [-1, 1.5, 10_001])
def test_invalid_replica_count_is_rejected(replicas: float) -> None:
    assert get_provider("kubernetes").validate_action(ActionCall("scale", {"replicas": replicas}))


@pytest.mark.django_db
def test_pod_service_account_is_not_shared_between_organisations(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "token").write_text("the portal's own")
    monkeypatch.setattr(client, "SERVICE_ACCOUNT_DIR", tmp_path)
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "10.0.0.1")
    common_args = {"by": SYSTEM, "provider": "kubernetes", "settings": {"namespace": "shop", "workload": "web"}}
    # With a single organisation, a connection without credentials is allowed.
    team = OrganisationFactory()
    connection = lifecycle.add_connection(team, name="Ours", **common_args)
    # Once a second organisation exists, every way to use the pod's service account is rejected.
    other_team = OrganisationFactory()
    error_message = "service account cannot be used when the installation has multiple organisations"
    with pytest.raises(InvalidInputError, match=error_message):
        lifecycle.add_connection(other_team, name="Theirs", **common_args)
    with pytest.raises(InvalidInputError, match=error_message):
        lifecycle.update(connection, by=SYSTEM, settings={"namespace": "kube-system", "workload": "web"})
    other_connection = lifecycle.add_connection(
        other_team, name="Theirs", credentials={"token": "their own"}, **common_args
    )
    with pytest.raises(InvalidInputError, match=error_message):
        lifecycle.replace_credentials(other_connection, by=SYSTEM, credentials={})


@pytest.mark.parametrize(
    ("image", "is_moving"),
    [("web", True), ("registry:5000/web", True), ("web:staging", True), ("web:2.30.4", False), ("web@sha256:0", False)],
)
def test_moving_tags_are_recognised(image: str, is_moving: bool) -> None:
    assert images.has_moving_tag(image) is is_moving


def test_only_the_portals_own_pin_is_ignored_in_a_fingerprint() -> None:
    digest = f"sha256:{'a' * 64}"
    template = {"spec": {"containers": [{"image": "web:latest"}], "initContainers": [{"image": "web:latest"}]}}
    pinned = images.pin(template, "web:latest", digest)
    assert {container["image"] for container in images.list_containers(pinned)} == {f"web:latest@{digest}"}
    assert revisions.compute_fingerprint(pinned) == revisions.compute_fingerprint(template)
    assert revisions.compute_fingerprint({"spec": pinned["spec"]}) != revisions.compute_fingerprint(template)
