"""Generate revisions of a chart with the untidiness of real ones."""

from __future__ import annotations

import json
from random import Random
from typing import Any, NamedTuple

from tests.adapters.support.yaml_documents import generate_mapping

PROBES = ({"httpGet": {"path": "/", "port": 8000}}, {"tcpSocket": {"port": 8000}}, {"exec": {"command": ["true"]}})
VOLUME_SOURCES = ({"emptyDir": {}}, {"configMap": {"name": "web"}}, {"secret": {"secretName": "web"}})
VARIABLE_SOURCES = (
    {"value": "a"},
    {"value": "b"},
    {"value": ""},
    {"valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}},
)
STRATEGIES = ({"type": "Recreate"}, {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 2}})


class Chart(NamedTuple):
    """`variables` is the `env` list of the main container."""

    files: dict[str, str]
    variables: list[dict[str, Any]]

    @property
    def repeats_variable(self) -> bool:
        return len({variable["name"] for variable in self.variables}) < len(self.variables)


def generate_chart(random: Random, tag: str, *, is_client_side: bool) -> Chart:
    """Return a chart. Only client-side apply accepts a repeated variable or an unknown field."""
    variables = [{"name": name, **random.choice(VARIABLE_SOURCES)} for name in _pick(random, "HOST", "MODE", "NODE")]
    if is_client_side and random.random() < 0.4:  # a chart's default, and an override from `extraEnv`
        # Helm itself cannot patch the list if other variables lie between the two.
        variables += [{"name": "LOG_LEVEL", "value": "info"}, {"name": "LOG_LEVEL", "value": f"log-{tag}"}]
    required = {
        "deployment": _generate_deployment(random, tag, variables, is_client_side=is_client_side),
        "settings": _generate_settings(random, tag),
    }
    list_item = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": f"v{tag}"}}
    optional = {
        "service": _generate_service(random),
        "widget": _build_header("example.test/v1", "Widget") + "spec:\n" + generate_mapping(random, indent=2).text,
        "secret": _build_header("v1", "Secret") + f"stringData:\n  token: token-{tag}\n",
        "account": _build_header("v1", "ServiceAccount") + f"imagePullSecrets: [{{name: pull-{tag}}}]\n",
        "list": f"apiVersion: v1\nkind: List\nitems: [{json.dumps(list_item)}]\n",
        "empty": "# disabled\n---\n",
    }
    templates = {**required, **{name: text for name, text in optional.items() if random.random() < 0.8}}
    line_end = random.choice(("\n", "\n", "\r\n"))
    files = {f"templates/{name}.yaml": text.replace("\n", line_end) for name, text in templates.items()}
    return Chart({"Chart.yaml": "{apiVersion: v2, name: shop, version: 1.0.0}", **files}, variables)


def _pick(random: Random, *choices: Any) -> list[Any]:
    """Return some of the choices, in any order."""
    return random.sample(choices, random.randint(0, len(choices)))


def _build_header(api_version: str, kind: str) -> str:
    return f"apiVersion: {api_version}\nkind: {kind}\nmetadata:\n  name: web\n"


def _generate_metadata(random: Random) -> str:
    labels = _pick(random, "app: first", "app: last", "tier:\tweb", "team: shop\t", "released: 2026-12-24", "blank:")
    extras = _pick(random, "namespace: {{ .Release.Namespace }}", "creationTimestamp: null", "annotations:")
    return "  labels:\n" + "".join(f"    {line}\n" for line in labels) + "".join(f"  {line}\n" for line in extras)


def _generate_settings(random: Random, tag: str) -> str:
    lines = _pick(
        random, "operator: =", "at: 12:30", "8080: web", "on: push", "mode: a", "mode: b", "script: |\n    a\tb"
    )
    data = "".join(f"  {line}\n" for line in (f"version: v{tag}", *lines))
    return f"{_build_header('v1', 'ConfigMap')}{_generate_metadata(random)}data:\n{data}"


def _generate_service(random: Random) -> str:
    ports = [{"name": "http", "port": 80, "targetPort": random.choice((8000, "http"))}]
    ports += _pick(random, {"name": "metrics", "port": 9090}, {"name": "dns", "port": 53, "protocol": "UDP"})
    spec = {"selector": {"app": "web"}, "ports": ports, **dict(_pick(random, ("type", "NodePort"), ("clusterIP", "")))}
    return f"{_build_header('v1', 'Service')}{_generate_metadata(random)}spec: {json.dumps(spec)}\n"


def _generate_deployment(random: Random, tag: str, variables: list[dict[str, Any]], *, is_client_side: bool) -> str:
    volumes = _pick(random, "cache", "files")
    container_lines = [
        f"image: registry.example/shop/web:{tag}",
        f"env: {json.dumps(variables or None)}",
        f"volumeMounts: {json.dumps([{'name': name, 'mountPath': f'/{name}'} for name in volumes])}",
        *_pick(
            random,
            f"args: {json.dumps(_pick(random, '--verbose', '--port=8000', '='))}",
            f"readinessProbe: {json.dumps(random.choice(PROBES))}",
            f"resources: {random.choice(('{}', '', '{limits: {cpu: 0.5, memory: 1e+09}}', '{requests: {cpu: 1}}'))}",
            "ports: [{name: http, containerPort: 8000}]",
            f"stdin: {random.choice(('yes', 'Off', 'y'))}",
            "imagePullPolicy: Always",
            *(["replicaCount: 2"] if is_client_side else []),
        ),
    ]
    pod_lines = [
        f"volumes: {json.dumps([{'name': name, **random.choice(VOLUME_SOURCES)} for name in volumes])}",
        *_pick(
            random,
            "nodeSelector:",
            f"tolerations: {json.dumps([{'key': key, 'operator': 'Exists'} for key in _pick(random, 'spot', 'arm')])}",
            f"initContainers: {json.dumps([{'name': name, 'image': 'init:1'} for name in _pick(random, 'a', 'b')])}",
            "securityContext: {fsGroup: 0644, runAsUser: 1e+06}",
        ),
    ]
    spec_lines = _pick(random, "replicas: 0", f"strategy: {json.dumps(random.choice(STRATEGIES))}")
    return "\n".join(
        [
            f"{_build_header('apps/v1', 'Deployment')}{_generate_metadata(random)}spec:",
            *(f"  {line}" for line in spec_lines),
            "  selector: {matchLabels: &labels {app: web}}",
            "  template:",
            "    metadata:",
            "      labels: *labels",
            *_pick(random, f"      annotations: {{checksum/config: v{tag}}}"),
            "    spec:",
            *(f"      {line}" for line in pod_lines),
            "      containers:",
            "      - name: web",
            *(f"        {line}" for line in container_lines),
            *_pick(random, "      - {name: exporter, image: exporter:1}"),
        ]
    )
