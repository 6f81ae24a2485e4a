"""Evaluates readiness only as far as the check under test."""

from unittest.mock import patch

from apps.deployments.models import Environment
from apps.readiness import evaluation


def evaluate_check(environment, name, *, is_requested=False):
    """Return one check's results. The earlier checks run too, because it may read theirs."""
    checks = list(evaluation.CHECKS.items())[: list(evaluation.CHECKS).index(name) + 1]
    with patch.object(evaluation, "CHECKS", dict(checks)):
        results = evaluation.evaluate(Environment.objects.get(pk=environment.pk), is_requested=is_requested)
    return [result for result in results if result.name == name]
