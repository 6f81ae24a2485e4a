"""Decides which task definition deploys a release, after checking its image in the history and in Amazon ECR."""

from __future__ import annotations

from dataclasses import dataclass, field

from rollback_portal.adapters.aws_ecs.client import Json
from rollback_portal.adapters.aws_ecs.releases import ServiceDetails
from rollback_portal.adapters.aws_ecs.task_definitions import get_container
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError
from rollback_portal.sdk.image_names import split_image
from rollback_portal.sdk.outcomes import sanitise_text
from rollback_portal.sdk.shared.ecr import fetch_tags
from rollback_portal.sdk.shared.hosting import Goal


@dataclass(frozen=True)
class Target:
    """The task definition to deploy. With a `copy_reason`, a copy of it is deployed instead."""

    definition: Json = field(repr=False)
    copy_reason: str = ""
    warning: str = ""
    refusal: str = ""
    has_moved_tag: bool = False


def choose_target(access: ConnectionConfig, details: ServiceDetails, goal: Goal) -> Target:
    """Return the task definition to deploy for a release: its most recently deployed one, preferably active."""
    definitions = details.list_definitions(goal.reference)  # most recently deployed first
    if not definitions:
        return Target({}, refusal=f"The task definition of {goal.label} has been deleted.")
    active_definitions = [candidate for candidate in definitions if candidate["status"] == "ACTIVE"]
    definition = active_definitions[0] if active_definitions else definitions[0]
    return _check_definition(access, details, goal, definition)


def _check_definition(access: ConnectionConfig, details: ServiceDetails, goal: Goal, definition: Json) -> Target:
    """Return how to deploy the release with this task definition: as it is, as a copy, or not at all.

    A copy is needed if the definition is inactive, or if its image tag has moved and must be replaced by a digest.
    """
    image = get_container(definition["containerDefinitions"], details.container_name)["image"]
    repository, tag, digest_in_definition = split_image(image)
    tag = tag or "latest"
    release_digest = goal.release.image_digest

    # Either the deployment history or the registry can show that the tag no longer points to the release's image.
    digests_deployed_with_tag = [
        rollout.digest for rollout in details.rollouts if rollout.image == image and rollout.digest
    ]
    has_tag_moved = bool(digests_deployed_with_tag) and digests_deployed_with_tag[-1] != release_digest
    warning = ""
    try:
        registry_tags = fetch_tags(access, repository, tag=tag, digest=release_digest)
    except ProviderError as error:  # an unreadable registry must not block a rollback
        warning = f"The portal could not confirm that the image still exists and has the same tag. {error}"
    else:
        if registry_tags is None:
            return Target(definition, refusal=f"The image of {goal.label} is no longer available in Amazon ECR.")
        has_tag_moved = has_tag_moved or tag not in registry_tags
    if not release_digest:
        warning = f"ECS recorded no digest for {goal.label}, so its tag may now name another image. {warning}".strip()

    copy_reason = ""
    can_replace_tag = bool(release_digest) and not digest_in_definition
    must_deploy_by_digest = has_tag_moved and can_replace_tag
    if must_deploy_by_digest:
        copy_reason = f"The tag “{sanitise_text(tag)}” no longer names the image of {goal.label}."
    elif definition["status"] != "ACTIVE":
        copy_reason = f"The task definition of {goal.label} is inactive."
    return Target(definition, copy_reason, warning, has_moved_tag=must_deploy_by_digest)
