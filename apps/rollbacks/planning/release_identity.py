"""Adds a deployment's identity to the steps that act on it, because its reference may be reused or its tag moved."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from apps.deployments.models import Deployment
from apps.rollbacks.planning.provider_state import PartReading

IDENTITY_PARAMETERS = ("immutable_id", "image_digest")  # named after the fields of `Deployment`


def add_identity_parameters(readings: Iterable[PartReading], deployments: Iterable[Deployment | None]) -> None:
    """Add the immutable ID and image digest, if known, to each hosting call that targets one of these deployments."""
    by_reference = {deployment.reference: deployment for deployment in deployments if deployment}
    for reading in readings:
        deployment = by_reference.get(str(reading.call.parameters.get("deployment")))
        if deployment is None or reading.spec["role"] != "hosting":
            continue
        accepted_names = {parameter.name for parameter in reading.provider.action(reading.call.action).parameters}
        identity = {}
        for name in IDENTITY_PARAMETERS:
            if name in accepted_names and getattr(deployment, name):
                identity[name] = getattr(deployment, name)
        if identity:
            parameters = {**reading.call.parameters, **identity}
            reading.spec["parameters"] = parameters
            reading.call = replace(reading.call, parameters=parameters)
