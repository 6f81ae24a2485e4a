"""What the tools say and mean: their exit codes, their known sentences, and what of them is never allowed.

Only what a tool says before it touches anything counts as "nothing was changed". Every other failure may have gone
half its way, for most tools commit after each migration.

Sources: knex `bin/cli.js` and `Migrator.js`; Prisma's error reference; Alembic `util/messaging.py` (a CommandError
ends with 255); Django `commands/migrate.py`; Rails `databases.rake`; golang-migrate `internal/cli`; psql's manual page.
"""

from __future__ import annotations

import re
from dataclasses import dataclass

from rollback_portal.sdk.contract import OutcomeKind

DONE, NO, LATER, UNKNOWN = (
    OutcomeKind.SUCCEEDED,
    OutcomeKind.REJECTED,
    OutcomeKind.RETRY_LATER,
    OutcomeKind.AMBIGUOUS,
)
HALF = "Part of it may have gone through; look at the database before anything is repeated."


@dataclass(frozen=True)
class Sign:
    """A sentence of a tool with one of the exit codes, and what it means."""

    pattern: str
    exits: tuple[int, ...]
    kind: OutcomeKind
    meaning: str


@dataclass(frozen=True)
class Tool:
    """One tool: its programs, what may never be on the list, what must be there, and what its answers mean.

    Each entry of `never` has patterns of whole words that may not stand in one command line together, in any order,
    unless a word fits `unless`.
    """

    name: str
    programs: str = ""
    never: tuple[tuple[str, ...], ...] = ()
    needs: tuple[str, ...] = ()
    signs: tuple[Sign, ...] = ()
    unless: str = r"(?!)"


def unopened(begun: str) -> str:
    """Return the pattern of a database that refused the line (libpq's words) before the tool said that it had begun."""
    return rf"(?s)\A(?!.*{begun}).*connection to server .{{0,300}} failed"


TOOLS = {
    tool.name: tool
    for tool in (
        Tool("drizzle", "drizzle-kit", never=(("drop",), ("push",)), signs=(
            Sign("Unknown command", (1,), NO, "drizzle-kit has no such command; it has none to go back."),
        )),
        Tool(
            "prisma",
            "prisma",
            never=(("migrate", "reset|dev"), ("db", "push"), ("--accept-data-loss.*",), ("--force-reset.*",)),
            signs=(
                Sign("P3012", (1,), NO, "Prisma takes back the record of a failed migration only; this one succeeded."),
                Sign("P3011", (1,), NO, "That migration was never applied to this database."),
                Sign("P3008", (1,), NO, "That migration is recorded as applied already."),
                Sign("P3009", (1,), NO, "A failed migration stands in the way: resolve it first."),
                Sign("P1000|P1001|P1003", (1,), NO, "Prisma could not open the database."),
                Sign("have not yet been applied", (1,), NO, "Migrations wait to be applied; this only looked."),
                Sign("Database schema is up to date", (0,), DONE, "The database is in step with the migrations."),
            ),
        ),
        Tool(
            "knex",
            "knex",
            never=(("--all.*",),),
            signs=(
                Sign("Already at the base migration", (0,), DONE, "There was nothing to take back."),
                Sign(
                    "Migration table is already locked", (1,), NO,
                    "Another run holds knex's lock, or died with it; `knex migrate:unlock` frees it.",
                ),
                Sign("was not run", (1,), NO, "That migration is not applied here."),
                Sign(
                    "migration directory is corrupt", (1,), NO,
                    "This checkout lacks migrations that the database has: run it from the newer code.",
                ),
            ),
        ),
        Tool(
            "alembic",
            "alembic|flask",
            never=(("downgrade", r"(\w+:)?base(\+\d+)?"),),
            signs=(
                Sign("Can't locate revision", (255,), NO, "This checkout does not have that revision."),
                Sign("didn't produce \\d+ migrations", (255,), NO, "There are not as many revisions to go back."),
                Sign("Multiple head revisions", (255,), NO, "There are several heads: name the revision."),
                Sign("not on all head revisions|not up to date", (255,), NO, "The database is not at the head."),
                Sign(unopened("Running (?:up|down)grade"), (1,), NO, "Alembic could not open the database."),
            ),
        ),
        Tool(
            "django",
            "manage|django-admin",
            never=(("flush|reset_db",), ("--fa.*",), ("migrate", "zero")),  # Django takes shortened options
            signs=(
                Sign("No migrations to (?:apply|unapply)", (0,), DONE, "There was nothing to take back."),
                Sign(
                    "Cannot find a migration matching|More than one migration matches|No installed app with label"
                    "|does not have migrations", (1,), NO, "Django found no such migration.",
                ),
                Sign("IrreversibleError", (1,), UNKNOWN, f"A migration on the way cannot be undone. {HALF}"),
                Sign(unopened("(?:Una|A)pplying "), (1,), NO, "Django could not open the database."),
            ),
        ),
        Tool(
            "rails",
            "rails|rake",
            never=(
                (r"db:(drop|reset|setup|purge|truncate_all|seed:replant|(schema|structure):load|migrate:reset)\b.*",),
                (r"db:migrate\b.*", "VERSION=0*"),
            ),
            signs=(
                Sign("multiple database application", (1,), NO, "Name the database: db:rollback:primary."),
                Sign("VERSION is required|UnknownMigrationVersionError|No migration with version number", (1,), NO,
                     "Rails knows no such version."),
                Sign("ConcurrentMigrationError", (1,), LATER, "Another migration holds Rails' lock."),
                Sign("NoDatabaseError|ConnectionNotEstablished", (1,), NO, "Rails could not open the database."),
                Sign("IrreversibleMigration", (1,), UNKNOWN, f"A migration on the way cannot be undone. {HALF}"),
                Sign("Schema migrations table does not exist", (1,), NO, "No migration was ever run here."),
                Sign(r"\A\s*\Z", (0,), DONE, "Rails had nothing to do: it says nothing then."),
            ),
        ),
        Tool(
            "golang-migrate",
            "migrate",
            never=(("drop",), ("--?all.*",)),  # Go takes one dash or two
            signs=(
                Sign("no change", (0,), DONE, "There was nothing to take back."),
                Sign("Dirty database version", (1,), NO, "An earlier one broke off: repair, then `force`."),
                Sign(r"(?s)\A(?!.*panic:).*Usage:", (2,), NO, "It was called wrongly."),
            ),
        ),
        Tool("flyway", "flyway", never=(
            ("clean",), ("-.*cleanOnValidationError=true|FLYWAY_CLEAN_ON_VALIDATION_ERROR=true",),
        ), signs=(
            Sign("Upgrade Required|Teams Edition|Enterprise", (1,), NO, "Undo needs a paid edition of Flyway."),
        )),
        Tool(
            # `migration down` drops every user schema and builds it again without the data.
            "supabase",
            "supabase",
            never=(("db", "reset|push"), ("migration", "down"), ("projects|branches", "delete")),
        ),
        Tool(
            "psql",
            "psql|dropdb",
            never=((r"(?s).*\bdrop\s+(database|schema|owned)\b.*",), (r"(.*/)?dropdb",)),
            needs=("-X", "-1", "ON_ERROR_STOP=1"),
            signs=(
                Sign("", (1,), NO, "psql could not begin, and nothing was committed."),
                Sign("", (3,), NO, "The script failed and was taken back whole."),
                Sign("psql: error: (connection to server|could not)", (2,), NO, "psql could not open the database."),
                Sign("", (2,), UNKNOWN, "psql lost the database: whether the script was committed is not known."),
            ),
        ),
        Tool(
            "sequelize", "sequelize(-cli)?",
            never=(("db:drop|db:seed:undo:all",), ("db:migrate:undo:all",)), unless="--to(=.*)?",
        ),
        Tool(
            "docker",
            "(docker|podman)(-compose)?",
            never=(
                ("down", r"-v(t\d*)?|--volumes(=true)?"),
                ("volume", "rm|remove|prune"),
                ("system", "prune", "--volumes(=true)?"),
            ),
        ),
        Tool(
            "kubectl",
            "kubectl|oc",
            never=(
                ("delete", r"(.*,)?(ns|namespaces?|pvc?|persistentvolume(claim)?s?|crds?|customresource.*)([/,].*)?"),
                ("delete", "all", "--all(=true)?"),
                ("delete", "-A|--all-namespaces(=true)?"),
            ),
        ),
        Tool(
            "terraform",
            "terraform|tofu|terragrunt",
            never=(("destroy",), ("apply", "--?destroy(=true)?")),
        ),
        Tool("other"),
    )
}  # fmt: skip


def judge(tool: Tool, code: int, output: str) -> tuple[OutcomeKind, str]:
    """Return what an exit code and an output mean. A negative code is the signal that ended the process."""
    for sign in tool.signs:
        if code in sign.exits and re.search(sign.pattern, output):
            return sign.kind, sign.meaning
    if code == 0:
        return DONE, ""
    return UNKNOWN, HALF
