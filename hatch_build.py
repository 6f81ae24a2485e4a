"""Hatch build hook that pins the package's dependencies to the tested versions in requirements.lock."""

import re
from pathlib import Path
from typing import Any

from hatchling.metadata.plugin.interface import MetadataHookInterface

PINNED_REQUIREMENT_RE = re.compile(r"^([\w.\[\],-]+==[^\s;]+(?: ; [^\\]+?)?) \\$", re.MULTILINE)


class LockedDependenciesHook(MetadataHookInterface):
    """Metadata hook that applies to every installation method: wheel, directory or Git URL."""

    def update(self, metadata: dict[str, Any]) -> None:
        """Set `dependencies` from requirements.lock."""
        metadata["dependencies"] = PINNED_REQUIREMENT_RE.findall(
            (Path(self.root) / "locks/requirements.lock").read_text()
        )
