"""Recursive descent parser for a PromQL subset: selectors, functions, aggregations and operators."""

import re
from dataclasses import dataclass
from typing import NamedTuple

TOKEN_RE = re.compile(
    r"\s*(?:(?P<number>\d+(?:\.\d+)?(?![\w.]))|(?P<duration>\d+[smhd])|(?P<name>[a-zA-Z_][\w:]*)"
    r'|(?P<text>"(?:[^"\\]|\\.)*"|\'(?:[^\'\\]|\\.)*\'|`[^`]*`)|(?P<sign>=~|!~|[!=<>]=|[-+*/(){}\[\],=<>:]))'
)
AGGREGATES = ("sum", "count", "avg", "max", "min")
OPERATORS_BY_PRECEDENCE = (("or",), ("and", "unless"), ("==", ">", ">=", "<"), ("+", "-"), ("*", "/"))
SECONDS_PER_UNIT = {"s": 1, "m": 60, "h": 3600, "d": 86400}


class ParseError(ValueError):
    """The expression is invalid, or uses syntax that the simulator does not support."""


@dataclass(frozen=True)
class Selector:
    """A metric name and label matchers. With a `window` (seconds) it is a range selector."""

    name: str
    matchers: tuple[tuple[str, str, str], ...]
    window: float = 0.0
    offset: float = 0.0


@dataclass(frozen=True)
class Operation:
    """A function call, aggregation or binary operator, with its operands. `group_by` is its `by` or `on` clause."""

    name: str
    operands: tuple["Expression", ...]
    group_by: tuple[str, ...] = ()


@dataclass(frozen=True)
class Subquery:
    """An expression that is evaluated every `step` seconds over `window` seconds."""

    expression: "Expression"
    window: int
    step: int


Expression = float | Selector | Operation | Subquery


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
        """Return the next token's text and advance. Raises ParseError unless it matches `expected` and `kind`."""
        token = self.tokens[self.position] if self.position < len(self.tokens) else _Token("end", "end of input")
        has_wrong_text = bool(expected) and token.text not in expected
        has_wrong_kind = bool(kind) and token.kind != kind
        if has_wrong_text or has_wrong_kind:
            raise ParseError(f"{self.position + 1}: parse error: unexpected {token.text}")
        self.position += 1
        return token.text


def parse_expression(text: str) -> Expression:
    """Parse PromQL into a tree. Raises ParseError."""
    tokens = []
    position = 0
    while position < len(text.rstrip()):
        match = TOKEN_RE.match(text, position)
        if not match:
            raise ParseError(f"1:{position + 1}: parse error: unexpected character: {text[position]!r}")
        kind = str(match.lastgroup)
        tokens.append(_Token(kind, match[kind]))
        position = match.end()

    stream = _TokenStream(tokens)
    tree = _parse_binary(stream)
    if stream.peek():
        stream.consume("end of input")  # raises ParseError for the leftover token
    return tree


def _parse_binary(stream: _TokenStream, precedence: int = 0) -> Expression:
    if precedence == len(OPERATORS_BY_PRECEDENCE):
        return _parse_primary(stream)
    tree = _parse_binary(stream, precedence + 1)
    while stream.peek() in OPERATORS_BY_PRECEDENCE[precedence]:
        operator = stream.consume()
        matching_labels = _parse_label_list(stream, "on")
        rhs = _parse_binary(stream, precedence + 1)
        tree = Operation(operator, (tree, rhs), matching_labels)
    return tree


def _parse_primary(stream: _TokenStream) -> Expression:
    """Parse a parenthesised expression, a negation, a number, an aggregation, a function call or a selector."""
    if stream.peek() == "(":
        stream.consume()
        tree = _parse_binary(stream)
        stream.consume(")")
        return _parse_subquery(stream, tree) if stream.peek() == "[" else tree
    if stream.peek() == "-":
        stream.consume()
        return Operation("*", (-1.0, _parse_primary(stream)))
    if stream.peek()[:1].isdigit():
        return float(stream.consume(kind="number"))
    name = "" if stream.peek() == "{" else stream.consume(kind="name")  # a selector may omit the metric name
    if name in AGGREGATES:
        return _parse_aggregation(stream, name)
    return _parse_function_call(stream, name) if stream.peek() == "(" else _parse_selector(stream, name)


def _parse_aggregation(stream: _TokenStream, name: str) -> Operation:
    group_by = _parse_label_list(stream, "by")
    stream.consume("(")
    operand = _parse_binary(stream)
    stream.consume(")")
    if not group_by:  # the clause may also follow the operand
        group_by = _parse_label_list(stream, "by")
    return Operation(name, (operand,), group_by)


def _parse_label_list(stream: _TokenStream, keyword: str) -> tuple[str, ...]:
    if stream.peek() != keyword:
        return ()
    stream.consume()
    stream.consume("(")
    label_names = []
    while stream.peek() != ")":
        label_names.append(_parse_string(stream) if stream.peek().startswith('"') else stream.consume(kind="name"))
        if stream.peek() == ",":
            stream.consume()
    stream.consume(")")
    return tuple(label_names)


def _parse_function_call(stream: _TokenStream, name: str) -> Operation:
    stream.consume("(")
    arguments = []
    while stream.peek() != ")":
        arguments.append(_parse_binary(stream))
        if stream.peek() != ")":
            stream.consume(",")
    stream.consume(")")
    return Operation(name, tuple(arguments))


def _parse_selector(stream: _TokenStream, name: str) -> Selector:
    """Parse the optional `{matchers}`, `[window]` and `offset` that follow a metric name."""
    matchers: list[tuple[str, str, str]] = []
    if stream.peek() == "{":
        stream.consume()
        while stream.peek() != "}":
            is_quoted = stream.peek().startswith(("'", '"', "`"))
            label = _parse_string(stream) if is_quoted else stream.consume(kind="name")
            if is_quoted and stream.peek() in (",", "}"):
                name = label  # a quoted string without an operator is the metric name, as in {"http.requests"}
            else:
                operator = stream.consume("=", "!=", "=~", "!~")
                value = _parse_string(stream)
                matchers.append((label, operator, value))
            if stream.peek() == ",":
                stream.consume()
        stream.consume("}")
    window = offset = 0
    if stream.peek() == "[":
        stream.consume()
        window = _parse_duration(stream)
        stream.consume("]")
    if stream.peek() == "offset":
        stream.consume()
        offset = _parse_duration(stream)
    return Selector(name, tuple(matchers), window, offset)


def _parse_subquery(stream: _TokenStream, expression: Expression) -> Subquery:
    stream.consume("[")
    window = _parse_duration(stream)
    stream.consume(":")
    step = _parse_duration(stream)
    stream.consume("]")
    return Subquery(expression, window, step)


def _parse_string(stream: _TokenStream) -> str:
    return stream.consume(kind="text")[1:-1]  # without the quotes


def _parse_duration(stream: _TokenStream) -> int:
    """Parse a duration such as `5m` into seconds."""
    duration = stream.consume(kind="duration")
    return int(duration[:-1]) * SECONDS_PER_UNIT[duration[-1]]
