"""Kubernetes, where no cluster is needed: what people bring as certificate and names, and whose rights are used."""

from __future__ import annotations

import base64
import json
import ssl
from pathlib import Path

import certifi
import pytest
from hypothesis import given
from hypothesis import strategies as st

from apps.providers.adapters.kubernetes import argo_rollouts, client, images, manifests, revisions, workloads
from apps.providers.connections import lifecycle
from apps.providers.registry import provider
from apps.timeline.audit_log import SYSTEM
from apps.timeline.exceptions import Unacceptable
from rollback_portal.sdk.contract import Access, Call, ProviderError
from rollback_portal.sdk.network import certificates
from tests.accounts.factories import OrganisationFactory

PEM = certificates.HEAD + Path(certifi.where()).read_text().split(certificates.HEAD)[1].split(certificates.END)[0]
PEM += certificates.END + "\n"
DATA = base64.b64encode(PEM.encode()).decode()


@pytest.mark.parametrize(
    "brought",
    [
        PEM,
        PEM.replace("\n", " "),
        PEM.replace("\n", "\\n"),
        PEM.replace("\n", "\r\n"),
        DATA,
        base64.b64encode(ssl.PEM_cert_to_DER_cert(PEM)).decode(),
        f"clusters:\n- cluster:\n    certificate-authority-data: {DATA}\n    server: https://example.com\n  name: a\n",
        json.dumps({"clusters": [{"cluster": {"certificate-authority-data": DATA}}]}),
    ],
    ids=["file", "one line", "escaped", "Windows", "base64", "bare", "kubeconfig", "kubeconfig as JSON"],
)
def test_a_certificate_is_taken_as_people_have_it(brought: str) -> None:
    assert certificates.authority_in(brought) == PEM


@given(st.text(max_size=200) | st.text("-BEGINCRTFADSQ \n+/=", max_size=200).map(lambda text: PEM[:40] + text))
def test_what_is_no_certificate_is_said_to_be_none(text: str) -> None:
    with pytest.raises(certificates.NoCertificate, match=r"certificate"):
        certificates.authority_in(text)


def test_two_clusters_in_one_file_are_not_guessed_between() -> None:
    other = base64.b64encode(b"another").decode()
    with pytest.raises(certificates.NoCertificate, match="several clusters"):
        certificates.authority_in(f"certificate-authority-data: {DATA}\ncertificate-authority-data: {other}")


@pytest.mark.parametrize(
    ("written", "meant"),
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
def test_a_workload_is_named_as_kubectl_takes_it(written: str, meant: str) -> None:
    access = Access("https://example.com", {"namespace": "shop", "workload": written}, {})
    assert str(workloads.place_of(access)) == meant


@pytest.mark.parametrize("written", ["", "pod/web", "deployment/", "deployment/../../secrets", "Web_1"])
def test_what_names_no_workload_is_refused(written: str) -> None:
    with pytest.raises(ProviderError, match=r"cannot be|is no workload"):
        workloads.place_of(Access("https://example.com", {"namespace": "shop", "workload": written}, {}))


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
def test_the_tag_of_an_image_tells_version_and_commit(image: str, tag: str, commit: str) -> None:
    assert (images.tag_of(image), images.commit_in(images.tag_of(image))) == (tag, commit)


def test_a_manifest_is_read_as_helm_reads_it() -> None:
    (found,) = manifests.objects("---\n---\nkind: X\nmode: 0644\nday: 2026-12-24\ntime: 12:30\nyes: [on, 'on']\n")
    assert found == {"kind": "X", "mode": 420, "day": "2026-12-24", "time": "12:30", True: [True, "on"]}


def test_a_revision_of_argo_rollouts_is_the_same_while_it_is_a_canary_and_later() -> None:
    own = {"key": "app", "operator": "In", "values": ["web"]}
    away = {"key": argo_rollouts.HASH, "operator": "In", "values": ["5f8"]}
    against, added = ({"labelSelector": {"matchExpressions": [one]}} for one in (own, away))

    def replica_set(labels: dict[str, str], terms: list[object], **notes: str) -> dict[str, object]:
        affinity = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": terms}} if terms else None
        template = {"metadata": {"labels": {"app": "web", **labels}}, "spec": {"affinity": affinity}}
        return {"metadata": {"annotations": notes}, "spec": {"template": template}}

    def written(item: dict[str, object]) -> dict[str, object]:
        return revisions.plain(argo_rollouts.as_written(item))

    role = {argo_rollouts.INJECTED: json.dumps({"labels": {"role": "canary"}})}
    canary = {"role": "canary", argo_rollouts.HASH: "7c4"}
    assert written(replica_set(canary, [added], **role)) == written(replica_set({}, []))
    assert written(replica_set(canary, [against, added], **role)) == written(replica_set({}, [against]))


@pytest.mark.parametrize("replicas", [-1, 1.5, 10_001])
def test_a_number_of_pods_that_can_be_none_is_refused(replicas: float) -> None:
    assert provider("kubernetes").problems(Call("scale", {"replicas": replicas}))


@pytest.mark.django_db
def test_the_portals_own_rights_are_not_shared_by_organisations(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "token").write_text("the portal's own")
    monkeypatch.setattr(client, "POD_FILES", tmp_path)
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "10.0.0.1")
    made = {"by": SYSTEM, "provider": "kubernetes", "settings": {"namespace": "shop", "workload": "web"}}
    team = OrganisationFactory()
    own = lifecycle.connect(team, name="Ours", **made)
    other = OrganisationFactory()
    for_another = "Several organisations use this portal"
    with pytest.raises(Unacceptable, match=for_another):
        lifecycle.connect(other, name="Theirs", **made)
    with pytest.raises(Unacceptable, match=for_another):
        lifecycle.change(own, by=SYSTEM, settings={"namespace": "kube-system", "workload": "web"})
    theirs = lifecycle.connect(other, name="Theirs", credentials={"token": "their own"}, **made)
    with pytest.raises(Unacceptable, match=for_another):
        lifecycle.replace_credentials(theirs, by=SYSTEM, credentials={})
