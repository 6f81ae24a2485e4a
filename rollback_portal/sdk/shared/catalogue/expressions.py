"""Recognises harmless forms of the expressions that Postgres prints. An unrecognised form counts as harmful."""

from __future__ import annotations

import operator
import re
from collections.abc import Collection

IDENTIFIER = r'(?:[a-z_][a-z0-9_]*+|"(?:[^"]|"")*+")'
STRING = r"'(?:[^']|'')*+'"
# Functions that return NULL for NULL, and that accept any value of their argument's type.
STRICT_FUNCTIONS = frozenset({"lower", "upper", "length", "char_length", "octet_length", "btrim", "md5", "abs"})
INFALLIBLE_FUNCTIONS = STRICT_FUNCTIONS | {"to_tsvector", "setweight", "date_trunc", "jsonb_typeof"}
STRICT_KEYWORDS = frozenset({"AND", "OR", "NOT", "ANY", "ALL", "ARRAY", "VALUE"})
COMPARISONS = {
    "=": operator.eq,
    "<>": operator.ne,
    "<": operator.lt,
    "<=": operator.le,
    ">": operator.gt,
    ">=": operator.ge,
}

_STRING_RE = re.compile(STRING)
_QUOTED_RE = re.compile(rf'{STRING}|"(?:[^"]|"")*+"')
_CALL_RE = re.compile(r"(?<![\w.])([a-z_][\w.]*+)\(")
_KEYWORD_RE = re.compile(r"\b(?:[A-Z_]{2,}|false)\b")
_FALLIBLE_OPERATION_RE = re.compile(r"\)::(?!text\b)| [/%] ")
_NULL_ALTERNATIVE_RE = re.compile(rf"\(\(({IDENTIFIER}|VALUE) IS NULL\) OR ")
_INTEGER_COMPARISON_RE = re.compile(rf"\({IDENTIFIER} ([<>=]{{1,2}}) ([0-9]{{1,18}})\)")
_TEXT_CASTS_RE = re.compile(r"::(?:text|character varying)(?:\[\])?|[()]")
_COALESCE_RE = re.compile(rf"COALESCE\({IDENTIFIER}, (?:{STRING}(?:::[a-z ]++)?|[0-9]++)\)")
# Constants, casts, and the operators and functions that return NULL only for a NULL argument.
_NULL_FREE_RE = re.compile(
    rf"""{STRING}|::(?:"char"|[a-z]++(?: [a-z]++)*+)|\b[0-9][0-9.]*+| (?:[-+*=<>]|<>|<=|>=|\|\|) |"""
    rf"\b(?:{'|'.join(sorted(INFALLIBLE_FUNCTIONS))})\("
)
_OPERAND_RE = re.compile(rf"{IDENTIFIER}|[^(), ]")
_VALUE_LIST_RE = re.compile(r"(?:_|[a-z_][a-z0-9_]*+|VALUE) = ANY ARRAY\[_(?:, _)*+\]")


def is_null_for_null_input(expression: str) -> bool:
    """Return True if an SQL CHECK expression uses only strict operations: those that return NULL for NULL input."""
    unquoted_text = _QUOTED_RE.sub("_", expression)  # so that quoted text is not mistaken for SQL syntax
    has_strict_calls = all(name in STRICT_FUNCTIONS for name in _CALL_RE.findall(unquoted_text))
    has_strict_keywords = all(keyword in STRICT_KEYWORDS for keyword in _KEYWORD_RE.findall(unquoted_text))
    return has_strict_calls and has_strict_keywords


def has_null_alternative(expression: str, null_columns: Collection[str]) -> bool:
    """Return True for `column IS NULL OR ...` with one of these columns."""
    match = _NULL_ALTERNATIVE_RE.match(expression)
    return match is not None and unquote(match[1]) in null_columns


def accepts_integer(expression: str, value: int) -> bool:
    """Return True if an SQL CHECK expression has a form such as `quantity > 0`, and `value` satisfies it."""
    match = _INTEGER_COMPARISON_RE.fullmatch(expression)
    if match is None:
        return False
    symbol, operand = match.groups()
    compare = COMPARISONS.get(symbol)
    return compare is not None and compare(value, int(operand))


def can_raise(expression: str) -> bool:
    """Return whether evaluating an SQL expression may raise an error for some row, ignoring numeric overflow."""
    unquoted_text = _QUOTED_RE.sub("_", expression)  # so that quoted text is not mistaken for SQL syntax
    called_functions = _CALL_RE.findall(unquoted_text)
    if any(name not in INFALLIBLE_FUNCTIONS for name in called_functions):
        return True
    return _FALLIBLE_OPERATION_RE.search(unquoted_text) is not None


def can_be_null(expression: str, required_columns: Collection[str]) -> bool:
    """Return whether an SQL expression may be NULL for a row in which none of `required_columns` is."""
    operands = _OPERAND_RE.findall(_NULL_FREE_RE.sub(" ", _COALESCE_RE.sub("0", expression)))
    return not all(unquote(operand) in required_columns for operand in operands)


def parse_value_list(expression: str) -> frozenset[str] | None:
    """Return the allowed strings of a `column IN (...)` check, or None for any other expression."""
    # Match the expression's shape without its quoted text, casts and parentheses.
    unquoted_text = _QUOTED_RE.sub("_", expression)
    shape = _TEXT_CASTS_RE.sub("", unquoted_text)
    if not _VALUE_LIST_RE.fullmatch(shape):
        return None
    return frozenset(_STRING_RE.findall(expression))


def unquote(identifier: str) -> str:
    """Return an SQL identifier without its quoting."""
    if identifier.startswith('"'):
        return identifier[1:-1].replace('""', '"')
    return identifier
