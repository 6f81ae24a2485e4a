"""Find the workloads that a token reaches, each with the public address that leads to it."""

from __future__ import annotations

import base64
import binascii
import json
from collections.abc import Iterable, Sequence
from typing import Any
from urllib.parse import quote

from apps.providers.adapters.kubernetes import client, images
from apps.providers.adapters.kubernetes.workloads import KINDS, ROLLOUT, Kind
from rollback_portal.sdk.capabilities.discovery import MOST_PLACES, Place
from rollback_portal.sdk.contract import Access, ProviderError
from rollback_portal.sdk.outcomes import dig

SYSTEM = ("kube-system", "kube-public", "kube-node-lease")
INGRESSES, SERVICES = "/apis/networking.k8s.io/v1", "/api/v1"


def places(access: Access) -> Sequence[Place]:
    """Return the workloads by name: of the whole cluster, or of the token's own namespace. Raises ProviderError."""
    found = [(kind, one) for kind in KINDS for one in _all_of(access, kind)]
    own = [(kind, one) for kind, one in found if dig(one, "metadata", "namespace") not in SYSTEM]
    namespaces = {str(dig(one, "metadata", "namespace")) for _, one in own}
    doors = {namespace: _doors(access, namespace) for namespace in sorted(namespaces)[:MOST_PLACES]}
    known = [_place(kind, one, doors.get(str(dig(one, "metadata", "namespace")), [])) for kind, one in own]
    return sorted(known, key=lambda place: (not place.address, place.name, place.belongs_to))[:MOST_PLACES]


def _all_of(access: Access, kind: Kind) -> list[Any]:
    """Return the workloads of a kind. There are no Rollouts where Argo's kinds are unknown to the cluster or Role."""
    query = {"limit": MOST_PLACES}
    everywhere = client.ask(access, f"{kind.group}/{kind.plural}", query)
    if everywhere.ok:
        return list(dig(everywhere.json(), "items") or [])
    try:
        if everywhere.status != 403:
            raise client.API.unreadable(client.reached(access), everywhere, "The list of workloads")
        return client.listed(access, f"{kind.group}/namespaces/{_own_namespace(access)}/{kind.plural}", query)
    except ProviderError:
        if kind is ROLLOUT:
            return []
        raise


def _own_namespace(access: Access) -> str:
    """Return the namespace of the service account, as its token tells it. Raises ProviderError."""
    token = str(client.reached(access).credentials.get("token") or "")
    try:
        payload = token.split(".")[1]
        claims = json.loads(base64.urlsafe_b64decode(payload + "=" * (-len(payload) % 4)))
    except (IndexError, binascii.Error, ValueError):
        claims = None
    name = dig(claims, "kubernetes.io", "namespace") or dig(claims, "kubernetes.io/serviceaccount/namespace")
    if not name:
        raise ProviderError(
            "The token may not list the workloads of the cluster, and is not that of a service account. Make the "
            "connection under Connections, where its namespace and workload can be entered."
        )
    return client.name_of(name, "a namespace")


def _doors(access: Access, namespace: str) -> list[tuple[dict[str, str], str]]:
    """Return for each service with an address the labels of its pods, and the address. Nothing where that is hidden."""
    try:
        services = client.listed(access, f"{SERVICES}/namespaces/{namespace}/services")
        ingresses = client.listed(access, f"{INGRESSES}/namespaces/{namespace}/ingresses")
    except ProviderError:
        return []  # the address can be entered by hand
    chosen = {str(dig(one, "metadata", "name")): dig(one, "spec", "selector") or {} for one in services}
    return [(chosen[name], url) for one in ingresses for name, url in _addresses(one) if chosen.get(name)]


def _addresses(ingress: Any) -> Iterable[tuple[str, str]]:
    """Yield the services to which an ingress leads, each with its address; the shortest path first."""
    secured = {host for one in dig(ingress, "spec", "tls") or [] for host in dig(one, "hosts") or []}
    for rule in dig(ingress, "spec", "rules") or []:
        host = str(dig(rule, "host") or "")
        if not host or "*" in host:
            continue
        scheme = "https" if host in secured else "http"
        for path in sorted(dig(rule, "http", "paths") or [], key=lambda one: len(str(dig(one, "path") or ""))):
            written = str(dig(path, "path") or "/")
            plain = "" if written == "/" or dig(path, "pathType") == "ImplementationSpecific" else quote(written)
            yield str(dig(path, "backend", "service", "name")), f"{scheme}://{host}{plain}"


def _place(kind: Kind, item: Any, doors: Sequence[tuple[dict[str, str], str]]) -> Place:
    name, namespace = (str(dig(item, "metadata", field)) for field in ("name", "namespace"))
    labels = dig(item, "spec", "template", "metadata", "labels") or {}
    address = next((url for selector, url in doors if selector.items() <= labels.items()), "")
    about = (namespace, kind.title, images.version_of(dig(item, "spec", "template"), name))
    settings = {"namespace": namespace, "workload": f"{kind.name}/{name}"}
    return Place(name, settings, address, ", ".join(filter(None, about)))
