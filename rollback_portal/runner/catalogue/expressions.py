"""Rewrites simple SQL expressions as Postgres prints them, which is the only form that the comparison recognises."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable
from dataclasses import dataclass
from itertools import accumulate

from rollback_portal.runner.catalogue.records import digest

COMPARISONS = ("=", "<>", "<", "<=", ">", ">=")
_STRING = r"'(?:[^']|'')*+'"
_LITERAL_RE = re.compile(rf"{_STRING}|[0-9]+")
# Comments are outside the group, so they yield no token.
_TOKEN_RE = re.compile(
    rf"""--[^\n]*|/\*.*?(?:\*/|\Z)|({_STRING}|"(?:[^"]|"")*+"|`(?:[^`]|``)*+`|\[[^\]]*+\]?|[\w$]+|[<>=!]+|\S)""",
    re.DOTALL,
)


@dataclass(frozen=True)
class Expression:
    text: str
    columns: list[str]


def translate_expression(sql: str, column_names: Iterable[str]) -> Expression:
    """Return the expression in Postgres's spelling, or else as an opaque call, and the columns that it names."""
    columns = {_quote(name): name for name in column_names}
    identifiers = {name.lower(): identifier for identifier, name in columns.items()}
    tokens = [_normalise_token(token, identifiers) for token in _TOKEN_RE.findall(sql) if token]
    # The engines disagree on whether a backslash escapes a quote, so the tokens may be wrong.
    text = format_opaque(sql) if "\\" in sql else _translate(tokens, columns)
    return Expression(text, sorted({columns[token] for token in tokens if token in columns}))


def format_opaque(sql: str) -> str:
    """Return a call of an unknown function. The comparison assumes that it can fail or reject any row."""
    return f"opaque('{digest(sql)}')"


def _quote(name: str) -> str:
    escaped = name.replace('"', '""')
    return f'"{escaped}"'


def _normalise_token(token: str, identifiers: dict[str, str]) -> str:
    if _LITERAL_RE.fullmatch(token):
        return token
    if token[0] in '"`[':
        name = token[1:-1].replace(token[-1] * 2, token[-1])
        return identifiers.get(name.lower(), token)  # SQLite reads an unknown name in double quotes as a string
    return identifiers.get(token.lower(), token.lower())


def _strip_parentheses(tokens: list[str]) -> list[str]:
    while len(tokens) > 2 and all(accumulate((token == "(") - (token == ")") for token in tokens[:-1])):  # noqa: S105 # SQL tokens
        tokens = tokens[1:-1]
    return tokens


def _translate(tokens: list[str], columns: Collection[str]) -> str:
    tokens = _strip_parentheses(tokens)
    match tokens:
        case [column] if column in columns:
            return column
        case ["lower" | "upper" | "length" as function, "(", column, ")"] if column in columns:
            return f"{function}({column})"
        case [column, symbol, value] if column in columns and symbol in COMPARISONS and _LITERAL_RE.fullmatch(value):
            return f"({column} {symbol} {value})"
        case [column, "is", "null"] | [column, "is", "not", "null"] if column in columns:
            return f"({column} {' '.join(tokens[1:]).upper()})"
        case [column, "in", "(", *values, ")"] if column in columns and _is_literal_list(values):
            return f"({column} = ANY (ARRAY[{', '.join(values[::2])}]))"
        case (
            [column, "is", "null", "or", *rest]
            | ["(", column, "is", "null", ")", "or", *rest]
            | [*rest, "or", column, "is", "null"]
            | [*rest, "or", "(", column, "is", "null", ")"]
        ) if column in columns:
            return f"(({column} IS NULL) OR {format_opaque(' '.join(rest))})"
    return format_opaque(" ".join(tokens))


def _is_literal_list(tokens: list[str]) -> bool:
    return bool(tokens) and all(map(_LITERAL_RE.fullmatch, tokens[::2])) and set(tokens[1::2]) <= {","}
