"""Known command-line tools: their exit codes, output patterns and forbidden arguments.

Only errors that a tool reports before changing anything count as "nothing was changed". Any other failure may be
partial, because most tools commit after each migration.

Sources: knex `bin/cli.js` and `Migrator.js`; Prisma's error reference; Alembic `util/messaging.py` (a CommandError
exits with 255); Django `commands/migrate.py`; Rails `databases.rake`; golang-migrate `internal/cli`; the psql manual.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from enum import StrEnum
from typing import NamedTuple


class ExitKind(StrEnum):
    """What a command's exit means. The values are those of the SDK's `OutcomeKind`."""

    SUCCEEDED = "succeeded"
    REJECTED = "rejected"
    RETRY_LATER = "retry_later"
    AMBIGUOUS = "ambiguous"


SUCCEEDED, REJECTED, RETRY_LATER, AMBIGUOUS = (
    ExitKind.SUCCEEDED,
    ExitKind.REJECTED,
    ExitKind.RETRY_LATER,
    ExitKind.AMBIGUOUS,
)
PARTIAL_CHANGE_MESSAGE = "Changes may have been partially applied. Check the database before retrying."


@dataclass(frozen=True)
class OutputRule:
    """Maps an output pattern and exit codes to an outcome and an explanation."""

    pattern: str
    exit_codes: tuple[int, ...]
    kind: ExitKind
    meaning: str


@dataclass(frozen=True)
class Tool:
    """A tool's executables, forbidden and required arguments, and output rules.

    Each entry of `forbidden_args` holds whole-argument patterns that may not all occur in one command line, in any
    order, unless an argument matches `exemption_pattern`.
    """

    name: str
    executable_pattern: str = ""
    forbidden_args: tuple[tuple[str, ...], ...] = ()
    required_args: tuple[str, ...] = ()
    output_rules: tuple[OutputRule, ...] = ()
    exemption_pattern: str = r"(?!)"


def build_connection_error_pattern(started_pattern: str) -> str:
    """Return a regex for a libpq connection error in output that does not match `started_pattern`."""
    return rf"(?s)\A(?!.*{started_pattern}).*connection to server .{{0,300}} failed"


TOOLS = {
    tool.name: tool
    for tool in (
        Tool(
            "drizzle",
            "drizzle-kit",
            forbidden_args=(("drop",), ("push",)),
            output_rules=(
                OutputRule(
                    "Unknown command",
                    (1,),
                    REJECTED,
                    "Unknown drizzle-kit command. drizzle-kit does not support rolling back.",
                ),
            ),
        ),
        Tool(
            "prisma",
            "prisma",
            forbidden_args=(("migrate", "reset|dev"), ("db", "push"), ("--accept-data-loss.*",), ("--force-reset.*",)),
            output_rules=(
                OutputRule(
                    "P3012",
                    (1,),
                    REJECTED,
                    "Prisma can only mark failed migrations as rolled back, and this migration succeeded.",
                ),
                OutputRule("P3011", (1,), REJECTED, "The migration was never applied to this database."),
                OutputRule("P3008", (1,), REJECTED, "The migration is already recorded as applied."),
                OutputRule("P3009", (1,), REJECTED, "Blocked by a failed migration. Resolve that migration first."),
                OutputRule("P1000|P1001|P1003", (1,), REJECTED, "Prisma could not connect to the database."),
                OutputRule("have not yet been applied", (1,), REJECTED, "The status check found pending migrations."),
                OutputRule("Database schema is up to date", (0,), SUCCEEDED, "The database schema is up to date."),
            ),
        ),
        Tool(
            "knex",
            "knex",
            forbidden_args=(("--all.*",),),
            output_rules=(
                OutputRule("Already at the base migration", (0,), SUCCEEDED, "No migrations to revert."),
                OutputRule(
                    "Migration table is already locked",
                    (1,),
                    REJECTED,
                    "The knex migration lock is held by another run, which may have crashed. To release it, "
                    "run `knex migrate:unlock`.",
                ),
                OutputRule("was not run", (1,), REJECTED, "The migration is not applied to this database."),
                OutputRule(
                    "migration directory is corrupt",
                    (1,),
                    REJECTED,
                    "This checkout is missing migrations that are applied to the database. Run the command "
                    "from the newer code.",
                ),
            ),
        ),
        Tool(
            "alembic",
            "alembic|flask",
            forbidden_args=(("downgrade", r"(\w+:)?base(\+\d+)?"),),
            output_rules=(
                OutputRule("Can't locate revision", (255,), REJECTED, "Revision not found in this checkout."),
                OutputRule(
                    "didn't produce \\d+ migrations", (255,), REJECTED, "Not enough revisions to downgrade that far."
                ),
                OutputRule("Multiple head revisions", (255,), REJECTED, "Multiple heads found. Specify the revision."),
                OutputRule(
                    "not on all head revisions|not up to date",
                    (255,),
                    REJECTED,
                    "The database is not at the head revision.",
                ),
                OutputRule(
                    build_connection_error_pattern("Running (?:up|down)grade"),
                    (1,),
                    REJECTED,
                    "Alembic could not connect to the database.",
                ),
            ),
        ),
        Tool(
            "django",
            "manage|django-admin",
            forbidden_args=(
                ("flush|reset_db",),
                ("--fa.*",),
                ("migrate", "zero"),
            ),  # Django accepts abbreviated options
            output_rules=(
                OutputRule("No migrations to (?:apply|unapply)", (0,), SUCCEEDED, "No migrations to revert."),
                OutputRule(
                    "Cannot find a migration matching|More than one migration matches|No installed app with label"
                    "|does not have migrations",
                    (1,),
                    REJECTED,
                    "Django could not find the migration.",
                ),
                OutputRule(
                    "IrreversibleError",
                    (1,),
                    AMBIGUOUS,
                    f"One of the migrations is irreversible. {PARTIAL_CHANGE_MESSAGE}",
                ),
                OutputRule(
                    build_connection_error_pattern("(?:Una|A)pplying "),
                    (1,),
                    REJECTED,
                    "Django could not connect to the database.",
                ),
            ),
        ),
        Tool(
            "rails",
            "rails|rake",
            forbidden_args=(
                (r"db:(drop|reset|setup|purge|truncate_all|seed:replant|(schema|structure):load|migrate:reset)\b.*",),
                (r"db:migrate\b.*", "VERSION=0*"),
            ),
            output_rules=(
                OutputRule(
                    "multiple database application",
                    (1,),
                    REJECTED,
                    "Specify the database, for example db:rollback:primary.",
                ),
                OutputRule(
                    "VERSION is required|UnknownMigrationVersionError|No migration with version number",
                    (1,),
                    REJECTED,
                    "Rails could not find the migration version.",
                ),
                OutputRule(
                    "ConcurrentMigrationError", (1,), RETRY_LATER, "Another migration holds the Rails migration lock."
                ),
                OutputRule(
                    "NoDatabaseError|ConnectionNotEstablished",
                    (1,),
                    REJECTED,
                    "Rails could not connect to the database.",
                ),
                OutputRule(
                    "IrreversibleMigration",
                    (1,),
                    AMBIGUOUS,
                    f"One of the migrations is irreversible. {PARTIAL_CHANGE_MESSAGE}",
                ),
                OutputRule(
                    "Schema migrations table does not exist",
                    (1,),
                    REJECTED,
                    "No migrations have been run on this database.",
                ),
                OutputRule(
                    r"\A\s*\Z", (0,), SUCCEEDED, "Rails produced no output, which means there was nothing to do."
                ),
            ),
        ),
        Tool(
            "golang-migrate",
            "migrate",
            forbidden_args=(("drop",), ("--?all.*",)),  # Go accepts one dash or two
            output_rules=(
                OutputRule("no change", (0,), SUCCEEDED, "No migrations to revert."),
                OutputRule(
                    "Dirty database version",
                    (1,),
                    REJECTED,
                    "An earlier migration failed and left the database dirty. Repair the database, then run `force`.",
                ),
                OutputRule(r"(?s)\A(?!.*panic:).*Usage:", (2,), REJECTED, "Invalid command-line arguments."),
            ),
        ),
        Tool(
            "flyway",
            "flyway",
            forbidden_args=(
                ("clean",),
                ("-.*cleanOnValidationError=true|FLYWAY_CLEAN_ON_VALIDATION_ERROR=true",),
            ),
            output_rules=(
                OutputRule(
                    "Upgrade Required|Teams Edition|Enterprise",
                    (1,),
                    REJECTED,
                    "Undo requires a paid edition of Flyway.",
                ),
            ),
        ),
        Tool(
            # `migration down` drops every user schema and recreates it without data.
            "supabase",
            "supabase",
            forbidden_args=(("db", "reset|push"), ("migration", "down"), ("projects|branches", "delete")),
        ),
        Tool(
            "psql",
            "psql|dropdb",
            forbidden_args=((r"(?s).*\bdrop\s+(database|schema|owned)\b.*",), (r"(.*/)?dropdb",)),
            required_args=("-X", "-1", "ON_ERROR_STOP=1"),
            output_rules=(
                OutputRule("", (1,), REJECTED, "psql could not start the script. Nothing was committed."),
                OutputRule("", (3,), REJECTED, "The script failed and was fully rolled back."),
                OutputRule(
                    "psql: error: (connection to server|could not)",
                    (2,),
                    REJECTED,
                    "psql could not connect to the database.",
                ),
                OutputRule(
                    "",
                    (2,),
                    AMBIGUOUS,
                    "psql lost the database connection. The script may or may not have been committed.",
                ),
            ),
        ),
        Tool(
            "sequelize",
            "sequelize(-cli)?",
            forbidden_args=(("db:drop|db:seed:undo:all",), ("db:migrate:undo:all",)),
            exemption_pattern="--to(=.*)?",
        ),
        Tool(
            "docker",
            "(docker|podman)(-compose)?",
            forbidden_args=(
                ("down", r"-v(t\d*)?|--volumes(=true)?"),
                ("volume", "rm|remove|prune"),
                ("system", "prune", "--volumes(=true)?"),
            ),
        ),
        Tool(
            "kubectl",
            "kubectl|oc",
            forbidden_args=(
                ("delete", r"(.*,)?(ns|namespaces?|pvc?|persistentvolume(claim)?s?|crds?|customresource.*)([/,].*)?"),
                ("delete", "all", "--all(=true)?"),
                ("delete", "-A|--all-namespaces(=true)?"),
            ),
        ),
        Tool(
            "terraform",
            "terraform|tofu|terragrunt",
            forbidden_args=(("destroy",), ("apply", "--?destroy(=true)?")),
        ),
        Tool("other"),
    )
}


class ExitClassification(NamedTuple):
    kind: ExitKind
    explanation: str


def classify_exit(tool: Tool, exit_code: int, output: str) -> ExitClassification:
    """Return the outcome and explanation for an exit code and output. A negative code is a signal."""
    for rule in tool.output_rules:
        if exit_code in rule.exit_codes and re.search(rule.pattern, output):
            return ExitClassification(rule.kind, rule.meaning)
    if exit_code == 0:
        return ExitClassification(SUCCEEDED, "")
    return ExitClassification(AMBIGUOUS, PARTIAL_CHANGE_MESSAGE)
