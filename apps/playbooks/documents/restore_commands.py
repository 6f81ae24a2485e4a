"""Recognizes shell commands that restore a database. Pure; nothing is executed.

A SQL file fed to a database client counts as a restore, because its content is unknown.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field

MAX_NESTING = 4  # of quoted scripts, as in ssh HOST "sudo sh -c '...'"
MAX_ARGUMENTS = 100  # bounds the work per word
CONTINUATION = re.compile(r"\\[ \t]*\n|(?<=\s)[`^][ \t]*\n|(?<=\|)[ \t]*\n")
PROMPT = re.compile(r"^\s*(?:[\w.@~/:-]*\$|[\w.-]+@\S+[#%]|PS[^>\n]*>|\w+(?: \[\S+\])?(?:=?>|=#))\s+")
PLACEHOLDER = re.compile(r"(?<!<)<[A-Za-z][\w ./-]{0,90}(?<! )(?<! \d)>")  # <host> is not a redirection
TOKEN = re.compile(
    r"""(?P<comment>\#.*)|(?P<operator><<<|<<-?|\d?>>?&?|\|\||\|&?|&&|[<;&()])"""
    r"""|(?P<word>(?:"(?:\\.|[^"\\])*"|'[^']*'|\\.|[^\s<>|;&()])+)"""
)
QUOTED = re.compile(r""""((?:\\.|[^"\\])*)"|'([^']*)'""")

# Programs that never run their arguments as a command. Any other program may be a wrapper, like sudo or ssh.
READERS = frozenset({"cat", "cd", "echo", "grep", "head", "less", "ls", "man", "pgrep", "printf", "tail", "which"})
COMPRESSORS = frozenset({"bzip2", "gzip", "xz", "zcat", "zstd"})
DUMP_TOOLS = frozenset({"pg_dump", "pg_dumpall", "mysqldump", "mariadb-dump", "mongodump"})
FILE_TOOLS = frozenset({"apt", "apt-get", "brew", "chmod", "chown", "cp", "git", "mkdir", "mv", "rm", "scp", "vim"})
# Database clients, with their options that take a SQL file.
CLIENTS = {
    "psql": ("-f", "--file"),
    "pg:psql": ("-f", "--file"),
    "mysql": (),
    "mariadb": (),
    "sqlite3": ("-init",),
    "sqlcmd": ("-i",),
    "clickhouse-client": ("--queries-file",),
    "cqlsh": ("-f", "--file"),
    "dbshell": (),
}
RESTORE_TOOLS = frozenset({"pg_restore", "mongorestore", "mongoimport", "mysqlimport", "myloader"})
DRY_RUN_OPTIONS = frozenset({"--help", "--version", "--dry-run", "--dryrun"})
RESTORE_STATEMENT = re.compile(
    r"(?:^|;)\s*(?:\.(?:restore|read|import)\s|\\(?:ir?|include|\.)\s|source\s+\S+\.sql\b"
    r"|restore\s+(?:database|log|table)\s+\S+\s+from\b)",
    re.IGNORECASE,
)
# Subcommands of other tools, matched against their arguments joined by spaces.
SUBCOMMANDS = {
    "aws": r"\b(?:rds|docdb|neptune|redshift|dynamodb) restore-|\brds backtrack-db|\bbackup start-restore-job",
    "gcloud": r"\b(?:sql (?:backups restore|import)|firestore import|(?:spanner|firestore) databases restore)\b",
    "az": r"\b(?:postgres|mysql|mariadb|sql|cosmosdb)(?: [\w-]+)? (?:(?:geo-?)?restore|import)\b",
    "heroku": r"\bpg:(?:backups[: ]restore|copy|push)\b",
    "doctl": r"\bdatabases? (?:fork|create .*--restore-from)",
    "neonctl": r"\bbranch(?:es)? restore\b",
    "neon": r"\bbranch(?:es)? restore\b",
    "supabase": r"\bbackups restore\b",
    "pscale": r"\b(?:backup restore|restore-dump)\b",
    "wrangler": r"\bd1 (?:time-travel restore|execute .*--file)",
    "convex": r"^import\b",
    "atlas": r"\brestores? start\b",
    "pgbackrest": r"(?:^| )restore\b",
    "barman": r"^(?:recover|restore)\b",
    "wal-g": r"\bbackup-fetch\b",
    "litestream": r"^restore\b",
    "xtrabackup": r"--(?:copy|move)-back\b",
    "mariabackup": r"--(?:copy|move)-back\b",
    "etcdctl": r"\bsnapshot restore\b",
    "etcdutl": r"\bsnapshot restore\b",
    "velero": r"\brestore create\b",
    "wp": r"\bdb import\b",
    "manage.py": r"^(?:loaddata|dbrestore)\b",
}
KNOWN_PROGRAMS = frozenset({*CLIENTS, *RESTORE_TOOLS, *SUBCOMMANDS})
RESTORE_SCRIPT = re.compile(
    r"(?:[\w-]*[_-])?restore(?:[_-][\w-]*)?\.(?:sh|py|ps1|js|ts)|(?:db|database|backup):restore"
)


@dataclass
class Command:
    """A simple command. `has_input` is true if a file or another program's data is its standard input."""

    argv: list[str] = field(default_factory=list)
    has_input: bool = False


def logical_lines(script: str) -> list[str]:
    """Return the lines of a script, with continuations joined."""
    return CONTINUATION.sub(" ", script).split("\n")


def is_restore_command(line: str, *, has_input: bool = False, depth: int = 0) -> bool:
    """Return whether a logical line restores a database."""
    line = PROMPT.sub("", line)
    if RESTORE_STATEMENT.match(line):
        return True
    return depth <= MAX_NESTING and any(
        _restores(command.argv, command.has_input or has_input, depth) for command in _parse(line)
    )


def is_read_only(line: str) -> bool:
    """Return whether a logical line consists only of comments and commands known to leave a database unchanged."""
    return all(_only_reads(command.argv) for command in _parse(PROMPT.sub("", line)))


def _parse(line: str) -> Iterator[Command]:
    """Split a line at shell operators. Unlike shlex, this accepts the unbalanced quotes that documents contain."""
    command, redirection = Command(), ""
    for token in TOKEN.finditer(PLACEHOLDER.sub("PLACEHOLDER", line)):
        operator, word = token["operator"], token["word"]
        if word and redirection:
            command.has_input |= redirection == "<" and word != "/dev/null"
            redirection = ""
        elif word:
            command.argv.append(QUOTED.sub(lambda quoted: quoted[2] or (quoted[1] or "").replace('\\"', '"'), word))
        elif operator and ("<" in operator or ">" in operator):
            redirection = "" if operator == "<<<" else operator
        elif operator:
            command.has_input |= redirection == "<"  # process substitution: psql < <(zcat dump.gz)
            if command.argv:
                yield command
            is_echo = command.argv[:1] in (["echo"], ["printf"], ["yes"])
            is_literal = is_echo and not any(map(RESTORE_STATEMENT.search, command.argv))
            if operator == ")":  # the rest may still be arguments: kubectl exec $(...) -- psql
                command, redirection = Command(["sh"]), ""
            else:
                command, redirection = Command(has_input=operator in {"|", "|&"} and not is_literal), ""
    if command.argv:
        yield command


def _executable_name(word: str) -> str:
    return re.split(r"[/\\]", word)[-1].lower().removesuffix(".exe")


def _restores(argv: Sequence[str], has_input: bool, depth: int) -> bool:
    """Try each word as the program, so that the options of wrappers need not be known."""
    for index, word in enumerate(argv):
        program = _executable_name(word)
        is_executable_position = index == 0 or (index == 1 and argv[0] == "sudo")
        if program in DUMP_TOOLS or (program in READERS | FILE_TOOLS and is_executable_position):
            return False
        if _program_restores(program, argv[index + 1 : index + 1 + MAX_ARGUMENTS], has_input):
            return True
        if program in RESTORE_TOOLS:
            return False
        # A quoted argument may itself be a script, as in `sh -c '...'`.
        if index and " " in word and is_restore_command(word, has_input=has_input, depth=depth + 1):
            return True
    return False


def _program_restores(program: str, arguments: Sequence[str], has_input: bool) -> bool:
    """Return whether running `program` with these arguments restores a database."""
    if program not in KNOWN_PROGRAMS:
        return bool(RESTORE_SCRIPT.fullmatch(program)) and DRY_RUN_OPTIONS.isdisjoint(arguments)
    options = {argument.partition("=")[0] for argument in arguments}
    if any(option.lower() in DRY_RUN_OPTIONS for option in options):
        return False
    if program == "pg_restore":
        to_file = options & {"-f", "--file"} and not options & {"-d", "--dbname"}
        return not (to_file or options & {"-l", "--list", "-V"})
    if program in CLIENTS:
        from_file = any(option.startswith(CLIENTS[program]) and not option.startswith("--field") for option in options)
        from_file |= program == "psql" and any(re.fullmatch(r"-[1abeqX]+f", option) for option in options)
        statements = (re.sub(r"^--[\w-]+=", "", argument) for argument in arguments)
        return has_input or from_file or any(map(RESTORE_STATEMENT.search, statements))
    if program in SUBCOMMANDS:
        return bool(re.search(SUBCOMMANDS[program], " ".join(arguments)))
    return program in RESTORE_TOOLS


def _only_reads(argv: Sequence[str]) -> bool:
    """Return whether a simple command is known to leave the database unchanged."""
    if _executable_name(argv[0]) in (READERS | COMPRESSORS) - {"echo", "printf"}:  # echo may feed a client
        return True
    is_wrapped = argv[0] in {"sudo", "ssh"} or "=" in argv[0] or "exec" in argv
    for index, word in enumerate(argv if is_wrapped else argv[:1]):
        program = _executable_name(word)
        if program in DUMP_TOOLS | FILE_TOOLS:
            return program in DUMP_TOOLS
        if program in RESTORE_TOOLS:
            return not _program_restores(program, argv[index + 1 :], has_input=False)
    return False
