"""Extracts what no PRAGMA reports from CREATE statements that SQLite has accepted."""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from typing import NamedTuple

# Comments and white space are outside the group. Any character beyond ASCII can be part of a name.
_TOKEN_RE = re.compile(
    r"""--[^\n]*|/\*.*?(?:\*/|\Z)|('(?:[^']|'')*+'|"(?:[^"]|"")*+"|`(?:[^`]|``)*+`|\[[^\]]*+\]"""
    r"|[\w$\x80-\U0010ffff]+|[<>=!]+|\S)",
    re.DOTALL | re.ASCII,
)
_NEEDLESS_QUOTES_RE = re.compile(r'["`\[][a-z_][a-z0-9_]*["`\]]')
QUOTES = "'\"`["


class Check(NamedTuple):
    name: str
    expression: str


class IndexDefinition(NamedTuple):
    keys: list[str]
    predicate: str


@dataclass
class TableDefinition:
    options: list[str]
    checks: list[Check] = field(default_factory=list)
    generated: dict[int, str] = field(default_factory=dict)  # by the column's position
    collations: dict[int, str] = field(default_factory=dict)
    deferred: list[bool] = field(default_factory=list)  # for each foreign key, in the order of declaration
    conflict_clauses: list[str] = field(default_factory=list)  # each with the column or constraint that has it


def fold(name: str) -> str:
    """Return a name as SQLite compares it, which ignores the case of ASCII letters only."""
    return name.encode().lower().decode()


def unquote(word: str) -> str:
    """Return the folded name that a token stands for."""
    return fold(word[1:-1].replace(word[-1] * 2, word[-1]) if word[0] in QUOTES else word)


def tokenise(sql: str) -> list[str]:
    return [word if word[0] in QUOTES else fold(word) for word in _TOKEN_RE.findall(sql) if word]


def normalise(sql: str) -> str:
    """Return SQL without comments, layout and the quotes that ALTER TABLE adds."""
    return " ".join(word[1:-1] if _NEEDLESS_QUOTES_RE.fullmatch(word) else word for word in tokenise(sql))


def parse_table(sql: str) -> TableDefinition:
    items, options = _split_statement(sql)
    table = TableDefinition([unquote(option) for option in options])
    for position, terms in enumerate(items):
        for index in range(len(terms)):
            preceding = ["", "", *terms[:index]]
            match terms[index:]:
                case ["check", expression, *_]:
                    name = unquote(preceding[-1]) if preceding[-2] == "constraint" else ""
                    table.checks.append(Check(name, expression))
                case ["as", expression, *_]:
                    table.generated[position] = expression
                case ["collate", collation, *_]:
                    table.collations[position] = unquote(collation)
                case ["references", *_]:
                    table.deferred.append(False)
                case ["deferrable", *rest] if table.deferred:
                    table.deferred[-1] = preceding[-1] != "not" and rest[:2] == ["initially", "deferred"]
                case ["on", "conflict", action, *_] if action != "abort":
                    table.conflict_clauses.append(normalise(" ".join(terms)))
    return table


def parse_index(sql: str) -> IndexDefinition:
    items, where_clause = _split_statement(sql)
    keys = [" ".join(terms[:-1] if terms[-1] in ("asc", "desc") else terms) for terms in items]
    return IndexDefinition(keys, " ".join(where_clause[1:]))


def _split_statement(sql: str) -> tuple[list[list[str]], list[str]]:
    """Return the items of the first parenthesised list, and the tokens after it.

    An item is a list of terms, each of which is a token or a whole parenthesised group.
    """
    words = iter(tokenise(sql))
    items: list[list[str]] = [[]]
    depth = 0
    for word in words:
        if depth > 1:
            items[-1][-1] += f" {word}"
        elif depth == 1 and word == ")":
            break
        elif depth == 1 and word == ",":
            items.append([])
        elif depth == 1:
            items[-1].append(word)
        depth += (word == "(") - (word == ")")
    return items, list(words)
