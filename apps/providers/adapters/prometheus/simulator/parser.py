"""Recursive descent parser for a PromQL subset: selectors, functions, aggregations and arithmetic."""

import re
from dataclasses import dataclass
from typing import NamedTuple

TOKEN_RE = re.compile(
    r"\s*(?:(?P<number>\d+(?:\.\d+)?(?![\w.]))|(?P<duration>\d+[smhd])|(?P<name>[a-zA-Z_:][\w:]*)"
    r'|(?P<text>"(?:[^"\\]|\\.)*"|\'(?:[^\'\\]|\\.)*\'|`[^`]*`)|(?P<sign>=~|!~|!=|[-+*/(){}\[\],=]))'
)
AGGREGATES = ("sum", "count", "avg", "max", "min")
SECONDS_PER_UNIT = {"s": 1, "m": 60, "h": 3600, "d": 86400}


class ParseError(ValueError):
    """The expression is invalid, or uses syntax that the simulator does not support."""


@dataclass(frozen=True)
class Selector:
    """A metric name and label matchers. With a `window` (seconds) it is a range selector."""

    name: str
    matchers: tuple[tuple[str, str, str], ...]
    window: float = 0.0


@dataclass(frozen=True)
class Operation:
    """A function call, aggregation or binary operator, with its operands."""

    name: str
    operands: tuple["Expression", ...]
    group_by: tuple[str, ...] = ()


Expression = float | Selector | Operation


class _Token(NamedTuple):
    kind: str
    text: str


@dataclass
class _TokenStream:
    tokens: list[_Token]
    position: int = 0

    def peek(self) -> str:
        return self.tokens[self.position].text if self.position < len(self.tokens) else ""

    def consume(self, *expected: str, kind: str = "") -> str:
        token = self.tokens[self.position] if self.position < len(self.tokens) else _Token("end", "end of input")
        if (expected and token.text not in expected) or (kind and token.kind != kind):
            raise ParseError(f"{self.position + 1}: parse error: unexpected {token.text}")
        self.position += 1
        return token.text


def parse_expression(text: str) -> Expression:
    """Parse PromQL into a tree. Raises ParseError."""
    tokens, position = [], 0
    while position < len(text.rstrip()):
        match = TOKEN_RE.match(text, position)
        if not match:
            raise ParseError(f"1:{position + 1}: parse error: unexpected character: {text[position]!r}")
        kind = str(match.lastgroup)
        tokens.append(_Token(kind, match[kind]))
        position = match.end()
    stream = _TokenStream(tokens)
    tree = _parse_sum(stream)
    if stream.peek():
        stream.consume("end of input")
    return tree


def _parse_sum(stream: _TokenStream) -> Expression:
    tree = _parse_product(stream)
    while stream.peek() in ("+", "-"):
        tree = Operation(stream.consume(), (tree, _parse_product(stream)))
    return tree


def _parse_product(stream: _TokenStream) -> Expression:
    tree = _parse_primary(stream)
    while stream.peek() in ("*", "/"):
        tree = Operation(stream.consume(), (tree, _parse_primary(stream)))
    return tree


def _parse_primary(stream: _TokenStream) -> Expression:
    if stream.peek() == "(":
        stream.consume()
        tree = _parse_sum(stream)
        stream.consume(")")
        return tree
    if stream.peek() == "-":
        stream.consume()
        return Operation("*", (-1.0, _parse_primary(stream)))
    if stream.peek()[:1].isdigit():
        return float(stream.consume(kind="number"))
    name = "" if stream.peek() == "{" else stream.consume(kind="name")
    if name in AGGREGATES:
        return _parse_aggregation(stream, name)
    return _parse_function_call(stream, name) if stream.peek() == "(" else _parse_selector(stream, name)


def _parse_aggregation(stream: _TokenStream, name: str) -> Operation:
    group_by = _parse_by_clause(stream)
    stream.consume("(")
    operand = _parse_sum(stream)
    stream.consume(")")
    return Operation(name, (operand,), group_by or _parse_by_clause(stream))


def _parse_by_clause(stream: _TokenStream) -> tuple[str, ...]:
    if stream.peek() != "by":
        return ()
    stream.consume()
    stream.consume("(")
    label_names = []
    while stream.peek() != ")":
        label_names.append(stream.consume(kind="name"))
        if stream.peek() == ",":
            stream.consume()
    stream.consume(")")
    return tuple(label_names)


def _parse_function_call(stream: _TokenStream, name: str) -> Operation:
    stream.consume("(")
    arguments = []
    while stream.peek() != ")":
        arguments.append(_parse_sum(stream))
        if stream.peek() != ")":
            stream.consume(",")
    stream.consume(")")
    return Operation(name, tuple(arguments))


def _parse_selector(stream: _TokenStream, name: str) -> Selector:
    matchers: list[tuple[str, str, str]] = []
    if stream.peek() == "{":
        stream.consume()
        while stream.peek() != "}":
            is_quoted = stream.peek()[:1] in ("'", '"', "`")
            label = stream.consume(kind="text")[1:-1] if is_quoted else stream.consume(kind="name")
            if is_quoted and stream.peek() in (",", "}"):
                name = label  # a lone quoted string is the metric
            else:
                operator = stream.consume("=", "!=", "=~", "!~")
                matchers.append((label, operator, stream.consume(kind="text")[1:-1]))
            if stream.peek() == ",":
                stream.consume()
        stream.consume("}")
    if stream.peek() != "[":
        return Selector(name, tuple(matchers))
    stream.consume()
    window = stream.consume(kind="duration")
    stream.consume("]")
    return Selector(name, tuple(matchers), float(window[:-1]) * SECONDS_PER_UNIT[window[-1]])
