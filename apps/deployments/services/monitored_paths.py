"""Parses the paths that an environment monitors, which people paste from notes, logs and code."""

from __future__ import annotations

import re
from collections.abc import Sequence
from urllib.parse import unquote

from django.utils.encoding import iri_to_uri

from apps.core.exceptions import InvalidInputError
from apps.core.parsing.name_lists import LIST_MARKER_RE, split_lines
from apps.core.parsing.text import clean_name
from apps.core.parsing.whitespace import excerpt
from apps.deployments.models import MAX_PATH_LENGTH, MAX_PATHS, MonitoredPath
from rollback_portal.sdk.network.egress_policy import encode_domain

PATHS_FIELD = "monitoring.paths"
MAX_PATH_INPUT_LENGTH = 1000  # a full URL is longer than its path
COMMENT_RE = re.compile(r"^#(?!!?/).*|^```\w*$|(?: #|(?:^| )// ).*")
ENTRY_RE = re.compile(
    r"""
    (?:(?i:GET)[ ])?
    (?: \[[^\[\]]*+\]\((?P<link>[^\s()]++)\)
      | ["'`“‘<](?:GET[ ])?(?P<quoted>[^"'`“”‘’<>]++)["'`”’>]
      | (?P<before_separator>[^\s?,;]++)[,;](?=/|https?://)
      | (?P<plain>[^\s,;](?:\S*[^\s,;])?)
    )
    """,
    re.VERBOSE,
)
ABSOLUTE_PATH_RE = re.compile(r'(?:/|https?://)[^"`“”?]*(?:\?.*)?|\?.*|', re.IGNORECASE)
# Excludes a list number and a host name.
RELATIVE_PATH_RE = re.compile(r"(?!\d+\.(?!\d)|[\w.-]+\.[a-z]{2,}/)[.@~]?\w[\w.~%-]*(?:[/?#]\S*)?")
# In a pasted list, these are more likely a path with its description, and a heading.
AMBIGUOUS_PATH_RE = re.compile(r"/\S*(?: \w[^\s:]*)+|[A-Z]\w*")


def clean_paths(entries: Sequence[str | MonitoredPath], public_url: str) -> tuple[str, ...]:
    """Return distinct, percent-encoded paths relative to the public URL. Raises InvalidInputError.

    A string is an API value, so an ambiguous one is taken as a path. Such a line in the form is refused.
    """
    paths = []
    for entry in entries:
        if isinstance(entry, str) and AMBIGUOUS_PATH_RE.fullmatch(entry):
            paths.append(clean_path(entry, public_url))
            continue
        for line in split_lines(entry if isinstance(entry, str) else entry.path):
            paths += _parse_line(line, public_url)
    if len(set(paths)) > MAX_PATHS:
        raise InvalidInputError(f"At most {MAX_PATHS} paths can be monitored.", field=PATHS_FIELD)
    return tuple(dict.fromkeys(paths))


def _parse_line(line: str, public_url: str) -> list[str]:
    text = COMMENT_RE.sub("", LIST_MARKER_RE.sub("", line))
    entries = ["".join(groups) for groups in ENTRY_RE.findall(text)]
    is_relative_path = len(entries) == 1 and RELATIVE_PATH_RE.fullmatch(entries[0])
    are_absolute = all(ABSOLUTE_PATH_RE.fullmatch(_remove_public_url(entry, public_url)) for entry in entries)
    if not are_absolute and (not is_relative_path or AMBIGUOUS_PATH_RE.fullmatch(text)):
        raise InvalidInputError(
            f"“{excerpt(line)}” is not a path. Enter one such as /api/orders, which is checked with GET. "
            "Put “#” before a comment, and write a space as %20.",
            field=PATHS_FIELD,
        )
    return [clean_path(entry, public_url) for entry in entries]


def clean_path(entry: str, public_url: str) -> str:
    """Return one percent-encoded path relative to the public URL. Raises InvalidInputError."""
    entry = clean_name(entry, PATHS_FIELD, limit=MAX_PATH_INPUT_LENGTH).partition("#")[0]
    path = _remove_public_url(entry, public_url)
    route = unquote(path.partition("?")[0])
    if route.startswith("//") or "://" in route:
        raise InvalidInputError(
            f"“{entry}” is not under the public URL. Enter a path such as /api/orders.", field=PATHS_FIELD
        )
    if "\\" in route or ".." in route.split("/"):
        raise InvalidInputError(f"“{entry}” must not contain a backslash or “..”.", field=PATHS_FIELD)
    path = iri_to_uri("/" + path.removeprefix("/"))
    if len(path) > MAX_PATH_LENGTH:
        raise InvalidInputError(
            f"A path must be at most {MAX_PATH_LENGTH} characters after percent-encoding.", field=PATHS_FIELD
        )
    return path


def _remove_public_url(entry: str, public_url: str) -> str:
    """Return what follows the public URL in the entry, or else the entry. The scheme and "www." may differ."""
    if not public_url:
        return entry
    site = re.escape(public_url.partition("://")[2].removeprefix("www."))
    return re.sub(rf"^(https?://)?(www\.)?{site}(?=[/?]|$)", "", encode_domain(entry), flags=re.IGNORECASE)
