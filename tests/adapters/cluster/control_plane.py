"""A control plane on this machine: etcd, the API server and the controllers, as ordinary processes."""

from __future__ import annotations

import json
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

from rollback_portal.adapters import kubernetes
from rollback_portal.adapters.kubernetes.helm import parser
from rollback_portal.instance import binaries
from rollback_portal.runner.network.tls import create_context
from tests.adapters.cluster import crds
from tests.free_ports import find_free_port
from tests.support.waiting import wait_until

ROLE_MANIFEST = Path(kubernetes.__file__).with_name("role.yaml")
RBAC_PATH = "apis/rbac.authorization.k8s.io/v1/namespaces/{}"
API_PATHS = {  # avoids kubectl, which is slower to start than these requests
    "ServiceAccount": "api/v1/namespaces/{}/serviceaccounts",
    "Secret": "api/v1/namespaces/{}/secrets",
    "Role": f"{RBAC_PATH}/roles",
    "RoleBinding": f"{RBAC_PATH}/rolebindings",
}
ADMIN_TOKEN = "token-of-the-cluster-admin"
CONTROLLERS = (
    "deployment-controller,replicaset-controller,statefulset-controller,daemonset-controller,resourcequota-controller,"
    "garbage-collector-controller"
)


class Cluster:
    """A running control plane. `address`, `authority` (PEM) and tokens are what a connection needs."""

    def __init__(self, folder: Path) -> None:
        self.folder, self.stack = folder, ExitStack()
        self.bin = binaries.ensure_cluster_binaries()
        port = find_free_port()
        self.address = f"https://127.0.0.1:{port}"
        self.authority = _write_certificates(folder)
        self.context = create_context(self.authority)
        (folder / "tokens.csv").write_text(f"{ADMIN_TOKEN},admin,admin,system:masters\n")
        self.kubeconfig = folder / "kubeconfig"
        self.kubeconfig.write_text(json.dumps(_build_kubeconfig(self.address, folder)))
        self._start(port)

    def request(
        self, method: str, path: str, body: Any = None, content_type: str = "application/json", token: str = ADMIN_TOKEN
    ) -> Any:
        """Send an API request, by default as cluster admin. Unknown fields are an error. Raises HTTPError."""
        if body is not None:
            path += f"{'&' if '?' in path else '?'}fieldValidation=Strict"
        data = None if body is None else json.dumps(body).encode()
        headers = {"Authorization": f"Bearer {token}", "Content-Type": content_type}
        with urlopen(Request(f"{self.address}{path}", data, headers, method=method), context=self.context) as response:
            return json.loads(response.read())

    def kubectl(self, *args: str, stdin: str = "") -> str:
        """Run the real `kubectl`."""
        return self.run("kubectl", *args, stdin=stdin)

    def run(self, program: str, *args: str, stdin: str = "") -> str:
        """Run a command with KUBECONFIG pointing at the cluster."""
        environment = {"KUBECONFIG": str(self.kubeconfig), "HOME": str(self.folder)}
        command = [str(self.bin / program), *args]
        process = subprocess.run(command, input=stdin, env=environment, capture_output=True, text=True)
        assert process.returncode == 0, f"{program} {' '.join(args)}: {process.stderr}"
        return process.stdout

    def create_token(self, namespace: str) -> str:
        """Create a service account with only the shipped Role, and return its token."""
        for manifest in parser.parse_objects(ROLE_MANIFEST.read_text()):
            self.request("POST", f"/{API_PATHS[manifest['kind']].format(namespace)}", manifest)
        path = f"/api/v1/namespaces/{namespace}/serviceaccounts/rollback-portal/token"
        return str(self.request("POST", path, {"spec": {"expirationSeconds": 3600}})["status"]["token"])

    def install_crd(self, plural: str) -> None:
        """Create one of the CRDs in `crds.py`, and wait until it is served."""
        api_version, kind, _ = crds.CRDS[plural]
        self.request("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", crds.load_definition(plural))

        def is_served() -> bool:
            try:
                self.request("GET", f"/apis/{api_version}/{plural}")
            except HTTPError:
                return False
            return True

        wait_until(is_served, timeout=30, description=f"the {kind} CRD to be served")

    def close(self) -> None:
        """Kill the control plane processes."""
        self.stack.close()

    def _start(self, port: int) -> None:
        """Start etcd, then the API server on `port`, and the controllers once the API server is ready."""
        client_port, peer_port = find_free_port(), find_free_port()
        etcd_url, peer_url = f"http://127.0.0.1:{client_port}", f"http://127.0.0.1:{peer_port}"
        self._spawn(
            "etcd",
            f"--data-dir={self.folder / 'etcd'}",
            f"--listen-client-urls={etcd_url}",
            "--unsafe-no-fsync",
            f"--advertise-client-urls={etcd_url}",
            f"--listen-peer-urls={peer_url}",
            f"--initial-advertise-peer-urls={peer_url}",
            f"--initial-cluster=default={peer_url}",
        )
        key_file = self.folder / "key.pem"
        self._spawn(
            "kube-apiserver",
            f"--etcd-servers={etcd_url}",
            f"--secure-port={port}",
            "--bind-address=127.0.0.1",
            "--advertise-address=127.0.0.1",
            f"--tls-cert-file={self.folder / 'server.pem'}",
            f"--tls-private-key-file={key_file}",
            f"--service-account-key-file={key_file}",
            f"--service-account-signing-key-file={key_file}",
            "--service-account-issuer=https://kubernetes.default.svc",
            f"--token-auth-file={self.folder / 'tokens.csv'}",
            "--authorization-mode=RBAC",
            f"--client-ca-file={self.folder / 'ca.pem'}",
            "--service-cluster-ip-range=10.0.0.0/24",
            "--disable-admission-plugins=ServiceAccount",
            "--profiling=false",
            "--watch-cache=false",  # requires a newer etcd than conda-forge provides
        )
        wait_until(self._is_ready, timeout=120, description="start of the API server")
        self._spawn(
            "kube-controller-manager",
            f"--kubeconfig={self.kubeconfig}",
            "--leader-elect=false",
            "--secure-port=0",
            f"--controllers={CONTROLLERS}",
        )

    def _spawn(self, program: str, *args: str) -> None:
        log = self.stack.enter_context((self.folder / f"{program}.log").open("w"))
        process = subprocess.Popen([str(self.bin / program), *args], stdout=log, stderr=log)
        self.stack.callback(process.wait)
        self.stack.callback(process.kill)  # no graceful shutdown needed

    def _is_ready(self) -> bool:
        try:
            with urlopen(f"{self.address}/readyz", context=self.context):
                return True
        except HTTPError:
            return False
        except OSError:
            time.sleep(0.1)
            return False


def _write_certificates(folder: Path) -> str:
    """Write a key, a CA certificate and a server certificate; return the CA certificate as PEM."""
    key = ec.generate_private_key(ec.SECP256R1())
    (folder / "key.pem").write_bytes(key.private_bytes(Encoding.PEM, PrivateFormat.TraditionalOpenSSL, NoEncryption()))
    cluster, server = (
        x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)]) for name in ("kubernetes", "kube-apiserver")
    )
    now = datetime.now(UTC)

    def sign(subject: x509.Name, extension: x509.ExtensionType, *, critical: bool) -> str:
        builder = x509.CertificateBuilder().subject_name(subject).issuer_name(cluster).public_key(key.public_key())
        builder = builder.serial_number(x509.random_serial_number()).add_extension(extension, critical)
        builder = builder.not_valid_before(now - timedelta(days=1)).not_valid_after(now + timedelta(days=2))
        return builder.sign(key, hashes.SHA256()).public_bytes(Encoding.PEM).decode()

    alt_name = x509.SubjectAlternativeName([x509.IPAddress(ip_address("127.0.0.1"))])
    (folder / "server.pem").write_text(sign(server, alt_name, critical=False))
    authority = sign(cluster, x509.BasicConstraints(ca=True, path_length=None), critical=True)
    (folder / "ca.pem").write_text(authority)
    return authority


def _build_kubeconfig(url: str, folder: Path) -> dict[str, Any]:
    return {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "test", "cluster": {"server": url, "certificate-authority": str(folder / "ca.pem")}}],
        "users": [{"name": "admin", "user": {"token": ADMIN_TOKEN}}],
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}],
        "current-context": "test",
    }
