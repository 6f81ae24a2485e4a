"""Split a SQL script into statements and reject those that cannot run in a single transaction.

Splitting follows psql: at semicolons outside quotes, comments, parentheses and BEGIN ATOMIC bodies. Each statement is
sent separately with the extended protocol, which accepts only one, so an incorrect split causes a server error and can
never escape the transaction.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

MAX_SCRIPT_LENGTH = 100_000  # characters
MAX_STATEMENTS = 200
_TOKEN_RE = re.compile(
    r"""(?P<comment>--[^\r\n]*)
    |(?P<open>/\*)
    |(?P<dollar>\$(?:[^\W\d]\w*)?\$)
    |(?P<escaped>\b[eE]'(?:[^'\\]|\\.|'')*')
    |(?P<text>'(?:[^']|'')*')
    |(?P<name>"(?:[^"]|"")*")
    |(?P<word>[^\W\d][\w$]*)
    |(?P<number>\d[\w.]*)
    |(?P<sign>\S)""",
    re.VERBOSE | re.DOTALL,
)
_COMMENT_DELIMITER_RE = re.compile(r"/\*|\*/")
TRANSACTION_KEYWORDS = frozenset({"begin", "start", "commit", "end", "rollback", "abort", "savepoint", "release"})
NON_TRANSACTIONAL_COMMANDS = (
    "vacuum",
    "create database",
    "drop database",
    "create tablespace",
    "drop tablespace",
    "alter system",
)
WRITE_COMMANDS = frozenset({"insert", "update", "delete", "merge"})
# Checked when a playbook is written. At query time, each function's volatility in the database is checked as well.
FORBIDDEN_FUNCTION_PREFIXES = (
    "pg_terminate_", "pg_cancel_", "pg_read_", "pg_ls_", "pg_stat_file", "pg_sleep", "pg_advisory_", "pg_try_advisory_",
    "pg_notify", "pg_reload_", "pg_rotate_", "pg_promote", "pg_switch_", "pg_logical_", "pg_replication_", "pg_create_",
    "pg_drop_", "pg_file_", "dblink", "lo_", "set_config", "nextval", "setval", "query_to_xml", "cursor_to_xml",
    "crosstab", "connectby", "xpath_table",
)  # fmt: skip
MAX_IDENTIFIER_BYTES = 63  # Postgres truncates longer names


class InvalidScriptError(ValueError):
    """The text cannot be split into statements. `problem` completes a sentence that begins with "The script"."""

    def __init__(self, problem: str) -> None:
        super().__init__(f"The script {problem}")
        self.problem = problem


@dataclass(frozen=True)
class Statement:
    """A statement's text and its lower-cased words outside quotes and comments."""

    text: str
    tokens: tuple[str, ...]

    @property
    def verb(self) -> str:
        """The first keyword in upper case, e.g. DELETE."""
        return self.tokens[0].upper() if self.tokens else "?"

    def starts_with(self, *tokens: str) -> bool:
        return self.tokens[: len(tokens)] == tokens


def parse_statements(script: str) -> list[Statement]:
    """Return the script's statements in order. Raises InvalidScriptError."""
    if len(script) > MAX_SCRIPT_LENGTH:
        raise InvalidScriptError(f"exceeds {MAX_SCRIPT_LENGTH} characters.")
    if "\0" in script:
        raise InvalidScriptError("contains a NUL character, which would truncate it.")
    statements = [statement for statement in _split_statements(script) if statement.tokens]
    if not statements:
        raise InvalidScriptError("contains no statements.")
    if len(statements) > MAX_STATEMENTS:
        raise InvalidScriptError(f"has more than {MAX_STATEMENTS} statements.")
    return statements


def validate_script(script: str) -> Sequence[str]:
    """Return the reasons the script cannot run in one transaction, as far as static checks can detect."""
    try:
        statements = parse_statements(script)
    except InvalidScriptError as error:
        return (str(error),)
    messages = map(_validate_statement, statements)
    return tuple(f"Statement {number}: {message}" for number, message in enumerate(messages, 1) if message)


def validate_read_query(query: str) -> str:
    """Return an error message unless the text is a single read-only query, otherwise an empty string."""
    try:
        statements = parse_statements(query)
    except InvalidScriptError as error:
        return f"The query {error.problem}"
    if len(statements) > 1:
        return "The query must be a single statement."
    statement = statements[0]
    if statement.tokens[0] not in ("select", "with", "values", "table", "show"):
        return f"The query must be read-only (SELECT, WITH, VALUES, TABLE or SHOW), but starts with {statement.verb}."

    try:
        function_names = list_called_functions(query)
    except InvalidScriptError as error:
        return str(error)
    for name in function_names:
        if name.startswith(FORBIDDEN_FUNCTION_PREFIXES):
            return f"The query must not call {name}, which is not read-only."
    return ""


def list_called_functions(query: str) -> list[str]:
    """Return the names of the functions that a query may call: the identifiers that are followed by "(".

    Raises InvalidScriptError for an identifier written as U&"...", whose escapes could disguise a function's name.
    """
    names = []
    previous_lexeme = ""  # empty unless it was an identifier or "&"
    previous_end = -1
    for kind, lexeme, position in tokenize(query):
        if kind == "comment":
            continue
        is_quoted_identifier = kind == "name"
        directly_follows_ampersand = previous_lexeme == "&" and position == previous_end
        if is_quoted_identifier and directly_follows_ampersand:  # U&"..." is tokenized as U, & and "..."
            raise InvalidScriptError("Unicode-escaped identifiers (U&) are not allowed in queries.")
        if lexeme == "(" and previous_lexeme:
            names.append(previous_lexeme)
        previous_lexeme = _normalize_identifier(kind, lexeme)
        previous_end = position + len(lexeme)
    return list(dict.fromkeys(names))


def list_field_names(query: str) -> list[str]:
    """Return the normalised identifiers that follow a dot. Postgres can read `value.name` as the call `name(value)`."""
    names = []
    follows_dot = False
    for kind, lexeme, _position in tokenize(query):
        if kind == "comment":
            continue
        if follows_dot and kind in ("word", "name"):  # an unquoted or a quoted identifier
            names.append(_normalize_identifier(kind, lexeme))
        follows_dot = lexeme == "."
    return names


def _validate_statement(statement: Statement) -> str:
    """Return why the statement is not allowed in the portal's transaction, or an empty string."""
    tokens = statement.tokens
    keyword = tokens[0]
    if keyword in TRANSACTION_KEYWORDS or statement.starts_with("prepare", "transaction"):
        return f"{statement.verb} is not allowed because the portal manages the transaction."

    is_non_transactional = any(statement.starts_with(*command.split()) for command in NON_TRANSACTIONAL_COMMANDS)
    is_concurrent = "concurrently" in tokens[:4]  # as in CREATE UNIQUE INDEX CONCURRENTLY
    if is_non_transactional or is_concurrent:
        command_name = " ".join(tokens[:2]).upper()
        return f"{command_name} cannot run inside a transaction."

    if keyword == "copy":
        return "COPY is not allowed because it can access files and run commands. Use INSERT or CREATE TABLE … AS."
    if keyword in ("set", "reset", "discard") and not statement.starts_with("set", "local"):
        return f"{statement.verb} is not allowed because it affects the whole session. Use SET LOCAL."
    if keyword == "set" and any(word.endswith("_timeout") for word in tokens):
        return "Set timeouts in the action's parameters, not in the script."
    return ""


def _split_statements(script: str) -> Iterator[Statement]:
    """Yield each statement's text and lower-cased words, including empty statements.

    A semicolon ends a statement unless it is inside parentheses or a function's BEGIN ATOMIC ... END body.
    """
    start = 0
    paren_depth = 0
    atomic_depth = 0  # nesting inside a BEGIN ATOMIC body
    tokens: list[str] = []
    for kind, lexeme, position in tokenize(script):
        is_top_level = paren_depth <= 0 and atomic_depth == 0
        if kind == "word":
            atomic_depth = _update_atomic_depth(atomic_depth, tokens, lexeme.lower())
            tokens.append(lexeme.lower())
        elif lexeme == ";" and is_top_level:
            yield Statement(script[start:position].strip(), tuple(tokens))
            start = position + 1
            paren_depth = 0
            tokens = []
        elif kind != "comment":
            if lexeme == "(":
                paren_depth += 1
            elif lexeme == ")":
                paren_depth -= 1
            if not tokens:
                # The statement starts with a non-word such as "(". Keep its next word from counting as its verb.
                tokens.append("?")
    yield Statement(script[start:].strip(), tuple(tokens))


def _update_atomic_depth(depth: int, tokens: list[str], word: str) -> int:
    """Track the nesting depth inside a BEGIN ATOMIC body. CASE counts too, as it also closes with END."""
    previous_word = tokens[-1] if tokens else ""
    if previous_word == "begin" and word == "atomic":
        return depth + 1
    if depth and word == "case":
        return depth + 1
    if depth and word == "end":
        return depth - 1
    return depth


def tokenize(script: str) -> Iterator[tuple[str, str, int]]:
    """Yield each SQL token's kind, text and position. Raises InvalidScriptError for unclosed quotes or comments.

    The kind is the name of the matching group in _TOKEN_RE; "sign" is any single character that no other group matches.
    """
    position = 0
    while match := _TOKEN_RE.search(script, position):
        kind = str(match.lastgroup)
        lexeme = match.group()
        position = match.end()
        if kind == "open":  # the start of a block comment
            position = _find_comment_end(script, position)
            kind = "comment"
        elif kind == "dollar":  # a $tag$ quote, which ends at the same tag
            end = script.find(lexeme, position)
            if end < 0:
                raise InvalidScriptError(f"has an unclosed {lexeme} quote.")
            position = end + len(lexeme)
        elif kind == "sign" and lexeme in "'\"":  # a closed quote would have matched as a whole
            raise InvalidScriptError(f"has an unclosed {lexeme} quote.")
        elif kind == "sign" and lexeme == "\\":
            raise InvalidScriptError("contains “\\” outside a string. psql meta-commands are not supported.")
        yield kind, lexeme, match.start()


def _find_comment_end(script: str, position: int) -> int:
    """Return the end position of a block comment, allowing for nesting. Raises InvalidScriptError."""
    depth = 1
    for delimiter in _COMMENT_DELIMITER_RE.finditer(script, position):
        depth += 1 if delimiter[0] == "/*" else -1
        if not depth:
            return delimiter.end()
    raise InvalidScriptError("has an unclosed comment.")


def _normalize_identifier(kind: str, lexeme: str) -> str:
    """Return an identifier token as Postgres stores it, "&" as is, and "" for any other token."""
    if kind == "word":
        name = lexeme.lower()
    elif kind == "name":  # a double-quoted identifier
        name = lexeme[1:-1].replace('""', '"')
    elif lexeme == "&":  # kept so that callers can detect a Unicode-escaped identifier, U&"name"
        return lexeme
    else:
        return ""
    return name.encode()[:MAX_IDENTIFIER_BYTES].decode(errors="ignore")
