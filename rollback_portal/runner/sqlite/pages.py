"""Copies the committed pages of chosen tables from a live SQLite file, as specified at sqlite.org/fileformat.html.

SQLite itself cannot do this without side effects. Even a read-only connection blocks writers in rollback-journal mode,
and creates `-wal` and `-shm` files in WAL mode. An immutable connection ignores the WAL and the journal.

With `journal_mode` OFF or MEMORY, or if only the file is mounted, there is no journal to read. A copy that is made
during a migration can then include uncommitted changes.
"""

from __future__ import annotations

import os
import stat
import struct
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from rollback_portal.runner.postgres.catalogue_query import MAX_CATALOGUE_BYTES
from rollback_portal.runner.targets.base import JobRejectedError

# O_PATH needs no permission to list the directory, but only Linux has it.
DIRECTORY_FLAGS = getattr(os, "O_PATH", os.O_RDONLY) | os.O_DIRECTORY | os.O_NOFOLLOW
DATABASE_MAGIC = b"SQLite format 3\0"
JOURNAL_MAGIC = bytes.fromhex("d9d505f920a163d7")
WAL_BYTE_ORDERS = {bytes.fromhex("377f0682"): "<", bytes.fromhex("377f0683"): ">"}  # of its checksums, by magic number
DATABASE_HEADER_BYTES, JOURNAL_HEADER_BYTES, WAL_HEADER_BYTES, FRAME_HEADER_BYTES = 100, 28, 32, 24
PAGE_SIZES = {1: 65536} | {2**power: 2**power for power in range(9, 16)}  # by the header's value
INDEX_INTERIOR, TABLE_INTERIOR, INDEX_LEAF, TABLE_LEAF = 2, 5, 10, 13
SCHEMA_ROOT = 1
WAL_FORMAT = 2


class InconsistentReadError(Exception):
    """The pages do not form one state of a database: a writer was active, or the file is damaged."""


class Journal:
    """The previous contents of the pages that an unfinished or crashed transaction may have overwritten."""

    def __init__(self, descriptor: int, page_size: int) -> None:
        self.descriptor = descriptor
        self.page_size = page_size
        self.offsets: dict[int, int] = {}  # by page number
        self.page_count = 0
        self._nonces: dict[int, int] = {}  # by offset
        for offset, nonce in self._iter_records():
            number = int.from_bytes(os.pread(descriptor, 4, offset))
            self._nonces[offset] = nonce
            if not number or not self.read(number, offset):
                break
            self.offsets.setdefault(number, offset)

    def _iter_records(self) -> Iterator[tuple[int, int]]:
        offset = 0
        while (header := os.pread(self.descriptor, JOURNAL_HEADER_BYTES, offset)).startswith(JOURNAL_MAGIC):
            record_count, nonce, self.page_count, sector_size, page_size = struct.unpack(">8x5I", header)
            if not sector_size or page_size != self.page_size:
                raise InconsistentReadError
            offset += sector_size
            for _ in range(record_count):
                yield offset, nonce
                offset += page_size + 8
            offset += -offset % sector_size

    def read(self, number: int, offset: int) -> bytes:
        """Return the record's page, or nothing if it is incomplete or belongs to another transaction."""
        record = os.pread(self.descriptor, self.page_size + 8, offset)
        page = record[4:-4]
        checksum = (self._nonces[offset] + sum(page[-200:0:-200])) % 2**32
        return page if record[:4] + record[-4:] == struct.pack(">2I", number, checksum) else b""


class WriteAheadLog:
    """The committed pages that may not have been checkpointed yet."""

    def __init__(self, descriptor: int, page_size: int) -> None:
        self.descriptor = descriptor
        self.frame_size = FRAME_HEADER_BYTES + page_size
        self.page_count = 0
        header = os.pread(descriptor, WAL_HEADER_BYTES, 0)
        self._byte_order = WAL_BYTE_ORDERS.get(header[:4])
        self._salt = header[16:24]
        frames = list(self._iter_frames()) if self._byte_order else []
        while frames:  # discard what follows the last complete commit frame, which is one with a page count
            offset, number, self.page_count = frames[-1]
            if self.page_count and self.read(number, offset):
                break
            frames.pop()
        self.offsets = {number: offset for offset, number, _ in frames}

    def _iter_frames(self) -> Iterator[tuple[int, int, int]]:
        for offset in range(WAL_HEADER_BYTES, os.fstat(self.descriptor).st_size, self.frame_size):
            header = os.pread(self.descriptor, FRAME_HEADER_BYTES, offset)
            number = int.from_bytes(header[:4])
            if not number or header[8:16] != self._salt:  # left over from before the log was restarted
                return
            yield offset, number, int.from_bytes(header[4:8])

    def read(self, number: int, offset: int) -> bytes:
        """Return the frame's page, or nothing if it is incomplete or has been overwritten."""
        frame = os.pread(self.descriptor, self.frame_size, offset)
        if len(frame) < self.frame_size or int.from_bytes(frame[:4]) != number or frame[8:16] != self._salt:
            return b""
        # Each checksum continues the one in the previous header. Verifying the whole log would be too slow in Python.
        previous_offset = max(offset - self.frame_size + FRAME_HEADER_BYTES, WAL_HEADER_BYTES) - 8
        first, second = struct.unpack(">2I", os.pread(self.descriptor, 8, previous_offset))
        page = frame[FRAME_HEADER_BYTES:]
        for even, odd in struct.iter_unpack(f"{self._byte_order}2I", frame[:8] + page):
            first = (first + even + second) % 2**32
            second = (second + odd + first) % 2**32
        return page if frame[16:24] == struct.pack(">2I", first, second) else b""


LOG_CLASSES: dict[str, type[WriteAheadLog | Journal]] = {"-wal": WriteAheadLog, "-journal": Journal}


class PageReader:
    """Reads pages as of the last commit. It holds no lock, so compare `pages` with what a later reader returns."""

    def __init__(self, path: Path, files: ExitStack, deadline: float) -> None:
        self.deadline = deadline
        self.descriptor = files.enter_context(_open_file(path))
        header = os.pread(self.descriptor, DATABASE_HEADER_BYTES, 0)
        if not header.startswith(DATABASE_MAGIC):
            raise JobRejectedError(
                f"{path.name} is empty, encrypted or not a SQLite database. Start the application if it has yet to "
                "create the file, or remove the file from `databases` in the runner's configuration."
            )
        self.page_size = PAGE_SIZES[int.from_bytes(header[16:18])]
        self.usable_size = self.page_size - header[20]
        self.uses_wal = header[18] == WAL_FORMAT
        self.logs: list[WriteAheadLog | Journal] = []
        for suffix, log_class in LOG_CLASSES.items():
            try:
                descriptor = files.enter_context(_open_file(Path(f"{path}{suffix}")))
            except FileNotFoundError:
                continue
            self.logs.append(log_class(descriptor, self.page_size))
        self.pages: dict[int, bytes] = {}
        self.read(SCHEMA_ROOT)  # at once, because each transaction replaces the journal's copy of it
        self.size = max([os.fstat(self.descriptor).st_size, *(log.page_count * self.page_size for log in self.logs)])

    def read(self, number: int) -> bytes:
        if number in self.pages:
            return self.pages[number]
        if len(self.pages) * self.page_size > MAX_CATALOGUE_BYTES or time.monotonic() > self.deadline:
            raise JobRejectedError(
                "The schema, migration history or write-ahead log is too large to read. If the -wal file is large, "
                "restart the application."
            )
        if number < SCHEMA_ROOT:
            raise InconsistentReadError
        if log := next((log for log in self.logs if number in log.offsets), None):
            page = log.read(number, log.offsets[number])
        else:
            page = os.pread(self.descriptor, self.page_size, (number - 1) * self.page_size)
        if len(page) != self.page_size:
            raise InconsistentReadError
        if number == SCHEMA_ROOT:
            # Turn WAL mode off, and clear what ordinary writes change: the counters, the size and the free list.
            page = page[:18] + b"\1\1" + page[20:24] + bytes(16) + page[40:92] + bytes(8) + page[100:]
        self.pages[number] = page
        return page

    def copy_tree(self, root: int, destination: int) -> None:
        """Write the pages of a table or an index to the same offsets in another file."""
        pending = [(root, False)]
        visited = set()
        while pending:
            number, is_overflow = pending.pop()
            if number in visited:
                raise InconsistentReadError
            visited.add(number)
            page = self.read(number)
            os.pwrite(destination, page, (number - 1) * self.page_size)
            if not is_overflow:
                pending += self._iter_links(page, DATABASE_HEADER_BYTES if number == SCHEMA_ROOT else 0)
            elif next_number := int.from_bytes(page[:4]):
                pending.append((next_number, True))

    def _iter_links(self, page: bytes, start: int) -> Iterator[tuple[int, bool]]:
        """Yield the number of each page that a b-tree page points to, and whether it is an overflow page."""
        kind, cell_count, right_child = struct.unpack_from(">B2xH3xI", page, start)
        is_interior = kind in (INDEX_INTERIOR, TABLE_INTERIOR)
        if is_interior:
            yield right_child, False
        elif kind not in (INDEX_LEAF, TABLE_LEAF):
            raise InconsistentReadError
        max_local = self.usable_size - 35 if kind == TABLE_LEAF else (self.usable_size - 12) * 64 // 255 - 23
        min_local = (self.usable_size - 12) * 32 // 255 - 23
        for cell in struct.unpack_from(f">{cell_count}H", page, start + (12 if is_interior else 8)):
            if is_interior:
                yield int.from_bytes(page[cell : cell + 4]), False
            if kind == TABLE_INTERIOR:  # it has no payload
                continue
            payload_size, offset = _read_varint(page, cell + 4 if is_interior else cell)
            if kind == TABLE_LEAF:
                _rowid, offset = _read_varint(page, offset)
            if payload_size > max_local:
                local_size = min_local + (payload_size - min_local) % (self.usable_size - 4)
                offset += local_size if local_size <= max_local else min_local
                yield int.from_bytes(page[offset : offset + 4]), True


@contextmanager
def open_pages(path: Path, deadline: float) -> Iterator[PageReader]:
    """Yield a reader, and afterwards raise InconsistentReadError if any page that it returned has changed."""
    try:
        with ExitStack() as files:
            reader = PageReader(path, files, deadline)
            yield reader
            later_reader = PageReader(path, files, deadline)
            if any(later_reader.read(number) != page for number, page in reader.pages.items()):
                raise InconsistentReadError
    except (struct.error, LookupError) as error:  # a size or an offset in the file is out of range
        raise InconsistentReadError from error


def is_database(path: Path) -> bool:
    """Return whether the file has SQLite's header. Raises OSError."""
    with _open_file(path) as descriptor:
        return os.pread(descriptor, len(DATABASE_MAGIC), 0) == DATABASE_MAGIC


@contextmanager
def _open_file(path: Path) -> Iterator[int]:
    # The container controls these files: a link could point outside its mount, and opening a pipe would block.
    if not stat.S_ISREG(path.lstat().st_mode):
        raise OSError(0, "Not a regular file", str(path))
    with ExitStack() as cleanup:
        # Each directory is opened too, because one could have been replaced by a link since the path was resolved.
        directory = None
        for name in path.parent.parts:
            directory = os.open(name, DIRECTORY_FLAGS, dir_fd=directory)
            cleanup.callback(os.close, directory)
        descriptor = os.open(path.name, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK, dir_fd=directory)
        cleanup.callback(os.close, descriptor)
        yield descriptor


def _read_varint(page: bytes, start: int) -> tuple[int, int]:
    """Return a variable-length integer and the offset after it."""
    value = 0
    for offset in range(start, start + 8):
        has_more, bits = divmod(page[offset], 128)
        value = value << 7 | bits
        if not has_more:
            return value, offset + 1
    return value << 8 | page[start + 8], start + 9
