"""The temporary Compose file with which a rollback runs `up`."""

from __future__ import annotations

import json
from collections.abc import Collection, Mapping

from rollback_portal.runner.compose.kept_resources import KeptResources


def build_up_override(images: Mapping[str, str], resources: KeptResources, without_hooks: Collection[str]) -> str:
    """Return the file's text, or "" if nothing is overridden. `images` pins services to image names."""
    services: dict[str, list[str]] = {}
    for service, image in images.items():
        services.setdefault(service, []).append(f"image: {json.dumps(image)}")
    for service, attachments in resources.attachments.items():
        services.setdefault(service, []).append(f"networks: !override {json.dumps(attachments)}")
    for service in without_hooks:
        services.setdefault(service, []).append("pre_start: !reset null")

    lines = ["services:"] if services else []
    for service, settings in services.items():
        lines += [f"  {json.dumps(service)}:", *(f"    {setting}" for setting in settings)]
    for section, names in (("networks", resources.networks), ("volumes", resources.volumes)):
        if names:
            lines.append(f"{section}:")
        for key, name in names.items():
            lines.append(f"  {json.dumps(key)}: !override {json.dumps({'name': name, 'external': True})}")
    return "\n".join(lines)
