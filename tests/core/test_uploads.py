"""Uploaded text is UTF-8, with or without a byte order mark."""

import pytest

from apps.core.parsing import ParseError
from apps.core.parsing.uploads import decode_upload


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
@pytest.mark.parametrize("text", ["", "Zoë Müller\r\n日本語 ✅\n", "\N{REPLACEMENT CHARACTER}"])
def test_utf8_is_decoded(text: str, encoding: str) -> None:
    assert decode_upload(text.encode(encoding)) == text


@pytest.mark.parametrize(
    ("content", "cause"),
    [
        ("name\nZoë\n".encode("cp1252"), "not valid UTF-8 at line 2"),
        ("name\r\nAnn\r\nÉmile".encode("cp1252"), "not valid UTF-8 at line 3"),
        ("name\rÉmile".encode("mac_roman"), "not valid UTF-8 at line 2"),
        ("name\n".encode("utf-8-sig") + b"\xc9\n\n\n", "not valid UTF-8 at line 2"),
        ("name\n".encode("utf-16"), "not valid UTF-8 at line 1"),
        ("name\n".encode("utf-16-le"), "null bytes"),
        ("name\n".encode("utf-16-be"), "null bytes"),
    ],
)
def test_other_encodings_are_refused_with_cause_and_remedy(content: bytes, cause: str) -> None:
    with pytest.raises(ParseError, match=f"{cause}.*Save as UTF-8"):
        decode_upload(content)
