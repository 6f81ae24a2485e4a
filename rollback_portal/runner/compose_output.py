"""Selects the parts of Compose's output that may leave the server.

Compose quotes values and fragments of them, which masking would miss. So only text of a known form is kept.
"""

from __future__ import annotations

import re
from dataclasses import replace

from rollback_portal.runner.protocol import JobResult

PROGRESS_PATTERN = re.compile(r"^ *((?:Container|Network|Volume) \S+ +[A-Z][a-z]+)", re.MULTILINE)
SAFE_ERROR_PATTERN = re.compile(
    r"^failed to (?:read|load) (?:env file )?[^\s:]+(?:: line \d+)?|^env file \S+ not found|^validating [^\s:]+"
    r"|^(?:error while interpolating|invalid interpolation format for) [\w.-]*\w"
    r"(?:[.\[\]]*: required variable \w+ is missing a value)?|^(?:go-)?yaml(?:: line \d+| load error)"
    r"|(?:open|stat) /[^\s:]+(?=: permission denied|: no such file)"
    r"|^unknown flag: --[a-z-]+|is not a docker command|no configuration file provided"
    r"|container \S+ (?:is unhealthy|exited \(\d+\))|application not healthy|Cannot connect to the Docker daemon"
    r"|port is already allocated|address already in use|executable file not found|No such image"
    r"|permission denied|no such file or directory|no space left on device",
    re.MULTILINE,
)
REDACTION_NOTE = "Its output can quote secrets, so run the command on the server to see all of it"


def list_progress(result: JobResult) -> list[str]:
    """Return the lines, such as "Container shop-web-1 Started", from a captured process."""
    return PROGRESS_PATTERN.findall(f"{result.data.get('stdout', '')}\n{result.output}")


def redact_output(result: JobResult) -> JobResult:
    """Return the result of a captured process with one line of output, which names the error if its form is known."""
    error = ": ".join(dict.fromkeys(SAFE_ERROR_PATTERN.findall(result.output)))
    return replace(result, output=f"{error or 'unrecognised error'}. {REDACTION_NOTE}", data={})
