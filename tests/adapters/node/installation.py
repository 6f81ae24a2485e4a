"""Installs the portal on the node with the commands of docs/administer/kubernetes.md."""

from __future__ import annotations

import json
import re
import shlex
import textwrap
from pathlib import Path
from typing import Any

from rollback_portal.distribution import VERSION
from rollback_portal.instance.commands.portal import MANAGE_COMMAND, PLACEHOLDER_ENV
from rollback_portal.instance.data_dir import ROOT
from tests.adapters.node.node import Node
from tests.adapters.node.portal_images import BUILT_IMAGE, POSTGRES_IMAGE, VALKEY_IMAGE
from tests.conventions.sources import read_document

GUIDE = "administer/kubernetes.md"
NAMESPACE = "rollback-portal"
VOLUMES_DIR = "/var/lib/volumes"  # on the node
POSTGRES_IP, VALKEY_IP = "10.0.0.10", "10.0.0.11"  # Kubernetes assigns the lowest Service addresses last
# The node has no DNS, and its Valkey has no certificate.
SERVER_REPLACEMENTS = {
    "db.example.com": POSTGRES_IP,
    "rediss://:VALKEY_PASSWORD@valkey.example.com": f"redis://:VALKEY_PASSWORD@{VALKEY_IP}",
}
EXTRA_SETTINGS = "OUTBOUND_ALLOW=10.0.0.0/24\nPUBLIC_REGISTRY_CHECKS=0\n"  # the shop's public URL is its Service


def install_portal(node: Node, image_archive: Path, directory: Path) -> None:
    """Provide what the guide requires, follow it in `directory`, and wait until the web and worker pods are ready."""
    node.manage_images("import", str(image_archive))
    node.manage_images("tag", BUILT_IMAGE, BUILT_IMAGE.replace(":latest", f":{VERSION}"))
    _start_databases(node)
    _create_volume(node, "data", "ReadWriteMany", "1Gi")
    _create_volume(node, "backups", "ReadWriteOnce", "10Gi")

    secrets_script = find_code_block(GUIDE, "sh", "ENCRYPTION_KEYS")
    for documented, actual in SERVER_REPLACEMENTS.items():
        secrets_script = secrets_script.replace(documented, actual)
    run_script(node, secrets_script, directory)
    with (directory / "secrets.env").open("a") as env_file:
        env_file.write(EXTRA_SETTINGS)
    run_script(node, find_code_block(GUIDE, "sh", "rollback-portal examples"), directory)
    (directory / "kustomization.yaml").write_text(find_code_block(GUIDE, "yaml", "# kustomization.yaml"))
    run_script(node, find_code_block(GUIDE, "sh", "apply --kustomize"), directory)


def find_code_block(page: str, language: str, text: str) -> str:
    """Return the page's only code block in the language that contains `text`."""
    blocks = re.findall(rf"```{language}\n(.+?)```", read_document(page), re.DOTALL)
    (block,) = (block for block in blocks if text in block)
    return textwrap.dedent(block)


def run_script(node: Node, script: str, directory: Path) -> str:
    """Run an operator's shell script with the node's `kubectl` and this checkout's `rollback-portal`."""
    # What the launcher runs for `examples`, without its check of the installed packages.
    variables = [f"{name}={value}" for name, value in PLACEHOLDER_ENV.items()]
    launcher = shlex.join(["env", f"--chdir={ROOT}", *variables, *map(str, MANAGE_COMMAND)])
    preamble = f'PATH="{node.bin}:/usr/bin:/bin"\nrollback-portal() {{ {launcher} "$@"; }}\n'
    return node.run("/bin/bash", "-ec", f"{preamble}cd {shlex.quote(str(directory))}\n{script}")


def _start_databases(node: Node) -> None:
    """Run Postgres and Valkey as pods, set up as the manual says."""
    sql = find_code_block("administer/multiple-machines.md", "sql", "CREATE DATABASE")
    node.kubectl("create", "configmap", "initdb", f"--from-literal=portal.sql={sql}")
    postgres = {
        "image": POSTGRES_IMAGE,
        "env": [{"name": "POSTGRES_PASSWORD", "value": "superuser"}],
        "volumeMounts": [{"name": "initdb", "mountPath": "/docker-entrypoint-initdb.d"}],
    }
    valkey = {"image": VALKEY_IMAGE, "args": ["valkey-server", "--save", "", "--requirepass", "VALKEY_PASSWORD"]}
    manifests = [
        *_build_server("postgres", POSTGRES_IP, 5432, postgres, [{"name": "initdb", "configMap": {"name": "initdb"}}]),
        *_build_server("valkey", VALKEY_IP, 6379, valkey, []),
    ]
    node.kubectl("apply", "--filename=-", stdin=json.dumps({"apiVersion": "v1", "kind": "List", "items": manifests}))
    node.kubectl("wait", "--for=condition=Ready", "pod/postgres", "pod/valkey", "--timeout=120s")


def _build_server(
    name: str, ip_address: str, port: int, container: dict[str, Any], volumes: list[dict[str, Any]]
) -> list[dict[str, Any]]:
    """Return a pod and its Service."""
    probe = {"tcpSocket": {"port": port}, "periodSeconds": 2}
    container = container | {"name": name, "imagePullPolicy": "Never", "startupProbe": probe | {"failureThreshold": 60}}
    common = {"apiVersion": "v1", "metadata": {"name": name, "labels": {"app": name}}}
    service_spec = {"clusterIP": ip_address, "selector": {"app": name}, "ports": [{"port": port}]}
    return [
        common | {"kind": "Pod", "spec": {"containers": [container], "volumes": volumes}},
        common | {"kind": "Service", "spec": service_spec},
    ]


def _create_volume(node: Node, name: str, access_mode: str, size: str) -> None:
    """Stand in for a storage class with a local volume, which starts out owned by root as a new disk does."""
    path = f"{VOLUMES_DIR}/{name}"
    node.run_on_node("mkdir", "--parents", path)
    on_this_node = {"key": "kubernetes.io/hostname", "operator": "Exists"}
    spec = {
        "accessModes": [access_mode],
        "capacity": {"storage": size},
        "local": {"path": path},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [on_this_node]}]}},
    }
    node.request("POST", "/api/v1/persistentvolumes", {"metadata": {"name": name}, "spec": spec})
