"""Reads the provider messages behind a verdict. They are internal, so the verdict's reason omits them."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from uuid import UUID

from django.db.models import F

from apps.deployments.models import PUBLIC_URL_SOURCE, Deployment, VerificationState
from apps.health.models import IS_SMOKE_TEST_FAILURE, ReleaseObservation, VerificationSample

UNSUCCESSFUL_STATES = (VerificationState.FAILED, VerificationState.INCONCLUSIVE)


def load_connection_errors(deployments: Iterable[Deployment]) -> dict[UUID, list[VerificationSample]]:
    """Return each monitoring connection's last error, for deployments whose verification failed or was inconclusive.

    The result is keyed by deployment ID. At most one query.
    """
    deployment_ids = [
        deployment.pk for deployment in deployments if deployment.verification_state in UNSUCCESSFUL_STATES
    ]
    # An observation is one verification attempt. Use the latest one that ended in the deployment's current state.
    observations = (
        ReleaseObservation.objects.filter(~IS_SMOKE_TEST_FAILURE, live_period__deployment__in=deployment_ids)
        .filter(state=F("live_period__deployment__verification_state"))
        .order_by("live_period__deployment_id", "-created_at")
        .distinct("live_period__deployment_id")
    )
    # Take the latest sample with an error message (`detail`) for each connection (`source`). Prefer a failed request to
    # missing data: in descending alphabetical order, the `problem` "source_error" comes first.
    samples = (
        VerificationSample.objects.filter(observation__in=observations.values("pk"), is_baseline=False)
        .exclude(source=PUBLIC_URL_SOURCE)
        .exclude(detail="")
        .annotate(deployment_id=F("observation__live_period__deployment"))
        .order_by("observation_id", "source", "-problem", "-measured_at")
        .distinct("observation_id", "source")
    )
    samples_by_deployment = defaultdict(list)
    for sample in samples:
        samples_by_deployment[sample.deployment_id].append(sample)
    return dict(samples_by_deployment)
