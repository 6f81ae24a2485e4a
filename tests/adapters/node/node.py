"""A one-node cluster: the control plane of the cluster tests, with the programs that run pods and Services."""

from __future__ import annotations

import json
import os
import subprocess
import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from tests.adapters.cluster.control_plane import Cluster
from tests.adapters.node.namespaces import CNI_DIR, NODE_IP, POD_SUBNET, Namespaces, create_namespaces
from tests.adapters.support.relay import write_certificate
from tests.compose.shell import read_tail, run
from tests.runners.docker.host import listen_in_namespace
from tests.runners.docker.registry import Registry
from tests.support.waiting import wait_until

API_SERVICE_IP = "10.0.0.1"  # the first address of the control plane's Service range
START_TIMEOUT_SECONDS = 180
CONTAINERD_CONFIG = """
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]  # it writes to /opt
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{sandbox_image}"
restrict_oom_score_adj = true  # lowering the score needs CAP_SYS_RESOURCE
disable_apparmor = true  # profiles are machine-wide
cni = {{bin_dir = "{cni_dir}", conf_dir = "{folder}"}}
"""
CNI_CONFIG = {
    "cniVersion": "0.4.0",
    "name": "pods",
    "plugins": [
        {
            "type": "bridge",
            "bridge": "cni0",
            "isDefaultGateway": True,
            "ipam": {"type": "host-local", "subnet": POD_SUBNET},
        }
    ],
}
KUBELET_CONFIG = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1",
    "kind": "KubeletConfiguration",
    "containerRuntimeEndpoint": "unix:///run/containerd/containerd.sock",
    "resolvConf": "",  # there is no DNS, so pods use the IP addresses of Services
    "failSwapOn": False,
    "oomScoreAdj": 0,
    "volumePluginDir": "/var/lib/volume-plugins",
    # The disk is shared with the machine, whose usage must not evict pods or delete images.
    "imageGCHighThresholdPercent": 100,
    "evictionHard": {"memory.available": "100Mi"},
    # Only the namespaces can reach the kubelet.
    "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
    "authorization": {"mode": "AlwaysAllow"},
}
# Connection tracking limits are machine-wide, and a zero leaves them alone.
PROXY_OPTIONS = (
    f"--cluster-cidr={POD_SUBNET}",
    "--oom-score-adj=0",
    "--conntrack-max-per-core=0",
    "--conntrack-tcp-timeout-established=0",
    "--conntrack-tcp-timeout-close-wait=0",
)


class Node(Cluster):
    """Runs in `namespaces`. Its API server has the same loopback address inside them and on this machine."""

    def __init__(self, folder: Path, namespaces: Namespaces, cleanup: ExitStack) -> None:
        self.namespaces, self.cleanup = namespaces, cleanup
        self.option_overrides: dict[str, dict[str, object]] = {}  # by program; they replace the control plane's
        super().__init__(folder)

    @contextmanager
    def run_registry(self) -> Iterator[Registry]:
        """Yield an empty registry that only the node can reach."""
        with Registry(listen_in_namespace(self.namespaces.pid, "127.0.0.1")) as registry:
            threading.Thread(target=registry.serve_forever, daemon=True).start()
            try:
                yield registry
            finally:
                registry.shutdown()

    def manage_images(self, *arguments: str) -> str:
        """Run `ctr images` on the kubelet's image store."""
        return self.run_on_node("ctr", "--namespace=k8s.io", "images", *arguments)

    def freeze_pod(self, namespace: str, name: str) -> None:
        """Stop a pod's processes without ending them, so that they can neither work nor shut down."""
        for container in self.request("GET", f"/api/v1/namespaces/{namespace}/pods/{name}")["status"][
            "containerStatuses"
        ]:
            container_id = container["containerID"].removeprefix("containerd://")
            self.run_on_node("ctr", "--namespace=k8s.io", "tasks", "kill", "--all", "--signal=SIGSTOP", container_id)

    def run_on_node(self, *command: str) -> str:
        return run(self.namespaces.build_command(*command))

    def _start(self, port: int) -> None:
        self.cleanup.enter_context(self.namespaces.forward_port("127.0.0.1", port, local_port=port))
        self._start_containerd()
        certificate, pod_authority = write_certificates(self.folder, API_SERVICE_IP)
        self.option_overrides = {
            "kube-apiserver": {
                "--bind-address": "0.0.0.0",
                "--advertise-address": NODE_IP,
                "--disable-admission-plugins": "",
                "--kubelet-preferred-address-types": "InternalIP",
                # Pods connect to the Service's address, and arrive at the node's.
                "--tls-sni-cert-key": f"{certificate},{certificate}:{NODE_IP}",
            },
            "kube-controller-manager": {
                "--controllers": "*",
                "--service-account-private-key-file": self.folder / "key.pem",
                "--root-ca-file": pod_authority,
                "--flex-volume-plugin-dir": KUBELET_CONFIG["volumePluginDir"],
            },
        }
        super()._start(port)
        self._start_node_components()

    def _start_containerd(self) -> None:
        registry = self.cleanup.enter_context(self.run_registry())
        registry.push("pause", "pause")  # without $PORT, the image only sleeps
        (self.folder / "pods.conflist").write_text(json.dumps(CNI_CONFIG))
        config = self.folder / "containerd.toml"
        config.write_text(
            CONTAINERD_CONFIG.format(sandbox_image=f"{registry.repository}:pause", cni_dir=CNI_DIR, folder=self.folder)
        )
        self._start_process("containerd", f"--config={config}")

    def _start_node_components(self) -> None:
        kubeconfig, config = f"--kubeconfig={self.kubeconfig}", self.folder / "kubelet-config.yaml"
        config.write_text(json.dumps(KUBELET_CONFIG | {"cgroupRoot": f"/{self.namespaces.cgroup}"}))
        self._spawn("kube-scheduler", kubeconfig, "--secure-port=0", "--leader-elect=false")
        self._spawn("kubelet", kubeconfig, f"--config={config}", f"--node-ip={NODE_IP}")
        wait_until(
            lambda: any(not node["spec"].get("taints") for node in self.request("GET", "/api/v1/nodes")["items"]),
            timeout=START_TIMEOUT_SECONDS,
            interval=0.5,
            description=lambda: f"the node to be ready:\n{read_tail(self.folder / 'kubelet.log')}",
        )
        self._spawn("kube-proxy", kubeconfig, *PROXY_OPTIONS)

    def _spawn(self, program: str, *args: str) -> None:
        overrides = self.option_overrides.get(program, {})
        options = [option for option in args if option.partition("=")[0] not in overrides]
        self._start_process(self.bin / program, *options, *(f"{name}={value}" for name, value in overrides.items()))

    def _start_process(self, program: str | Path, *args: str) -> None:
        """Start a process that ends with the namespaces. It inherits no proxy settings."""
        environment = {"PATH": os.environ["PATH"], "HOME": str(self.folder)}
        command = self.namespaces.build_command(program, *args)
        with (self.folder / f"{Path(program).name}.log").open("w") as log:
            process = subprocess.Popen(command, env=environment, stdout=log, stderr=log, start_new_session=True)
        self.cleanup.callback(process.wait)


def write_certificates(folder: Path, ip_address: str) -> tuple[Path, Path]:
    """Return the paths of a self-signed certificate with its key, and of a copy for clients without the key."""
    server_pem, authority_pem = write_certificate(folder, ip_address), folder / "authority.pem"
    authority_pem.write_text(server_pem.read_text().partition("-----BEGIN PRIVATE KEY")[0])
    return server_pem, authority_pem


@contextmanager
def run_node(folder: Path) -> Iterator[Node]:
    """Yield a cluster whose node is ready. Only its configuration and logs remain in `folder` afterwards."""
    # The namespaces end first, because `cleanup` waits for their processes.
    with ExitStack() as cleanup, create_namespaces(folder) as namespaces:
        yield Node(folder, namespaces, cleanup)
