"""Kubernetes: roll a workload back to a revision that the cluster keeps, and follow it until its pods are ready."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from apps.providers.adapters.kubernetes import (
    actions,
    configuration,
    discovery,
    helm,
    preflight,
    releases,
    rollback,
    stale_pods,
    workload_patches,
)
from apps.providers.adapters.kubernetes.action_kind import Way
from apps.providers.adapters.kubernetes.workloads import HELM, place_of
from rollback_portal.sdk.account_identity.account import Account, plain_address
from rollback_portal.sdk.capabilities.discovery import Place
from rollback_portal.sdk.capabilities.hosting import HostedDeployments, Live, Pinned
from rollback_portal.sdk.contract import (
    Access,
    Call,
    Field,
    Finding,
    Observation,
    Outcome,
    Proof,
    Provider,
    ProviderError,
    Sending,
    Settled,
    Verification,
)
from rollback_portal.sdk.outcomes import ends_in_an_observation, ends_in_an_outcome

WAYS: Mapping[str, Way] = {
    actions.ROLLBACK.name: rollback.WAY,
    actions.PROMOTE.name: rollback.WAY,
    actions.CUT_OFF_PAGES.name: stale_pods.WAY,
    actions.RESTART.name: workload_patches.RESTART_WAY,
    actions.SCALE.name: workload_patches.SCALE_WAY,
    actions.PAUSE_ROLLOUT.name: workload_patches.PAUSE_WAY,
    actions.RESUME_ROLLOUT.name: workload_patches.RESUME_WAY,
    actions.PUT_CONFIGURATION_BACK.name: configuration.WAY,
}
HELM_WAYS: Mapping[str, Way] = {
    actions.ROLLBACK.name: helm.WAY,
    actions.PROMOTE.name: helm.WAY,
    actions.CUT_OFF_PAGES.name: helm.LEFTOVERS,
}
HELM_SECONDS = 300.0  # one request after the other, for each object of the chart


def _way(access: Access, call: Call) -> Way:
    """Return how an action is carried out: for one workload, or for a whole release of Helm."""
    return (HELM_WAYS if _is_helm(access) else {}).get(call.action, WAYS[call.action])


def _is_helm(access: Access) -> bool:
    return place_of(access).kind is HELM


class Kubernetes(Provider):
    """A workload in a cluster. Implements `Hosting` and `Discovering`."""

    slug = "kubernetes"
    name = "Kubernetes"
    address_required = False  # inside a cluster the pod knows it
    settings = (
        Field("namespace", "Namespace", help="Where the workload is.", placeholder="shop"),
        Field(
            "workload",
            "Workload",
            help="deployment/NAME, statefulset/NAME, daemonset/NAME or rollout/NAME (Argo Rollouts); helm/NAME for a "
            "whole release of Helm.",
            placeholder="deployment/web",
        ),
    )
    credentials = (
        Field(
            "token",
            "Token of a service account",
            required=False,
            help="Leave it and the address empty where the portal runs in this cluster: it then uses its own.",
        ),
        Field(
            "certificate",
            "Certificate of the cluster",
            required=False,
            kind="lines",
            help="Its ca.crt, or certificate-authority-data of a kubeconfig file. Empty where a public one signs.",
        ),
    )
    actions = actions.ACTIONS
    roles = ("hosting",)
    support = "https://kubernetes.io/docs/tasks/debug/"

    def accounts(self, access: Access) -> tuple[Account, ...]:
        """Return the workload, however its name is written."""
        try:
            place = place_of(access)
        except ProviderError:
            return super().accounts(access)
        address = plain_address(self.address_of(access))
        return (Account.of(self.slug, address, account=f"{address} {place.namespace} {place}"),)

    def problems(self, call: Call) -> Sequence[str]:
        """Refuse a number of pods that can be none, besides what every provider checks."""
        found = super().problems(call)
        if not found and call.action == actions.SCALE.name and (text := workload_patches.scale_problem(call)):
            return (text,)
        return found

    def settle(self, access: Access, call: Call) -> Settled:
        """Say what a call means just now, and write down what it must still mean when it is sent."""
        return _way(access, call).settle(access, call)

    def signs_in_as_portal(self, access: Access) -> bool:
        """Say whether the pod's own service account is used."""
        return not access.base_url and not access.credentials.get("token")

    def places(self, access: Access) -> Sequence[Place]:
        """Return the workloads that the token reaches. Raises ProviderError."""
        return discovery.places(access)

    def check(self, access: Access) -> list[Finding]:
        """Sign in and look at everything that could stop a rollback; change nothing."""
        return preflight.findings(access)

    def deployments(self, access: Access) -> HostedDeployments:
        """Return the revisions that the cluster keeps. Raises ProviderError."""
        return (helm if _is_helm(access) else releases).deployments(access)

    def live(self, access: Access) -> Live:
        """Return which revision serves. Raises ProviderError."""
        return (helm if _is_helm(access) else releases).live(access)

    def pinned(self, access: Access) -> Pinned | None:
        """Return whether new releases wait. Raises ProviderError."""
        return (helm if _is_helm(access) else releases).pinned(access)

    @ends_in_an_observation
    def observe(self, access: Access, call: Call, sending: Sending | None = None) -> Observation:
        """Read what the workload is set to."""
        return _way(access, call).observe(access, call, sending)

    @ends_in_an_outcome
    def apply(self, access: Access, call: Call, sending: Sending) -> Outcome:
        """Make the one change; the cluster's controllers carry it out."""
        return _way(access, call).apply(access, call, sending)

    def verify(self, access: Access, call: Call, sending: Sending) -> Verification:
        """Say whether the change has come true, with a line for each pod that is not ready and why."""
        try:
            return _way(access, call).verify(access, call, sending)
        except ProviderError as error:
            return Verification(Proof.NOT_YET, str(error), (("running", str(error)),))

    def call_seconds(self, access: Access, call: Call) -> float:
        """Return how long a call may take: a release of Helm is put back object by object."""
        return (
            HELM_SECONDS
            if HELM_WAYS.get(call.action) is helm.WAY and _is_helm(access)
            else super().call_seconds(access, call)
        )

    def inverse_of(self, call: Call, baseline: Observation) -> Call | None:
        """Return the call that puts the baseline back."""
        return WAYS[call.action].inverse(call, baseline)

    def what_stays(self, call: Call) -> Sequence[str]:
        """Say what the call does not bring back."""
        return WAYS[call.action].stays

    def what_stays_for(self, access: Access, call: Call) -> Sequence[str]:
        """Return what the call does not restore, which differs between a Helm release and a single workload."""
        try:
            return _way(access, call).stays
        except ProviderError:  # invalid settings, which `settle` reports
            return self.what_stays(call)
