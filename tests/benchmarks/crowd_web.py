"""The web application, instrumented to log when each frame is rendered."""

from __future__ import annotations

import os
import time
from pathlib import Path
from typing import Any

from rollback_portal.asgi import application  # sets Django up, which the next import needs

# isort: split
from apps.timeline.live import hub

__all__ = ["application"]

_frame_log_path = Path(os.environ["CROWD_NOTES"])
_frames_for = hub.build_frames


def _render_and_log(topic: Any, news: Any) -> Any:
    """Render the frames and log the completion time."""
    frames = _frames_for(topic, news)
    if frames:
        with _frame_log_path.open("a") as log_file:
            log_file.write(f"{time.time()}\n")
    return frames


hub.build_frames = _render_and_log
