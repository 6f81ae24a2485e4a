"""Describes a Compose project's releases for the portal."""

from __future__ import annotations

from collections.abc import Mapping

from rollback_portal.runner.compose.configuration import format_variable_names
from rollback_portal.runner.compose.history import History, Release
from rollback_portal.runner.compose.image_identity import describe_lost_image


def serialise_release(release: Release, history: History, local_images: Mapping[str, str]) -> dict[str, object]:
    """Describe a release. It is available if each of its images is on this host or can be pulled."""
    main_image = release.main_image
    main_digest, *other_digests = main_image.hashes
    images = [main_image, *release.images.values()]  # repeats the main image, to put it first in `images_to_pull`
    absent_images = [image for image in images if image.id not in local_images]
    pullable_digests = [image.pullable_digests[0] for image in absent_images if image.pullable_digests]
    lost_image = next((image for image in absent_images if not image.pullable_digests), None)
    configurations = history.configurations
    return {
        "reference": release.reference,
        "version": release.version,
        # CI never sees our reference, so the version names the release that ran last with it.
        "aliases": [release.version] if history.get(release.version) == release else [],
        "configuration": release.configuration if release.configuration in configurations.snapshots else "",
        "differing_variables": format_variable_names(
            configurations.compare(configurations.running_id, release.configuration), history.literal_names
        ),
        "created_at": release.created_at,
        "commit": main_image.commit,
        "image_digest": main_digest,
        "other_digests": other_digests,
        "available": lost_image is None,
        "unavailable_reason": describe_lost_image(lost_image) if lost_image else "",
        "needs_download": bool(absent_images),
        "images_to_pull": list(dict.fromkeys(pullable_digests)),  # without duplicates
        "served": release.has_served,
        "never_healthy": release.never_healthy,
    }
