"""SQL: run a script in one transaction against a Postgres database of one's own. Off until the operator allows it."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime

from apps.providers.adapters.sql import client, preflight, queries, row_counts, safety_copy, script_run, scripts
from rollback_portal.sdk.account_identity.account import Account
from rollback_portal.sdk.account_identity.database_url import database
from rollback_portal.sdk.check_support import ends_in_a_check_result
from rollback_portal.sdk.contract import (
    Access,
    Action,
    Airlock,
    Call,
    Check,
    CheckResult,
    Field,
    Finding,
    IdempotencyClass,
    Observation,
    Outcome,
    Parameter,
    Proof,
    Provider,
    Risk,
    Seen,
    Sending,
    Verification,
)
from rollback_portal.sdk.outcomes import ends_in_an_observation, ends_in_an_outcome
from rollback_portal.sdk.shared import migration_tables

SCRIPT = (
    Parameter("script", "SQL script", help="Statements with “;” between them; the portal begins and commits."),
    Parameter(
        "expected_rows", "Rows it changes", kind="number", required=False,
        help="Counted over INSERT, UPDATE, DELETE and MERGE. Another number takes everything back.",
    ),
    Parameter("copy", "Safety copy it needs", required=False, help="Name of a copy made by “copy_tables”."),
    Parameter("no_copy_because", "Why it needs no copy", required=False),
    Parameter("statement_seconds", "Longest statement, in seconds", kind="number", required=False, help="15"),
    Parameter("lock_seconds", "Longest wait for a lock, in seconds", kind="number", required=False, help="3"),
)  # fmt: skip
LOOK = (
    Parameter("look", "Query that shows the effect", help="One reading statement that gives one value."),
    Parameter("wanted", "Value it gives afterwards", help="As Postgres writes it: 3, t, v42."),
)
LOST = "Whatever the script overwrites, deletes or drops. Only a copy made before brings it back."
LONGEST_SECONDS = 3600.0
TAKEN_BACK = "Cancelling ends the statement under way within seconds, and the database takes everything back."
UNDO = "Write the rows back from the safety copy (the schema rollback_copy_…), or restore the database."

RUN_SCRIPT = Action(
    name="run_script",
    title="Run a SQL script",
    parameters=SCRIPT,
    risk=Risk.DESTRUCTIVE,
    idempotency_class=IdempotencyClass.UNREPEATABLE,
    undo=UNDO,
    usual_seconds=3,
    gives_up_seconds=60,
    settle_seconds=2,
    call_seconds=LONGEST_SECONDS,
    when_cancelled=TAKEN_BACK,
    lost=LOST,
)
RUN_SEEN_SCRIPT = Action(
    name="run_seen_script",
    title="Run a SQL script and see its effect",
    parameters=(*SCRIPT, *LOOK),
    risk=Risk.DESTRUCTIVE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo=UNDO,
    usual_seconds=3,
    gives_up_seconds=60,
    settle_seconds=2,
    call_seconds=LONGEST_SECONDS,
    when_cancelled=TAKEN_BACK,
    lost=LOST,
)
COPY_TABLES = Action(
    name="copy_tables",
    title="Keep a copy of tables in the database",
    parameters=(
        Parameter("tables", "Tables", kind="list", help="orders, or public.orders"),
        Parameter("copy", "Name of the copy", help="It becomes the schema rollback_copy_<name>."),
    ),
    risk=Risk.SAFE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo="Drop the schema rollback_copy_<name> when it is no longer needed.",
    usual_seconds=5,
    gives_up_seconds=60,
    settle_seconds=2,
    call_seconds=LONGEST_SECONDS,
    when_cancelled=TAKEN_BACK,
)
QUERY = Check(
    "query",
    "Ask the database",
    (
        Parameter("query", "Query", help="One reading statement that gives one value."),
        Parameter("equals", "Value it must give", required=False, help="Left out: any value but NULL holds."),
    ),
)
COUNTS = Check(
    "counts",
    "Count rows",
    (
        Parameter("tables", "Tables", kind="list", required=False, help="orders, or public.orders"),
        Parameter(
            "queries", "Queries, by name", kind="json", required=False,
            help="Each a reading statement that gives one number: {open orders: SELECT count(*) FROM …}.",
        ),
    ),
    counts=True,
)  # fmt: skip


class Sql(Provider):
    """One Postgres database."""

    slug = "sql"
    name = "SQL"
    settings = (
        Field("user", "Role", help="A role of its own with the least rights; no superuser."),
        Field(
            "tls", "TLS", required=False, kind="choice", choices=client.MODES,
            help="verify-full (usual), require (encrypted, but any server is believed) or disable.",
        ),
        Field("ca_certificate", "Certificate authority (PEM)", required=False, kind="lines"),
        Field(
            "history_host", "Host of the past (Neon)", required=False, placeholder="br-….neon.tech",
            help="As “neon connection-string BRANCH@TIME” names it. Then rows are compared with those from before.",
        ),
    )  # fmt: skip
    credentials = (Field("password", "Password"),)
    actions = (RUN_SCRIPT, RUN_SEEN_SCRIPT, COPY_TABLES)
    checks = (QUERY, COUNTS, *migration_tables.CHECKS)
    roles = ("database", "data")
    address_schemes = client.SCHEMES
    address_example = "postgresql://db.example.com:5432/portal"
    support = "https://www.postgresql.org/support/"

    def accounts(self, access: Access) -> tuple[Account, ...]:
        """Return the database, whichever role signs in."""
        found = database(access.base_url, user=access.settings.get("user", ""))
        return (found,) if found else ()

    def problems(self, call: Call) -> Sequence[str]:
        """Refuse while scripts are switched off, and what can never run in one transaction."""
        if found := super().problems(call):
            return found
        if not client.switched_on():
            return (client.OFF,)
        given = call.parameters
        if call.action == COPY_TABLES.name:
            found = [safety_copy.name_problem(given["copy"]), *safety_copy.table_problems(given["tables"])]
            return [text for text in found if text]
        found = [*scripts.problems(given["script"]), *_limits(call)]
        if call.action == RUN_SEEN_SCRIPT.name:
            found += [text for text in (scripts.question_problem(given["look"]),) if text]
        return found

    def questions(self, call: Call) -> Sequence[str]:
        """Return the queries of a call: its own look, or what a check asks."""
        given = call.parameters
        named = given.get("queries") or {}
        more = named.values() if isinstance(named, dict) else ()
        return [str(text) for text in (given.get("look"), given.get("query"), *more) if text]

    def check_problems(self, call: Call) -> Sequence[str]:
        """Refuse what is not one reading query, or nothing that can be counted."""
        if found := super().check_problems(call):
            return found
        if call.action == COUNTS.name:
            return row_counts.problems(call.parameters)
        if call.action != QUERY.name:
            return ()
        problem = scripts.question_problem(call.parameters["query"])
        return [problem] if problem else []

    def check(self, access: Access) -> list[Finding]:
        """Sign in and ask for what scripts and copies need; change nothing."""
        return preflight.findings(access)

    @ends_in_an_observation
    def observe(self, access: Access, call: Call, sending: Sending | None = None) -> Observation:
        """Ask the script's own query, or look for the copy; a script without a query cannot be seen."""
        if call.action == RUN_SCRIPT.name:
            text = "What this script changes cannot be read: it names no query. Look into the database."
            return Observation(Seen.UNREADABLE, text)
        look = queries.copied if call.action == COPY_TABLES.name else queries.value
        return look(access, call, sending)

    @ends_in_an_outcome
    def apply(self, access: Access, call: Call, sending: Sending) -> Outcome:
        """Run the transaction; what does not end as planned is taken back whole."""
        work = script_run.copy if call.action == COPY_TABLES.name else script_run.script
        return work(access, call, sending)

    def verify(self, access: Access, call: Call, sending: Sending) -> Verification:
        """Ask again; for a script without a query the answer to its COMMIT is all the proof there is."""
        if call.action != RUN_SCRIPT.name:
            return super().verify(access, call, sending)
        text = "The database confirmed the COMMIT. What it changed can be proven by a check step."
        return Verification(Proof.SATISFIED, text, (("done", text),))

    @ends_in_a_check_result
    def examine(self, access: Access, call: Call) -> CheckResult:
        """Ask the query, count or read the tables of migrations, in a transaction that cannot write."""
        if call.action == COUNTS.name:
            return row_counts.counted(access, call)
        if call.action == QUERY.name:
            return queries.checked(access, call)
        return queries.of_migration(access, call)

    def counted_at(self, access: Access, call: Call, at: datetime) -> CheckResult | None:
        """Count in the history that Neon keeps of the database; None where the connection names no host for it."""
        past = client.as_of(access, at)
        return self.examine(past, call) if past else None

    def call_seconds(self, access: Access, call: Call) -> float:
        """Return what a script's own limits add up to; a copy has the time that it takes."""
        longest = super().call_seconds(access, call)
        return longest if call.action == COPY_TABLES.name else min(script_run.longest_seconds(call), longest)

    def airlock(self, access: Access, call: Call) -> Airlock | None:
        """Count the statements of a script and name the copy that is kept before it."""
        return None if call.action == COPY_TABLES.name else queries.airlock(access, call)

    def what_stays(self, call: Call) -> Sequence[str]:
        """Say what a script leaves behind."""
        if call.action == COPY_TABLES.name:
            return ("The copy stays in the database until somebody drops its schema.",)
        return ("What the script changed stays changed; the portal does not undo it.",)


def _limits(call: Call) -> list[str]:
    """Return what is wrong with the guards of a script."""
    given, found = call.parameters, []
    if bool(given.get("copy")) is bool(given.get("no_copy_because")):
        found.append("Name the safety copy that it needs (“copy”), or say why it needs none (“no_copy_because”).")
    elif given.get("copy") and (problem := safety_copy.name_problem(given["copy"])):
        found.append(problem)
    for name in ("statement_seconds", "lock_seconds"):
        if given.get(name) is not None and not 0 < given[name] <= LONGEST_SECONDS:
            found.append(f"“{name}” must be more than 0 and at most {LONGEST_SECONDS:g}.")
    return found
