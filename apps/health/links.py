"""Chooses the links of a page that are safe to request without a person's say. No I/O.

Skipping a harmless link costs little, so anything that might change state or carry a credential is left out.
"""

from __future__ import annotations

import re
import unicodedata
from collections import Counter
from dataclasses import dataclass
from html.parser import HTMLParser
from pathlib import PurePosixPath
from urllib.parse import parse_qsl, unquote, urlencode, urlsplit

from apps.deployments.models import MAX_PATH_LENGTH
from apps.deployments.services import get_origin
from apps.health.documents import resolve_url
from apps.health.markup import OVERLONG_REFERENCE_RE, decode_body
from rollback_portal.sdk.http_client import Response

MAX_LINKS = 500
MAX_LABEL_LENGTH = 500
# These three are matched against lower-case words without accents.
ACTION_RE = re.compile(
    r"(?:log|sign|opt) ?(?:me )?(?:out|off)|delet|destroy|remov|unsub|выйти|выход|удал|退出|登出|删除|ログアウト|削除|"
    r"\b(?:cancel|revok|deactivat|activat|disabl|enabl|disconnect|purg|flush|clear|reset|confirm|verif|approv|reject"
    r"|accept|declin|dismiss|toggl|switch|subscrib|unfollow|impersonat|download|export|checkout|purchas|redeem|restart"
    r"|reboot|shut ?down|trigger|execut|generat|refresh|sync|publish|unpublish|submit|upvot|downvot|oauth|callback|cron"
    r"|abmeld|auslogg|losch|loesch|deconn|supprim|desinscri|desabonn|elimin|borrar|exclu|uitlog|afmeld|verwijder)"
)
# Common in prose too, so they count only in a URL, or as a label's first word.
VERB_RE = re.compile(
    r"\b(?:add|archive|ban|block|buy|claim|close|create|del|drop|empty|end|erase|exit|follow|install|kill|leave|like"
    r"|lock|mark|order|out|pay|quit|redirect|run|save|send|set|star|start|stop|trash|unlock|update|vote|wipe"
    r"|cerrar|salir|sair|esci|baja"
    r"|demo|guest|sandbox|trial|try"  # often creates an account or sample data, and signs in
    r"|currency|lang|language|locale|setlang|theme)\b"  # stores a preference
)
SIGN_IN_RE = re.compile(r"\b(?:(?:log|sign) ?(?:in|on)|sessions? new|anmelden|connexion|iniciar sesion|inloggen)\b")
ACTION_ATTRIBUTE_RE = re.compile(r"^(?:data-)?(?:hx-|up-|phx-|wire:)|method|confirm|click|^(?:data-remote|download)$")
TOKEN_RE = re.compile(r"(?=[a-z]{0,19}\d)[a-z\d]{20}|[\da-f]{8}-[\da-f]{4}-|[;@\\]", re.IGNORECASE)
IGNORED_PARAMETER_RE = re.compile(r"utm_|ref$|next$|from$|continue$|callbackurl$|redirect|return", re.IGNORECASE)
PAGE_PARAMETERS = frozenset({"p", "page", "page_id", "id", "cat", "category", "tag", "tab", "view", "title", "route"})
PAGE_SUFFIXES = frozenset({"", ".html", ".htm", ".php", ".asp", ".aspx", ".jsp", ".cfm"})
NOFOLLOW_RE = re.compile(r"nofollow|(?:^|,)\s*none\s*(?:,|$)", re.IGNORECASE)
ROBOT_NAME = "rollback-portal"


@dataclass
class Link:
    """`label` is its text, with any title. It `is_excluded` if its markup says that it acts or must not be followed."""

    url: str
    label: str = ""
    is_excluded: bool = False

    @property
    def names_action(self) -> bool:
        words = _split_words(self.label)
        return bool(ACTION_RE.search(words) or VERB_RE.match(words))

    @property
    def is_sign_in(self) -> bool:
        return bool(SIGN_IN_RE.search(_split_words(f"{urlsplit(self.url).path} , {self.label}")))


class LinkParser(HTMLParser):
    """Collects a document's links, whose URLs may be relative to `base`."""

    def __init__(self) -> None:
        super().__init__()
        self.links: list[Link] = []
        self.base = ""
        self.is_nofollow = False
        self._open_link: Link | None = None
        self._template_depth = 0

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        attributes = {name: value or "" for name, value in reversed(attrs)}
        if tag == "template":
            self._template_depth += 1
        elif tag == "base":
            self.base = self.base or attributes.get("href", "")
        elif tag == "meta" and attributes.get("name", "").lower() in ("robots", ROBOT_NAME):
            self.is_nofollow |= bool(NOFOLLOW_RE.search(attributes.get("content", "")))
        elif tag == "a":
            self._open_link = None
            if "href" in attributes and not self._template_depth and len(self.links) < MAX_LINKS:
                is_nofollow = "nofollow" in attributes.get("rel", "").lower()
                acts = any(map(ACTION_ATTRIBUTE_RE.search, attributes))
                self._open_link = Link(attributes["href"], is_excluded=is_nofollow or acts)
                self.links.append(self._open_link)
        for name in ("title", "aria-label", "alt"):
            self.handle_data(attributes.get(name, ""))

    def handle_endtag(self, tag: str) -> None:
        if tag == "a":
            self._open_link = None
        elif tag == "template":
            self._template_depth = max(self._template_depth - 1, 0)

    def handle_data(self, data: str) -> None:
        if self._open_link and data.strip():
            self._open_link.label = f"{self._open_link.label} {data.strip()}"[:MAX_LABEL_LENGTH]


def parse_links(response: Response, url: str) -> list[Link]:
    """Return the links of an HTML response from `url`, with those that must not be requested marked. Never raises."""
    source = decode_body(response.body, response.headers.get("content-type", ""))
    parser = LinkParser()
    parser.feed(OVERLONG_REFERENCE_RE.sub("", source))
    is_nofollow = parser.is_nofollow or bool(NOFOLLOW_RE.search(response.headers.get("x-robots-tag", "")))
    base_url = resolve_url(url, parser.base) or url
    return [
        Link(target, link.label, is_nofollow or link.is_excluded or link.names_action)
        for link in parser.links
        if (target := resolve_url(base_url, link.url))
    ]


def get_safe_path(url: str, public_url: str) -> str:
    """Return the URL as a path under the public URL, or "" if it is elsewhere, is a file, may act or has a token."""
    if not get_origin(url) or get_origin(url) != get_origin(public_url):
        return ""
    parts, base_path = urlsplit(url), urlsplit(public_url).path.rstrip("/")
    if parts.username is not None or not f"{parts.path}/".startswith(f"{base_path}/"):
        return ""
    route = parts.path.removeprefix(base_path) or "/"
    parameters = parse_qsl(parts.query, keep_blank_values=True)
    parameters = [(name, value) for name, value in parameters if not IGNORED_PARAMETER_RE.match(name)]
    path = f"{route}?{urlencode(parameters)}" if parameters else route
    decoded = unquote(path)
    if len(path) > MAX_PATH_LENGTH or not decoded.isprintable() or not PAGE_PARAMETERS.issuperset(dict(parameters)):
        return ""
    if ".." in decoded or "//" in decoded or route.startswith("/cdn-cgi/"):  # the CDN serves that itself
        return ""
    words = _split_words(decoded)
    may_act = ACTION_RE.search(words) or VERB_RE.search(words) or TOKEN_RE.search(decoded)
    return path if PurePosixPath(route).suffix.lower() in PAGE_SUFFIXES and not may_act else ""


def sort_by_variety(paths: list[str]) -> list[str]:
    """Let the site's sections take turns, so that a list of articles does not crowd out the rest."""
    counts: Counter[str] = Counter()
    ranks = {}
    for path in paths:
        section = path.rstrip("/").rpartition("/")[0] or path.partition("?")[0]
        counts[section] += 1
        ranks[path] = counts[section]
    return sorted(ranks, key=ranks.__getitem__)


def _split_words(text: str) -> str:
    """Turn "/user/signOut" into "user sign out"."""
    text = re.sub(r"(?<=[a-z])(?=[A-Z])", " ", text).lower()
    text = re.sub(r"(?<=[a-z])[\u0300-\u036f]", "", unicodedata.normalize("NFD", text))
    return " ".join(re.findall(r"[^\W\d_]+|,", unicodedata.normalize("NFC", text)))
