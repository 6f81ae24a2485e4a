"""The parser for settings that are URLs. They can contain passwords, so no error quotes any part of one.

urllib, libpq, redis-py and Kombu disagree about unencoded characters, and some quote them in errors. Give those
libraries only the result of `normalise_url()`.
"""

from __future__ import annotations

import re
from urllib.parse import quote, unquote, urlsplit

ENCODING_ADVICE = (
    "Percent-encode special characters in its password and options: "
    "# as %23, / as %2F, ? as %3F, @ as %40, & as %26, + as %2B and % as %25."
)
URL_RE = re.compile(r"(?P<scheme>[a-zA-Z][a-zA-Z0-9+.-]*):(?://|(?=\?))(?P<authority>[^/?#]*)(?P<tail>.*)")
OPTION_RE = re.compile(r"[a-z_]{4,}=.*")
DATABASE_NAME_RE = re.compile(r"/[^/]*@[\w-]*")
# In a query, "#" and "&" end the value. "+" means a space, which a password can contain but a token cannot.
UNENCODED_SECRET_OPTION_RE = re.compile(
    r"[?&]\w*(?:password|secret|token|_key)=[^&]*(?:#|&[^=&]+(?:&|$))|[?&]\w*(?:secret|token|_key)=[^&]*\+"
)


class InvalidUrlError(ValueError):
    """A URL is malformed or ambiguous. The message names the setting and the remedy."""

    def __init__(self, setting: str, reason: str) -> None:
        super().__init__(f"Invalid {setting}: {reason}")


def normalise_url(setting: str, url: str) -> str:
    """Return the URL with its user name and password fully percent-encoded. Raises InvalidUrlError."""
    # Like urllib, ignore line breaks: a password that was read from a file often ends in one.
    match = URL_RE.fullmatch(re.sub(r"[\t\r\n]", "", url.strip()))
    if match is None:
        raise InvalidUrlError(setting, "expected SCHEME://USER:PASSWORD@HOST:PORT, without quotation marks.")
    scheme, authority, tail = match["scheme"].lower(), match["authority"], match["tail"]
    may_have_password = ":" in f"{authority}{tail}".rpartition("@")[0]
    if (may_have_password and _has_stray_at_sign(scheme, authority, tail)) or UNENCODED_SECRET_OPTION_RE.search(tail):
        raise InvalidUrlError(setting, f"its password or token is ambiguous. {ENCODING_ADVICE}")

    credentials, at_sign, address = authority.rpartition("@")
    if not _is_valid_address(address):
        raise InvalidUrlError(setting, f"expected one HOST:PORT, with any other colon as %3A. {ENCODING_ADVICE}")
    try:
        encoded = ":".join(quote(unquote(part, errors="strict"), safe="") for part in credentials.split(":", 1))
    except UnicodeError:
        raise InvalidUrlError(setting, f"its credentials do not decode as UTF-8. {ENCODING_ADVICE}") from None
    return f"{scheme}://{encoded}{at_sign}{address}{tail}"


def has_credentials(url: str) -> bool:
    """Return whether an HTTP URL has a user name or password, even one with unencoded characters."""
    match = URL_RE.fullmatch(url)
    if match is None or not _is_valid_address(match["authority"]):
        return "@" in url
    return "@" in match["authority"] or "@" in match["tail"].partition("#")[2]


def _has_stray_at_sign(scheme: str, authority: str, tail: str) -> bool:
    """Return whether an "@" after the apparent host may really end a password that contains "/", "?" or "#"."""
    path_and_query, _, fragment = tail.partition("#")
    path, _, query = path_and_query.partition("?")
    # If a host followed this "@", the URL would lack its socket or database.
    is_socket = scheme == "unix" and "@/" not in path
    is_database = scheme.startswith("postgres") and "@" in authority and DATABASE_NAME_RE.fullmatch(path)
    if "@" in fragment or ("@" in path and not is_socket and not is_database):
        return True
    return any("@" in option and not OPTION_RE.fullmatch(option) for option in query.split("&"))


def _is_valid_address(address: str) -> bool:
    try:
        _ = urlsplit(f"//{address}").port
    except ValueError:
        return False
    return True
