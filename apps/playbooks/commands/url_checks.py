"""Converts a plain `curl` of a public URL to a check."""

from __future__ import annotations

import re
from urllib.parse import urlsplit

from apps.playbooks.commands.invocations import BLANK_RE, Invocation

ENVIRONMENT_URLS = ("{environment.url}", "<public URL>")  # in a playbook, and in its printout
INTERNAL_HOST_RE = re.compile(
    r"(?:^|\.)(?:localhost|local|internal|intranet|lan|corp|home|svc|test|invalid|example|arpa|private)$|^[\d.]+$"
)
OUTPUT_OPTION_RE = re.compile(r"-[fsSiILv]+|--(?:fail|silent|show-error|include|head|location|verbose)")
CHECK_SECONDS = 180


def build_url_check(invocation: Invocation) -> dict[str, object] | None:
    """Return the equivalent check, or None unless the invocation only requests a URL that the portal can reach."""
    if len(invocation.pipeline) != 1 or invocation.wrapper or invocation.is_conditional:
        return None
    operands = [word for word in invocation.words if not OUTPUT_OPTION_RE.fullmatch(word)]
    if len(operands) != 2:
        return None
    program, url = operands
    if program != "curl":
        return None

    # The URL may start with a placeholder for the environment's URL, such as `<public URL>`.
    base_url = next((prefix for prefix in ENVIRONMENT_URLS if url.startswith(prefix)), "")
    path = url.removeprefix(base_url)
    redirects_output = ">" in invocation.text.replace(base_url, "")
    if BLANK_RE.search(path) or redirects_output:
        return None
    if base_url:
        return {"path": path or "/", "within_seconds": CHECK_SECONDS}
    return {"url": url, "within_seconds": CHECK_SECONDS} if _is_public(url) else None


def _is_public(url: str) -> bool:
    """Return True for an HTTPS URL without a port or credentials, whose host name looks public."""
    try:
        parts = urlsplit(url)
        port = parts.port
    except ValueError:
        return False
    host = parts.hostname or ""
    is_plain = parts.scheme == "https" and not port and "@" not in parts.netloc
    return is_plain and "." in host and not INTERNAL_HOST_RE.search(host)
