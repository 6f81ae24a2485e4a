"""Which workload a connection is about, and what the cluster says of it."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from apps.providers.adapters.kubernetes import client
from rollback_portal.sdk.contract import Access, ProviderError
from rollback_portal.sdk.outcomes import dig, quoted


@dataclass(frozen=True)
class Kind:
    """A kind of workload: how people and addresses call it."""

    name: str
    title: str
    plural: str
    short: str
    group: str = "/apis/apps/v1"

    @property
    def api(self) -> str:
        """The name of its group, as roles and manifests have it."""
        return self.group.split("/")[2]


DEPLOYMENT = Kind("deployment", "Deployment", "deployments", "deploy")
STATEFUL_SET = Kind("statefulset", "StatefulSet", "statefulsets", "sts")
DAEMON_SET = Kind("daemonset", "DaemonSet", "daemonsets", "ds")
ROLLOUT = Kind("rollout", "Rollout", "rollouts", "ro", "/apis/argoproj.io/v1alpha1")  # of Argo Rollouts
KINDS = (DEPLOYMENT, STATEFUL_SET, DAEMON_SET, ROLLOUT)
HELM = Kind("helm", "Helm release", "releases", "release")  # no object of the cluster: its records are Secrets


@dataclass(frozen=True)
class Place:
    """One workload of a namespace."""

    kind: Kind
    namespace: str
    name: str

    def __str__(self) -> str:
        return f"{self.kind.name}/{self.name}"

    @property
    def path(self) -> str:
        """Where the API server has it."""
        return f"{self.kind.group}/namespaces/{self.namespace}/{self.kind.plural}/{self.name}"

    def beside(self, plural: str, group: str = "/apis/apps/v1") -> str:
        """Return where other things of the same namespace are."""
        return f"{group}/namespaces/{self.namespace}/{plural}"


def place_of(access: Access) -> Place:
    """Return the workload that the settings name, in any of the ways that kubectl takes. Raises ProviderError."""
    text = str(access.settings.get("workload") or "").strip()
    kind, slash, name = text.replace(" ", "/", 1).rpartition("/")
    namespace = client.name_of(access.settings.get("namespace"), "a namespace")
    return Place(kind_called(kind) if slash else DEPLOYMENT, namespace, client.name_of(name, "the name of a workload"))


def kind_called(word: str) -> Kind:
    """Return the kind that a word means: deployment, Deployments, deploy, deployment.apps. Raises ProviderError."""
    plain = word.strip().lower().partition(".")[0]
    found = next((kind for kind in (*KINDS, HELM) if plain in (kind.name, kind.plural, kind.short)), None)
    if found is None:
        names = ", ".join(f"{kind.name}/NAME" for kind in (*KINDS, HELM))
        raise ProviderError(f"“{quoted(word)}” is no workload that can be rolled back. Write one of: {names}.")
    return found


@dataclass(frozen=True)
class Workload:
    """A workload as the API server tells it.

    `template_of` is the Deployment whose pod template it uses, where it has none of its own (Argo's `workloadRef`).
    """

    place: Place
    body: dict[str, Any]
    template_of: Workload | None = None

    @property
    def uid(self) -> str:
        """What no other workload ever had, not even one of the same name."""
        return str(dig(self.body, "metadata", "uid") or "")

    @property
    def template(self) -> dict[str, Any]:
        """What its pods are made from."""
        return dig(self.holder.body, "spec", "template") or {}

    @property
    def holder(self) -> Workload:
        """What has to be changed for other pods."""
        return self.template_of or self

    @property
    def noticed(self) -> bool:
        """Whether its controller has seen the last change."""
        seen = [(dig(self.body, "status", "observedGeneration"), self)]
        if self.template_of:
            seen.append((dig(self.body, "status", "workloadObservedGeneration"), self.template_of))
        return all(int(told or 0) >= int(dig(one.body, "metadata", "generation") or 0) for told, one in seen)

    @property
    def annotations(self) -> dict[str, str]:
        """The notes on it."""
        return dig(self.body, "metadata", "annotations") or {}

    @property
    def labels(self) -> dict[str, str]:
        """The labels on it."""
        return dig(self.body, "metadata", "labels") or {}

    @property
    def paused(self) -> bool:
        """Whether a changed template waits until somebody goes on with the rollout."""
        return dig(self.body, "spec", "paused") is True

    @property
    def replicas(self) -> int:
        """How many pods it is to have; a DaemonSet has one on each fitting node."""
        if self.place.kind is DAEMON_SET:
            return int(dig(self.body, "status", "desiredNumberScheduled") or 0)
        wanted = dig(self.body, "spec", "replicas")
        return 1 if wanted is None else int(wanted)

    @property
    def selector(self) -> str:
        """How its pods and revisions are asked for."""
        chosen = dig(self.body, "spec", "selector") or dig(self.holder.body, "spec", "selector") or {}
        terms = [f"{name}={value}" for name, value in (chosen.get("matchLabels") or {}).items()]
        return ",".join(terms + [_term(one) for one in chosen.get("matchExpressions") or []])


def workload(access: Access) -> Workload:
    """Return the workload that the connection is about. Raises ProviderError."""
    return read(access, place_of(access))


def read(access: Access, place: Place) -> Workload:
    """Return one workload of the cluster. Raises ProviderError."""
    if place.kind is HELM:
        raise ProviderError(
            f"{place} is a whole release, not a workload. Make a connection to deployment/NAME for that."
        )
    answer = client.ask(access, place.path)
    if answer.status == 404:
        raise ProviderError(
            f"There is no {place} in the namespace {place.namespace}. Look at both names in the connection."
        )
    body = answer.json() if answer.ok else None
    if not isinstance(body, dict):
        raise client.API.unreadable(client.reached(access), answer, f"{place} in the namespace {place.namespace}")
    return Workload(place, body, _template_of(access, place, dig(body, "spec", "workloadRef")))


def _template_of(access: Access, place: Place, named: Any) -> Workload | None:
    """Return the Deployment that a Rollout names instead of a template, or None. Raises ProviderError."""
    if not named:
        return None
    kind, name = str(dig(named, "kind")), client.name_of(dig(named, "name"), "the name of a workload")
    if kind != DEPLOYMENT.title:
        raise ProviderError(
            f"{place} takes its pods from {quoted(kind)}/{name}. The portal can change only those of a Deployment."
        )
    return read(access, Place(DEPLOYMENT, place.namespace, name))


def _term(expression: dict[str, Any]) -> str:
    """Return one of the selector's expressions as a query has it."""
    key, values = expression.get("key", ""), ",".join(expression.get("values") or [])
    written = {"In": f"{key} in ({values})", "NotIn": f"{key} notin ({values})", "DoesNotExist": f"!{key}"}
    return written.get(str(expression.get("operator")), str(key))
