"""A control plane on this machine: etcd, the API server and the controllers, as ordinary processes."""

from __future__ import annotations

import json
import ssl
import subprocess
import time
from contextlib import ExitStack
from datetime import UTC, datetime, timedelta
from ipaddress import ip_address
from pathlib import Path
from typing import Any
from urllib.error import HTTPError
from urllib.request import Request, urlopen

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from cryptography.x509.oid import NameOID

from apps.providers.adapters import kubernetes
from apps.providers.adapters.kubernetes import manifests
from rollback_portal.instance import programs
from tests.free_ports import a_free_port
from tests.instance.watching import eventually

ROLE = Path(kubernetes.__file__).with_name("role.yaml")
RIGHTS = "apis/rbac.authorization.k8s.io/v1/namespaces/{}"
HOMES = {  # kubectl would find them as well, and takes longer to start than all of this
    "ServiceAccount": "api/v1/namespaces/{}/serviceaccounts",
    "Secret": "api/v1/namespaces/{}/secrets",
    "Role": f"{RIGHTS}/roles",
    "RoleBinding": f"{RIGHTS}/rolebindings",
}
ADMIN = "token-of-the-cluster-admin"
CONTROLLERS = (
    "deployment-controller,replicaset-controller,statefulset-controller,daemonset-controller,resourcequota-controller,"
    "garbage-collector-controller"
)


class Cluster:
    """A running control plane. `address`, `authority` (PEM) and tokens are what a connection needs."""

    def __init__(self, folder: Path) -> None:
        self.folder, self.stack = folder, ExitStack()
        self.bin = programs.for_a_cluster()
        port = a_free_port()
        self.address = f"https://127.0.0.1:{port}"
        self.authority = _certificates(folder)
        self.context = ssl.create_default_context(cadata=self.authority)
        (folder / "tokens.csv").write_text(f"{ADMIN},admin,admin,system:masters\n")
        self.kubeconfig = folder / "kubeconfig"
        self.kubeconfig.write_text(json.dumps(_kubeconfig(self.address, folder)))
        self._start(port)

    def ask(self, method: str, path: str, body: Any = None, kind: str = "application/json", token: str = ADMIN) -> Any:
        """Make one request, as a person with all rights would. Raises HTTPError."""
        data = None if body is None else json.dumps(body).encode()
        headers = {"Authorization": f"Bearer {token}", "Content-Type": kind}
        with urlopen(Request(f"{self.address}{path}", data, headers, method=method), context=self.context) as answer:
            return json.loads(answer.read())

    def kubectl(self, *words: str, given: str = "") -> str:
        """Run the real `kubectl`; `given` is its standard input."""
        return self.run("kubectl", *words, given=given)

    def run(self, program: str, *words: str, given: str = "") -> str:
        """Run a program that finds the cluster by its KUBECONFIG."""
        environment = {"KUBECONFIG": str(self.kubeconfig), "HOME": str(self.folder)}
        command = [str(self.bin / program), *words]
        done = subprocess.run(command, input=given, env=environment, capture_output=True, text=True)
        assert done.returncode == 0, f"{program} {' '.join(words)}: {done.stderr}"
        return done.stdout

    def token(self, namespace: str) -> str:
        """Return the token of a service account that has the rights of the Role that we ship, and no others."""
        for item in manifests.objects(ROLE.read_text()):
            self.ask("POST", f"/{HOMES[item['kind']].format(namespace)}", item)
        path = f"/api/v1/namespaces/{namespace}/serviceaccounts/rollback-portal/token"
        return str(self.ask("POST", path, {"spec": {"expirationSeconds": 3600}})["status"]["token"])

    def define(self, plural: str, kind: str, api_version: str = "argoproj.io/v1alpha1") -> None:
        """Create a CRD that accepts any fields, and wait until it is served."""
        group, _, version_name = api_version.partition("/")
        schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
        version = {
            "name": version_name,
            "served": True,
            "storage": True,
            "schema": schema,
            "subresources": {"status": {}},
        }
        names = {"plural": plural, "kind": kind}
        spec = {"group": group, "scope": "Namespaced", "names": names, "versions": [version]}
        definition = {"metadata": {"name": f"{plural}.{group}"}, "spec": spec}
        self.ask("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", definition)

        def is_served() -> bool:
            try:
                self.ask("GET", f"/apis/{api_version}/{plural}")
            except HTTPError:
                return False
            return True

        eventually(is_served, within=30, what=f"the kind {kind}")

    def close(self) -> None:
        """Stop all of it."""
        self.stack.close()

    def _start(self, port: int) -> None:
        store, peers = a_free_port(), a_free_port()
        etcd, peer = f"http://127.0.0.1:{store}", f"http://127.0.0.1:{peers}"
        self._process(
            "etcd", f"--data-dir={self.folder / 'etcd'}", f"--listen-client-urls={etcd}", "--unsafe-no-fsync",
            f"--advertise-client-urls={etcd}", f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}",
            f"--initial-cluster=default={peer}",
        )  # fmt: skip
        keys = self.folder / "key.pem"
        self._process(
            "kube-apiserver", f"--etcd-servers={etcd}", f"--secure-port={port}", "--bind-address=127.0.0.1",
            "--advertise-address=127.0.0.1", f"--tls-cert-file={self.folder / 'server.pem'}",
            f"--tls-private-key-file={keys}", f"--service-account-key-file={keys}",
            f"--service-account-signing-key-file={keys}", "--service-account-issuer=https://kubernetes.default.svc",
            f"--token-auth-file={self.folder / 'tokens.csv'}", "--authorization-mode=RBAC",
            "--service-cluster-ip-range=10.0.0.0/24", "--disable-admission-plugins=ServiceAccount", "--profiling=false",
            "--watch-cache=false",  # it needs a newer etcd than conda-forge has, and is of no use to so small a cluster
        )  # fmt: skip
        eventually(self._ready, within=120, what="start of the API server")
        self._process(
            "kube-controller-manager", f"--kubeconfig={self.kubeconfig}", "--leader-elect=false", "--secure-port=0",
            f"--controllers={CONTROLLERS}",
        )  # fmt: skip

    def _process(self, program: str, *words: str) -> None:
        log = self.stack.enter_context((self.folder / f"{program}.log").open("w"))
        process = subprocess.Popen([str(self.bin / program), *words], stdout=log, stderr=log)
        self.stack.callback(process.wait)
        self.stack.callback(process.kill)  # nothing in it is worth an orderly end

    def _ready(self) -> bool:
        try:
            with urlopen(f"{self.address}/readyz", context=self.context):
                return True
        except HTTPError:
            return False
        except OSError:
            time.sleep(0.1)
            return False


def _certificates(folder: Path) -> str:
    """Write a key, and a server's certificate signed as clusters do it; return the authority's."""
    key = ec.generate_private_key(ec.SECP256R1())
    (folder / "key.pem").write_bytes(key.private_bytes(Encoding.PEM, PrivateFormat.TraditionalOpenSSL, NoEncryption()))
    cluster, server = (
        x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)]) for name in ("kubernetes", "kube-apiserver")
    )
    now = datetime.now(UTC)

    def signed(subject: x509.Name, extension: x509.ExtensionType, *, critical: bool) -> str:
        draft = x509.CertificateBuilder().subject_name(subject).issuer_name(cluster).public_key(key.public_key())
        draft = draft.serial_number(x509.random_serial_number()).add_extension(extension, critical)
        draft = draft.not_valid_before(now - timedelta(days=1)).not_valid_after(now + timedelta(days=2))
        return draft.sign(key, hashes.SHA256()).public_bytes(Encoding.PEM).decode()

    here = x509.SubjectAlternativeName([x509.IPAddress(ip_address("127.0.0.1"))])
    (folder / "server.pem").write_text(signed(server, here, critical=False))
    authority = signed(cluster, x509.BasicConstraints(ca=True, path_length=None), critical=True)
    (folder / "ca.pem").write_text(authority)
    return authority


def _kubeconfig(address: str, folder: Path) -> dict[str, Any]:
    return {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "test", "cluster": {"server": address, "certificate-authority": str(folder / "ca.pem")}}],
        "users": [{"name": "admin", "user": {"token": ADMIN}}],
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}],
        "current-context": "test",
    }
