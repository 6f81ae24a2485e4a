"""Which changes of a MySQL or MariaDB column's type or collation keep every old value."""

from __future__ import annotations

import re
from dataclasses import dataclass

from rollback_portal.sdk.shared.catalogue.changes import Severity

INTEGER_BITS = {"tinyint": 8, "smallint": 16, "mediumint": 24, "int": 32, "bigint": 64}
TEXT_BYTES = {"tinytext": 2**8 - 1, "text": 2**16 - 1, "mediumtext": 2**24 - 1, "longtext": 2**32 - 1}
BLOB_BYTES = {name.replace("text", "blob"): size for name, size in TEXT_BYTES.items()}
MAX_CHARACTER_BYTES = 4
_TYPE_RE = re.compile(r"([a-z]+)(?:\(([0-9]{1,9})(?:,([0-9]{1,9}))?\))?( unsigned)?")


@dataclass(frozen=True)
class MysqlType:
    name: str
    size: int = 0
    scale: int = 0
    is_unsigned: bool = False

    @classmethod
    def parse(cls, text: str) -> MysqlType:
        """Split a name such as `decimal(10,2) unsigned`. Any other form stays whole, so that no rule matches it."""
        match = _TYPE_RE.fullmatch(text)
        if match is None:
            return cls(text)
        name, size, scale, unsigned = match.groups()
        return cls(name, (TEXT_BYTES | BLOB_BYTES).get(name, int(size or 0)), int(scale or 0), bool(unsigned))


def classify_type_change(old_name: str, new_name: str) -> Severity:
    """Rate a type change as for Postgres: longer text is compatible, and another wider type is data-dependent."""
    old, new = MysqlType.parse(old_name), MysqlType.parse(new_name)
    names = {old.name, new.name}
    if names <= {"varchar", *TEXT_BYTES} or names <= {"varbinary", *BLOB_BYTES} or names == {"char"}:
        # The size of VARCHAR is in characters, and that of TEXT in bytes.
        factor = MAX_CHARACTER_BYTES if old.name == "varchar" and new.name in TEXT_BYTES else 1
        return Severity.COMPATIBLE if new.size >= old.size * factor else Severity.MAY_BREAK
    if new.is_unsigned and not old.is_unsigned:
        return Severity.MAY_BREAK
    if names <= INTEGER_BITS.keys():
        # Only tinyint(1) has a size in a snapshot. Drivers read it as a boolean.
        is_wider = INTEGER_BITS[new.name] > INTEGER_BITS[old.name] and not old.size
    elif old.name == new.name and old.name in ("decimal", "datetime", "timestamp", "time"):
        is_wider = new.scale >= old.scale and new.size - new.scale >= old.size - old.scale
    else:
        is_wider = (old_name, new_name) == ("float", "double")
    return Severity.DATA_DEPENDENT if is_wider else Severity.MAY_BREAK


def classify_collation_change(old_name: str, new_name: str) -> Severity:
    """Only the step from utf8mb3 to the same collation of utf8mb4 keeps every value, its size and its order."""
    return Severity.DATA_DEPENDENT if old_name.replace("utf8mb3_", "utf8mb4_") == new_name else Severity.MAY_BREAK
