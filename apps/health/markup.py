"""Decodes and tokenises a response's body. It is untrusted, so everything here takes linear time."""

from __future__ import annotations

import codecs
import html
import re
from collections.abc import Iterator

import webencodings

from rollback_portal.sdk.http_client import Response

CHARSET_RE = re.compile(r"""(?:charset|encoding)\s*+=\s*+["']?\s*+([\w.:-]{1,30})""", re.IGNORECASE | re.ASCII)
MAX_DECLARATION_OFFSET = 16 * 1024
# Browsers decode more characters than Python's codecs of the same name, and map six Japanese ones as Windows does.
SUPERSET_CODECS = {"gbk": "gb18030", "euc-jp": "euc_jis_2004", "iso-2022-jp": "iso2022_jp_ext"}
JIS_TO_WINDOWS = str.maketrans("\u301c\u2016\u2212\xa2\xa3\xac", "\uff5e\u2225\uff0d\uffe0\uffe1\uffe2")
ATTRIBUTES = r"""(?:[^>=]++|="[^"]*+"|='[^']*+'|=)*+"""
# A comment, an element with raw text, or a tag. Each also ends with the input, so that nothing is scanned twice.
MARKUP_RE = re.compile(
    r"<!--.*?(?:-->|\Z)"
    rf"|<(?P<raw>script|style|title|textarea)(?=[\s>]){ATTRIBUTES}(?<!/)>?(?P<text>.*?)(?:</(?P=raw)\s*+>|\Z)"
    rf"|<(?P<end>/?)(?P<tag>[a-z!?][\w-]*+){ATTRIBUTES}>?",
    re.IGNORECASE | re.DOTALL | re.ASCII,
)
START_TAG_RE = re.compile(rf"<[\w-]++(?P<attributes>{ATTRIBUTES})>", re.ASCII)
ATTRIBUTE_RE = re.compile(r"""([^\s/=]++)(?:\s*+=\s*+(?:"([^"]*+)"|'([^']*+)'|(\S*+)))?""", re.ASCII)
# In an attribute, a reference needs its semicolon, so that "?a=1&copy=2" keeps its parameter.
ATTRIBUTE_REFERENCE_RE = re.compile(r"&#?\w{1,32};")
OVERLONG_REFERENCE_RE = re.compile(r"&#[0-9]{100,}+;?")
LAYOUT_TAGS = frozenset({"header", "nav", "aside", "footer"})


def is_html(response: Response) -> bool:
    content_type = response.headers.get("content-type", "")
    return "html" in content_type.lower() if content_type else response.body.lstrip().startswith(b"<")


def unescape(text: str) -> str:
    """Like `html.unescape`, which raises ValueError for a reference with thousands of digits."""
    return html.unescape(OVERLONG_REFERENCE_RE.sub("\ufffd", text))


def parse_attributes(token: re.Match[str]) -> dict[str, str]:
    """Return the attributes of a MARKUP_RE match. A tag that was cut off has none."""
    tag = START_TAG_RE.match(token[0])
    attributes: dict[str, str] = {}
    for name, *values in ATTRIBUTE_RE.findall(tag["attributes"] if tag else ""):
        value = ATTRIBUTE_REFERENCE_RE.sub(lambda reference: unescape(reference[0]), "".join(values))
        attributes.setdefault(name.lower(), value)
    return attributes


def decode_body(body: bytes, content_type: str) -> str:
    """Decode as a browser does: by the byte order mark, the header or the document's own declaration."""
    encoding = next(filter(None, map(webencodings.lookup, _iter_charsets(body, content_type))))
    if encoding.name in SUPERSET_CODECS:
        encoding = webencodings.Encoding(encoding.name, codecs.lookup(SUPERSET_CODECS[encoding.name]))
    text: str
    text, encoding = webencodings.decode(body, encoding)
    return text.translate(JIS_TO_WINDOWS) if encoding.name in ("euc-jp", "iso-2022-jp") else text


def _iter_charsets(body: bytes, content_type: str) -> Iterator[str]:
    """Yield the declared labels in order of precedence, and then a guess."""
    yield from CHARSET_RE.findall(content_type)
    if "json" in content_type.lower():
        yield "utf-8"
    for token in MARKUP_RE.finditer(body[:MAX_DECLARATION_OFFSET].decode("latin-1")):
        if (token["tag"] or "").lower() in ("meta", "?xml"):
            for encoding in filter(None, map(webencodings.lookup, CHARSET_RE.findall(token[0]))):
                # A declaration that can be read as ASCII is not in UTF-16.
                yield "utf-8" if encoding.name in ("utf-16le", "utf-16be") else encoding.name
    yield "windows-1252" if body.decode(errors="ignore").isascii() else "utf-8"
