"""Kubernetes API client: server URL, authentication, CA certificate and error handling.

Inside a cluster no configuration is needed: Kubernetes gives each pod the server address, the CA and a token. That
token is only ever sent to that address. A connection with a runner never uses it: the runner adds its own pod's token.
"""

from __future__ import annotations

import json
import os
import re
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any, NotRequired, TypedDict

from rollback_portal.adapters.kubernetes import cloud_credentials
from rollback_portal.sdk.account_identity.account import normalise_url
from rollback_portal.sdk.account_identity.cluster_url import IN_CLUSTER_URL, qualify_cluster_url
from rollback_portal.sdk.api_client import ApiClient, Query, require_credential
from rollback_portal.sdk.contract import AttemptContext, ConnectionConfig, ProviderError
from rollback_portal.sdk.http_client import MisconfiguredError, NotSentError, Request, Response, Route
from rollback_portal.sdk.network import certificates
from rollback_portal.sdk.network.egress_policy import EgressPolicy, Endpoint
from rollback_portal.sdk.outcomes import dig, sanitise_text

PROVIDER_NAME = "Kubernetes"
SERVICE_ACCOUNT_DIR = Path("/var/run/secrets/kubernetes.io/serviceaccount")  # mounted into each pod
JSON_PATCH_HEADERS = {"Content-Type": "application/json-patch+json"}
MERGE_PATCH_HEADERS = {"Content-Type": "application/merge-patch+json"}
DRY_RUN = {"dryRun": "All"}
FIELD_MANAGER = "rollback-portal"
REVIEWS = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews"
MAX_NAME_LENGTH = 253
GO_JSON_ESCAPES = {ord(character): f"\\u{ord(character):04x}" for character in "&<>\u2028\u2029"}


class PatchOperation(TypedDict):
    """One operation of a JSON Patch (RFC 6902)."""

    op: str
    path: str
    value: NotRequired[object]


def _build_auth_headers(access: ConnectionConfig) -> Mapping[str, str]:
    if cloud_credentials.is_in_use(access):
        return {"Authorization": f"Bearer {cloud_credentials.get_token(access)}"}
    is_token_optional = access.credentials.get("client_certificate") or access.runner  # a runner adds its own token
    if is_token_optional and not access.credentials.get("token"):
        return {}
    token = require_credential(access, "token", PROVIDER_NAME)
    return {"Authorization": f"Bearer {token.removeprefix('Bearer ').strip()}"}


def _build_route(access: ConnectionConfig) -> Route:
    """Return the connection's CA certificate, egress policy and client certificate.

    The egress policy allows the in-cluster API server only if the portal uses its own pod's service account.
    """
    certificate = str(access.credentials.get("certificate") or "")
    try:
        ca_certificate = certificates.extract_ca_pem(certificate) if certificate.strip() else ""
    except certificates.InvalidCertificateError as error:
        raise MisconfiguredError(f"{error} Update the certificate in the connection.") from None

    cluster_endpoint = get_in_cluster_endpoint()
    policy = None
    uses_pod_token = access.credentials.get("own")
    if uses_pod_token and cluster_endpoint and access.base_url == _build_url(cluster_endpoint):
        policy = EgressPolicy(endpoints=(cluster_endpoint,))

    # Omit the client certificate if there is a token: the API server would prefer the certificate and ignore the token.
    has_token = access.credentials.get("token") or cloud_credentials.is_in_use(access)
    client_certificate = "" if has_token else access.credentials.get("client_certificate")
    return Route(ca_certificate, policy, client_certificate=str(client_certificate or ""))


class KubernetesApiClient(ApiClient):
    """Encodes JSON as Go does, because the API server's JSON Patch `test` compares strings in their encoded form."""

    def build_request(
        self, access: ConnectionConfig, method: str, path: str, query: Query | None = None, **kwargs: Any
    ) -> Request:
        request = super().build_request(access, method, path, query, **kwargs)
        if kwargs.get("body") is None:
            return request
        text = json.dumps(kwargs["body"], separators=(",", ":"), ensure_ascii=False).translate(GO_JSON_ESCAPES)
        return replace(request, body=text.encode(errors="backslashreplace"))  # a lone surrogate stays a JSON escape


API = KubernetesApiClient(PROVIDER_NAME, "", _build_auth_headers, self_hosted=True, route=_build_route)


def get_in_cluster_endpoint() -> Endpoint | None:
    """Return the API server's host and port if the portal runs inside a cluster, otherwise None."""
    #: KUBERNETES_SERVICE_HOST, KUBERNETES_SERVICE_PORT [providers]: The cluster that the portal runs in, for
    #: connections that have no API URL. Default: Set by Kubernetes.
    host = os.environ.get("KUBERNETES_SERVICE_HOST", "")
    port = os.environ.get("KUBERNETES_SERVICE_PORT", "443")
    if not host or not port.isdecimal():
        return None
    has_pod_token = (SERVICE_ACCOUNT_DIR / "token").exists()
    return Endpoint(host, int(port)) if has_pod_token else None


def uses_pod_identity(access: ConnectionConfig) -> bool:
    """Return whether the connection has no runner, URL or credentials, and so uses the pod's service account."""
    return not (access.runner or access.base_url or has_own_credentials(access))


def has_own_credentials(access: ConnectionConfig) -> bool:
    has_secret = access.credentials.get("token") or access.credentials.get("client_certificate")
    return bool(has_secret) or cloud_credentials.is_in_use(access)


def get_cluster_id(access: ConnectionConfig) -> str:
    """Return the normalised URL of the API server. An in-cluster URL is qualified by the runner that resolves it."""
    if access.runner:
        return qualify_cluster_url(access.base_url or IN_CLUSTER_URL, access.runner.runner_id)
    return normalise_url(access.base_url)


def resolve_config(access: ConnectionConfig) -> ConnectionConfig:
    """Return the config unchanged, or with the pod's service account if it has neither a URL nor credentials.

    With a runner, the URL defaults to the runner's own cluster. Raises NotSentError if the service account is needed
    and unavailable.
    """
    if access.runner:
        return replace(access, base_url=access.base_url or IN_CLUSTER_URL)
    if not uses_pod_identity(access):
        return access
    cluster_endpoint = get_in_cluster_endpoint()
    if cluster_endpoint is None:
        raise MisconfiguredError(
            "The connection has no API URL or token, and the portal is not running in a cluster. "
            "Paste a kubeconfig, or enter the API server URL and a service account token."
        )
    try:
        token = (SERVICE_ACCOUNT_DIR / "token").read_text()
        ca_certificate = (SERVICE_ACCOUNT_DIR / "ca.crt").read_text()
    except OSError as error:
        raise NotSentError(f"Could not read the pod's service account credentials ({error.strerror}).") from None
    return replace(
        access,
        base_url=_build_url(cluster_endpoint),
        credentials={"token": token, "certificate": ca_certificate, "own": True},  # "own" marks the pod's credentials
    )


def get_json(access: ConnectionConfig, path: str, query: Query | None = None, **kwargs: Any) -> Any:
    """Return the JSON at `path`. Raises ProviderError (AccessDeniedError for a permanent rejection)."""
    response = send_read(access, path, query, **kwargs)
    if not response.ok:
        raise API.build_read_error(resolve_config(access), response, _describe_path(path))
    return response.json()


def read_optional(access: ConnectionConfig, path: str) -> Any:
    """Return the object at `path`, or None on a 404. Raises ProviderError (AccessDeniedError if permanent)."""
    response = send_read(access, path)
    if response.status == 404:
        return None
    if not response.ok:
        raise API.build_read_error(resolve_config(access), response, _describe_path(path))
    return response.json()


def is_allowed(
    access: ConnectionConfig,
    namespace: str,
    verb: str,
    group: str,
    resource: str,
    name: str = "",
    subresource: str = "",
) -> bool:
    """Return whether RBAC allows the service account a request. Raises ProviderError."""
    attributes = {"namespace": namespace, "verb": verb, "group": group, "resource": resource, "name": name}
    review = {
        "apiVersion": "authorization.k8s.io/v1",
        "kind": "SelfSubjectAccessReview",
        "spec": {"resourceAttributes": {**attributes, "subresource": subresource}},
    }
    answer = get_json(access, REVIEWS, method="POST", body=review)
    return dig(answer, "status", "allowed") is True


def send_read(access: ConnectionConfig, path: str, query: Query | None = None, **kwargs: Any) -> Response:
    """Send a read request and return the response, whatever its status. Raises ProviderError."""
    return API.read(resolve_config(access), path, query, **kwargs)


def list_items(access: ConnectionConfig, path: str, query: Query | None = None) -> list[dict[str, Any]]:
    """Return the items of a list resource. Raises ProviderError."""
    items = dig(get_json(access, path, query), "items")
    return items if isinstance(items, list) else []


def patch(access: ConnectionConfig, attempt: AttemptContext, path: str, operations: list[PatchOperation]) -> Response:
    """Send a JSON Patch, which applies only if its `test` operations pass.

    For an object that the team deploys, use `field_ownership.patch`. Raises NotSentError or ResponseLostError.
    """
    query = {"fieldManager": FIELD_MANAGER}
    return API.mutate(
        resolve_config(access), attempt, "PATCH", path, query, body=operations, headers=JSON_PATCH_HEADERS
    )


def merge_patch(
    access: ConnectionConfig, attempt: AttemptContext, path: str, changes: Mapping[str, object]
) -> Response:
    """Send a JSON Merge Patch. An unknown field is an error. Raises NotSentError or ResponseLostError."""
    query = {"fieldManager": FIELD_MANAGER, "fieldValidation": "Strict"}
    return API.mutate(resolve_config(access), attempt, "PATCH", path, query, body=changes, headers=MERGE_PATCH_HEADERS)


def extract_error_text(access: ConnectionConfig, response: Response) -> str:
    """Return the API server's error message, redacted, or ""."""
    return API.extract_error_text(resolve_config(access), response)


def build_annotation_patch(
    annotations: Mapping[str, str] | None, updates: Mapping[str, str | None]
) -> list[PatchOperation]:
    """Return JSON Patch operations that merge `updates` into the annotations. A value of None removes one."""
    operations: list[PatchOperation] = []
    adds_annotations = any(value is not None for value in updates.values())
    if adds_annotations and not annotations:  # JSON Patch does not create missing parents
        operations.append({"op": "add", "path": "/metadata/annotations", "value": {}})
    for name, value in updates.items():
        escaped_name = name.replace("~", "~0").replace("/", "~1")  # JSON Pointer escapes
        path = f"/metadata/annotations/{escaped_name}"
        if value is not None:
            operations.append({"op": "add", "path": path, "value": value})
        elif name in (annotations or {}):
            operations.append({"op": "remove", "path": path})
    return operations


def is_valid_name(name: object) -> bool:
    """Return True if the value is a valid Kubernetes name, which is safe to use in a path."""
    return bool(re.fullmatch(rf"[a-z0-9]([a-z0-9.-]{{0,{MAX_NAME_LENGTH - 2}}}[a-z0-9])?", str(name or "")))


def require_valid_name(value: object, description: str) -> str:
    """Return a valid Kubernetes name for use in a path. Raises ProviderError otherwise."""
    name = str(value or "").strip()
    if not is_valid_name(name):
        raise ProviderError(
            f"“{sanitise_text(name)}” is not valid as {description}. Use only lowercase letters, digits, “-” and “.”."
        )
    return name


def _build_url(endpoint: Endpoint) -> str:
    host, port = endpoint
    return f"https://[{host}]:{port}" if ":" in host else f"https://{host}:{port}"


def _describe_path(path: str) -> str:
    """Describe an API path for messages, such as “deployments web in namespace shop”."""
    _, _, namespaced_path = path.partition("/namespaces/")
    namespace, *resource_segments = namespaced_path.split("/")
    if not resource_segments:
        return path
    return f"{' '.join(resource_segments)} in namespace {namespace}"
