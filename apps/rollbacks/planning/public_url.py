"""Removes the checks that need a public URL from the plan of an environment that has none."""

from __future__ import annotations

from dataclasses import replace

from apps.core.exceptions import InvalidInputError
from apps.deployments.models import Environment
from apps.playbooks.definition import CheckStep, Definition, Step, iter_nested_names, label_placeholders
from apps.rollbacks.planning.applicable_steps import OmittedStep, StepSelection


def skip_url_checks(definition: Definition, environment: Environment) -> StepSelection:
    """If the environment has no public URL, return the playbook without the checks that need one, and list those.

    Raises `InvalidInputError` if that would drop an approval or leave no step.
    """
    if environment.public_url:
        return StepSelection(definition, [])
    reason = f"{environment} has no public URL"
    follow_up_checks = [check for stage in definition.verification for check in stage.checks]
    skipped = [step for step in (*definition.steps, *follow_up_checks) if _needs_public_url(step)]
    runnable_steps = tuple(step for step in definition.steps if not _needs_public_url(step))
    leaves_no_step = not runnable_steps
    for check in skipped:
        cannot_be_skipped = check.approvals or leaves_no_step
        if cannot_be_skipped:
            obstacle = "it requires an approval" if check.approvals else "the playbook has no other step that can run"
            raise InvalidInputError(
                f"“{label_placeholders(check.name)}” cannot run because {reason}, and cannot be skipped because "
                f"{obstacle}. Enter a public URL or select another playbook.",
                code="public_url_required",
                field="playbook",
            )

    stages = []
    for stage in definition.verification:
        runnable_checks = tuple(check for check in stage.checks if not _needs_public_url(check))
        stages.append(replace(stage, checks=runnable_checks))
    omitted = [OmittedStep(check.name, reason) for check in skipped]
    return StepSelection(replace(definition, steps=runnable_steps, verification=tuple(stages)), omitted)


def skipped_check_warnings(environment: Environment, skipped: list[OmittedStep], *, moves_traffic: bool) -> list[str]:
    """Warn about each skipped check, and if the live version cannot be confirmed over HTTP after traffic moves."""
    warnings = [
        f"The check “{label_placeholders(check.name)}” will be skipped: {check.reason}."
        for check in dict.fromkeys(skipped)
    ]
    has_version_endpoint = bool(environment.version_endpoint)
    if moves_traffic and has_version_endpoint and not environment.public_url:
        warnings.append(f"The live version cannot be verified externally: {environment} has no public URL.")
    return warnings


def _needs_public_url(step: Step) -> bool:
    if not isinstance(step, CheckStep):
        return False
    check = step.check
    if not check.use and not check.url:  # without a provider or a URL of its own, it requests the public URL
        return True
    placeholder_names = iter_nested_names([check.url, check.parameters])
    return "environment.url" in placeholder_names
