"""Reads the text in an archive, including nested archives and Postgres dumps, without extracting it."""

from __future__ import annotations

import io
import re
import tarfile
import zipfile
import zlib
from collections.abc import Iterator

# pg_dump's custom format writes an integer as a sign byte and four little-endian bytes. A table's block is the byte 1,
# its ID, and a zlib stream in length-prefixed chunks, of which the last is empty.
INTEGER_SIZE = 5
TABLE_BLOCK = re.compile(rb"\x01\x00.{4}(?=\x00.{4}\x78\x9c)", re.DOTALL)
BYTEA_VALUE = re.compile(rb"\\\\x((?:[0-9a-f]{2})+)")


def iter_member_texts(name: str, content: bytes) -> Iterator[tuple[str, str]]:
    """Yield (name, text) for every file in an archive, or for the file itself if it is not one."""
    if name.endswith((".tar", ".tar.xz")):
        with tarfile.open(fileobj=io.BytesIO(content)) as archive:
            for member in archive:
                if file := archive.extractfile(member):
                    yield from iter_member_texts(f"{name}/{member.name}", file.read())
    elif name.endswith(".pyz"):
        with zipfile.ZipFile(io.BytesIO(content)) as zipapp:
            for member_name in zipapp.namelist():
                yield from iter_member_texts(f"{name}/{member_name}", zipapp.read(member_name))
    else:
        if name.endswith(".dump"):
            content = _decompress_dump(content)
        if name.endswith((".sql", ".dump")):
            content = BYTEA_VALUE.sub(lambda value: bytes.fromhex(value[1].decode()), content)
        yield name, content.decode(errors="replace")


def _decompress_dump(dump: bytes) -> bytes:
    """Return the schema and the rows of a dump in pg_dump's custom format."""
    blocks = list(TABLE_BLOCK.finditer(dump))
    tables = [zlib.decompress(b"".join(_iter_chunks(dump, block.end()))) for block in blocks]
    return b"\n".join([dump[: blocks[0].start()], *tables])


def _iter_chunks(dump: bytes, offset: int) -> Iterator[bytes]:
    while length := int.from_bytes(dump[offset + 1 : offset + INTEGER_SIZE], "little"):
        offset += INTEGER_SIZE
        yield dump[offset : offset + length]
        offset += length
