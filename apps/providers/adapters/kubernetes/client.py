"""Speak to a cluster's API server: where it is, how to sign in, whose certificate it has, and what it says.

Inside a cluster nothing has to be entered: Kubernetes gives each pod the address, the authority and a token. That token
is only ever sent to that address.
"""

from __future__ import annotations

import os
import re
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

from rollback_portal.sdk.api_client import Api, Query, credential
from rollback_portal.sdk.contract import Access, ProviderError, Sending
from rollback_portal.sdk.http_client import Answer, NotSent, Route
from rollback_portal.sdk.network import certificates
from rollback_portal.sdk.network.egress_policy import Policy
from rollback_portal.sdk.outcomes import dig, quoted

NAME = "Kubernetes"
POD_FILES = Path("/var/run/secrets/kubernetes.io/serviceaccount")  # where Kubernetes puts them into each pod
PATCH = {"Content-Type": "application/json-patch+json"}
REVIEWS = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews"
LONGEST_NAME = 253


def _sign_in(access: Access) -> Mapping[str, str]:
    token = credential(access, "token", NAME)
    return {"Authorization": f"Bearer {token.removeprefix('Bearer ').strip()}"}


def _route(access: Access) -> Route:
    given = str(access.credentials.get("certificate") or "")
    try:
        authority = certificates.authority_in(given) if given.strip() else ""
    except certificates.NoCertificate as error:
        raise NotSent(f"{error} Nothing was sent; enter it in the connection.") from None
    own = own_address()
    opened = own if own and access.base_url == _url(own) and access.credentials.get("own") else None
    return Route(authority, Policy(endpoints=(opened,)) if opened else None)


API = Api(NAME, "", _sign_in, own=True, route=_route)


def own_address() -> tuple[str, int] | None:
    """Return host and port of the cluster in which the portal itself runs, or None where it runs in none."""
    host, port = os.environ.get("KUBERNETES_SERVICE_HOST", ""), os.environ.get("KUBERNETES_SERVICE_PORT", "443")
    return (host, int(port)) if host and port.isdecimal() and (POD_FILES / "token").exists() else None


def reached(access: Access) -> Access:
    """Return the access with all that it takes: inside a cluster what Kubernetes gives the pod, else as it is.

    Raises NotSent where there is neither an address nor a cluster around us.
    """
    if access.base_url or access.credentials.get("token"):
        return access
    own = own_address()
    if own is None:
        raise NotSent(
            "The connection has no address and no token, and the portal does not run in a cluster. Nothing was sent; "
            "enter the address of the API server and the token of a service account."
        )
    try:
        token, authority = (POD_FILES / "token").read_text(), (POD_FILES / "ca.crt").read_text()
    except OSError as error:
        raise NotSent(f"What Kubernetes gives this pod cannot be read ({error.strerror}). Nothing was sent.") from None
    return replace(access, base_url=_url(own), credentials={"token": token, "certificate": authority, "own": True})


def read(access: Access, path: str, query: Query | None = None, **more: Any) -> Any:
    """Return what lies at `path`. Raises ProviderError, Denied where asking again will not help."""
    answer = ask(access, path, query, **more)
    if not answer.ok:
        raise API.unreadable(reached(access), answer, _called(path))
    return answer.json()


def read_optional(access: Access, path: str) -> Any:
    """Return the object at `path`, or None on a 404. Raises ProviderError, or Denied if a retry will not help."""
    response = ask(access, path)
    if response.status == 404:
        return None
    if not response.ok:
        raise API.unreadable(reached(access), response, _called(path))
    return response.json()


def is_allowed(
    access: Access, namespace: str, verb: str, group: str, resource: str, name: str = "", subresource: str = ""
) -> bool:
    """Return whether RBAC allows the service account a request. Raises ProviderError."""
    attributes = {"namespace": namespace, "verb": verb, "group": group, "resource": resource, "name": name}
    review = {
        "apiVersion": "authorization.k8s.io/v1",
        "kind": "SelfSubjectAccessReview",
        "spec": {"resourceAttributes": {**attributes, "subresource": subresource}},
    }
    return dig(read(access, REVIEWS, method="POST", body=review), "status", "allowed") is True


def ask(access: Access, path: str, query: Query | None = None, **more: Any) -> Answer:
    """Return the answer to a question, whatever its status. Raises ProviderError."""
    return API.read(reached(access), path, query, **more)


def listed(access: Access, path: str, query: Query | None = None) -> list[Any]:
    """Return the items of a list. Raises ProviderError."""
    items = dig(read(access, path, query), "items")
    return items if isinstance(items, list) else []


def patch(access: Access, sending: Sending, path: str, changes: list[dict[str, Any]]) -> Answer:
    """Make changes (JSON patch) if everything that they test is still so. Raises NotSent or Lost."""
    return API.change(reached(access), sending, "PATCH", path, body=changes, headers=PATCH)


def said(access: Access, answer: Answer) -> str:
    """Return what the API server says of a refusal, without secrets, or an empty text."""
    return API.said(reached(access), answer)


def annotated(annotations: Any, notes: Mapping[str, str | None]) -> list[dict[str, Any]]:
    """Return the changes that write these annotations beside those there are; None takes one away."""
    changes: list[dict[str, Any]] = []
    if not annotations and any(text is not None for text in notes.values()):
        changes.append({"op": "add", "path": "/metadata/annotations", "value": {}})
    for name, text in notes.items():
        path = f"/metadata/annotations/{name.replace('~', '~0').replace('/', '~1')}"
        if text is not None:
            changes.append({"op": "add", "path": path, "value": text})
        elif name in (annotations or {}):
            changes.append({"op": "remove", "path": path})
    return changes


def name_of(value: Any, what: str) -> str:
    """Return a name of Kubernetes for a path. Raises ProviderError for a text that can be none."""
    text = str(value or "").strip()
    if not re.fullmatch(rf"[a-z0-9]([a-z0-9.-]{{0,{LONGEST_NAME - 2}}}[a-z0-9])?", text):
        raise ProviderError(
            f"“{quoted(text)}” cannot be {what}: Kubernetes knows lower-case letters, digits, “-” and “.” only."
        )
    return text


def _url(address: tuple[str, int]) -> str:
    host, port = address
    return f"https://[{host}]:{port}" if ":" in host else f"https://{host}:{port}"


def _called(path: str) -> str:
    """Return how a sentence calls what lies at a path: “deployments web” of /apis/apps/v1/namespaces/shop/…"""
    parts = path.partition("/namespaces/")[2].split("/")
    return f"{' '.join(parts[1:])} in the namespace {parts[0]}" if parts[1:] else path
