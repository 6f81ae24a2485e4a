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
    """Convert a plain `curl URL` command to the fields of a playbook URL check. Return None for any other command.

    The URL must be public or under the environment's URL, so that the portal can reach it.
    """
    url = _extract_curl_url(invocation)
    if url is None:
        return None

    # Split "<public URL>/health" into the placeholder for the environment's URL and the path.
    placeholder = next((prefix for prefix in ENVIRONMENT_URLS if url.startswith(prefix)), "")
    path = url.removeprefix(placeholder)
    redirects_output = ">" in invocation.text.replace(placeholder, "")  # the placeholder's own ">" does not count
    has_other_placeholder = BLANK_RE.search(path)
    if has_other_placeholder or redirects_output:
        return None
    if placeholder:
        return {"path": path or "/", "within_seconds": CHECK_SECONDS}
    return {"url": url, "within_seconds": CHECK_SECONDS} if _is_public(url) else None


def _extract_curl_url(invocation: Invocation) -> str | None:
    """Return the URL if the command is just `curl URL`, apart from output options such as `-sS` and `--fail`."""
    is_direct_command = len(invocation.pipeline) == 1 and not invocation.wrapper  # no pipe, and not run through ssh
    if not is_direct_command or invocation.is_conditional:
        return None
    words = [word for word in invocation.words if not OUTPUT_OPTION_RE.fullmatch(word)]
    if len(words) != 2:
        return None
    program, url = words
    return url if program == "curl" else None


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
