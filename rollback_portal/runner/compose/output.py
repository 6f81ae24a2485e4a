"""An allowlist for Compose's output, which quotes fragments of secrets that masking would miss."""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import replace

from rollback_portal.runner.protocol import JobResult
from rollback_portal.runner.system.masking import MASK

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
PATH_PATTERN = re.compile(r"(?<!\S)[^\s/]*+/\S*[^\s:]")
REDACTION_NOTE = "Its output can quote secrets, so run the command on the server to see all of it"


def redact_output(result: JobResult, may_show_path: Callable[[str], bool]) -> JobResult:
    """Return the result of a captured process with `output` reduced to one line, which names any known error."""
    error = ": ".join(dict.fromkeys(SAFE_ERROR_PATTERN.findall(result.output)))
    error = PATH_PATTERN.sub(lambda path: path[0] if may_show_path(path[0]) else MASK, error)
    return replace(result, output=f"{error or 'unrecognised error'}. {REDACTION_NOTE}")
