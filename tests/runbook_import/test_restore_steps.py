"""The importer marks a step as a restore by its commands, not by prose or sample output."""

from __future__ import annotations

import shlex
import textwrap

import pytest
from hypothesis import given, seed, settings
from hypothesis import strategies as st

from apps.playbooks.commands.risk import assess
from apps.playbooks.commands.shell import find_commands
from apps.playbooks.definition.playbook import HumanStep
from apps.playbooks.file_format.parser import parse
from apps.playbooks.file_format.writer import to_yaml
from apps.runbook_import.extraction.restores import NO_STEP
from apps.runbook_import.importer import import_document
from apps.runbook_import.outline.choices import SAFE, QuestionKind
from rollback_portal.sdk.contract import Risk
from tests.playbooks.seeds import SEEDS
from tests.runbook_import.support.outline import get_question, read

RESTORES = [
    'psql "$DATABASE_URL" < /srv/nightly/shop.sql',
    "psql shop <shop.sql >load.log 2>&1",
    "psql -h <host> shop < <dump-file>",
    "psql -v ON_ERROR_STOP=1 -f shop.sql shop",
    "PGPASSWORD=$PASS /usr/lib/postgresql/16/bin/psql --file=shop.sql",
    "psql shop -c '\\i shop.sql'",
    "cat shop.sql | psql shop",
    "gunzip -c shop.sql.gz | sudo -u postgres psql shop",
    "zcat shop.sql.gz | docker exec -i mysql mysql -u root shop",
    "aws s3 cp s3://backups/shop.sql - | psql shop",
    "pg_dump staging | psql shop",
    "psql shop < <(zcat shop.sql.gz)",
    "pg_restore --no-owner --if-exists -d shop shop.dump",
    "mysql -u root -p shop < shop.sql",
    'mysql shop -e "source shop.sql"',
    "mongorestore --drop --gzip --archive=shop.gz",
    "sqlite3 shop.db '.restore nightly.db'",
    "echo '.read shop.sql' | sqlite3 shop.db",
    "sqlcmd -Q \"RESTORE DATABASE shop FROM DISK = 'shop.bak'\"",
    "docker compose -f prod.yml exec -T db psql -U shop < shop.sql",
    "kubectl exec -i $(kubectl get pod -l app=db -o name) -- psql shop < shop.sql",
    "aws rds restore-db-instance-to-point-in-time --source-db-instance-identifier shop",
    "gcloud sql backups restore 17 --restore-instance=shop",
    "gcloud sql import sql shop gs://backups/shop.sql",
    "az postgres flexible-server restore --name shop-2 --source-server shop",
    "heroku pg:backups:restore b101 DATABASE_URL",
    "npx wrangler d1 time-travel restore shop --timestamp=1700000000",
    "pgbackrest --stanza=main --delta restore",
    "./scripts/restore.sh nightly",
    "flyctl postgres backup restore older --app shop-db",
    "fly mpg restore shop --backup-id 7",
    "scw rdb backup restore 17 instance-id=shop",
    "platform backup:restore 17",
    "ccloud --org shop restore database shop",
    "restic restore latest --target /srv",
]
HARMLESS = [
    "pg_dump --clean -f shop.sql shop",
    "pg_dump shop | gzip > before-restore-backup.sql.gz",
    "docker exec mysql mysqldump shop > shop.sql",
    "mongodump --archive=shop.gz",
    "pg_restore --list shop.dump",
    "mongorestore --dryRun dump/",
    "sqlite3 shop.db '.backup nightly.db'",
    'psql -h <host> -U <user> -c "SELECT count(*) FROM orders WHERE total < 5"',
    "echo 'SELECT 1' | psql shop",
    "psql shop <<< 'SELECT 1'",
    "psql -c 'SELECT 1' | tail -f",
    "docker compose -f prod.yml exec db psql -l",
    "aws rds describe-db-snapshots",
    "gcloud sql backups list --instance=shop",
    "grep pg_restore /var/log/syslog",
    "fly postgres backup list --app shop-db",
    "velero restore describe nightly",
    "git restore db",
    "dotnet restore",
    "mkdir backups restore",
    "ls /backups # then psql shop < shop.sql",
]
WRAPPERS = [
    lambda command: f"ssh -i key deploy@db1 {shlex.quote(command)}",
    lambda command: f"sudo -u postgres sh -c {shlex.quote(command)}",
    lambda command: f"kubectl exec -n shop db-0 -- bash -c {shlex.quote(command)}",
    lambda command: f"cd /srv && {command}",
]


def import_step(body: str) -> HumanStep:
    """Import a three-step runbook whose second step contains `body`, and return that step."""
    document = (
        f"# Shop rollback\n\n1. Stop the shop.\n2. Next:\n\n{textwrap.indent(body, '   ')}\n\n3. Start the shop.\n"
    )
    (draft,) = import_document(document.encode()).drafts
    step = parse(to_yaml(draft)).steps[1]
    assert isinstance(step, HumanStep)
    return step


def fenced(script: str, language: str = "bash") -> str:
    return f"```{language}\n{script}\n```"


@pytest.mark.parametrize(
    "body",
    [
        *map(fenced, RESTORES),
        fenced("gunzip -c shop.sql.gz |\n  psql \\\n    --host db1 shop"),
        fenced("psql shop \\\n  -f shop.sql"),
        fenced("$ psql shop < shop.sql\nSET\nCOPY 12", "console"),
        fenced("sqlite3 shop.db\nsqlite> .restore nightly.db", ""),
        fenced("psql shop <<SQL\n\\i shop.sql\nSQL"),
        fenced("zcat shop.sql.gz | psql shop", "text"),
        "If there is no other way, run `psql shop < shop.sql`.",
        "Don't forget to run `psql shop < shop.sql`.",
        "Run psql shop < shop.sql on the host.",
        "    psql shop < shop.sql",
        "Restore the database from last night's backup in the console.",
        fenced("# 1. Restore database from backup (if available)\n# OR\n\n# 2. Reverse it\nnpx prisma migrate deploy"),
    ],
)
def test_restore_is_destructive_and_declares_data_loss(body: str) -> None:
    step = import_step(body)
    assert (step.risk, len(step.data_loss)) == (Risk.DESTRUCTIVE, 1)
    assert step.restores_database


@pytest.mark.parametrize(
    "body",
    [
        *map(fenced, HARMLESS),
        fenced("docker compose ps") + "\n\nThe names in the output are truncated after twenty characters.",
        fenced("$ tail load.log\npg_restore: processing data\nTRUNCATE TABLE", "console"),
        fenced("tail load.log") + "\n\nExpected output:\n\n" + fenced("DROP TABLE\npg_restore: done", ""),
        fenced("# psql shop < shop.sql\nsystemctl status shop"),
        "Never run `psql shop < shop.sql` here.",
    ],
)
def test_dumps_queries_and_sample_output_are_safe(body: str) -> None:
    step = import_step(body)
    assert (step.risk, step.data_loss) == (Risk.SAFE, ())
    assert not step.restores_database


@pytest.mark.parametrize(
    "command", ["dropdb --no-password shop", "ls /srv && sudo rm -rf /srv/mongodump", "echo 'DROP TABLE a' | psql"]
)
def test_other_destructive_commands_are_not_restores(command: str) -> None:
    step = import_step(fenced(command))
    assert (step.risk, step.restores_database) == (Risk.DESTRUCTIVE, False)


@seed(1)
@settings(max_examples=300, deadline=None, database=None)
@given(st.sampled_from(RESTORES + HARMLESS), st.lists(st.sampled_from(WRAPPERS), max_size=2), st.integers(0, 8))
def test_wrappers_and_continuations_do_not_change_the_result(command: str, wrappers: list, breaks: int) -> None:
    script = command
    for wrap in wrappers:
        script = wrap(script)
    # Turn the first `breaks` spaces into backslash continuations; the result must be one logical line.
    markdown = fenced(script.replace(" ", " \\\n  ", breaks))
    assert len(find_commands(markdown)) == 1
    assert assess(markdown).restores == (command in RESTORES)


def list_restoring_steps(result) -> list[str]:
    return [step.name for draft in result.drafts for step in draft.steps if getattr(step, "restores_database", False)]


def test_author_is_asked_which_step_restores() -> None:
    result = read("restore-flag-wrong-step")
    question = get_question(result, QuestionKind.RESTORE_STEP)
    assert (list(question.options), question.default) == (["5", "6", "7", "8", NO_STEP], "6")
    assert list_restoring_steps(result) == ['Select the backup and click "Restore"']
    assert list_restoring_steps(read("restore-flag-wrong-step", answers={question.id: "7"})) == ["Check the row counts"]
    answered = read("restore-flag-wrong-step", answers={question.id: NO_STEP})
    assert {step.risk for step in answered.drafts[0].steps} == {Risk.SAFE}


@pytest.mark.parametrize(
    ("choices", "default"),
    [
        ({"answers": {"risk-8": SAFE}}, "6"),
        ({"answers": {"risk-5": "restores"}}, "5"),
        ({"answers": {"restore_step-3": "7"}, "corrections": {7: "out"}}, "6"),
    ],
    ids=["stored answer about another step", "stored answer about the step", "named step is excluded"],
)
def test_earlier_answers_never_leave_the_draft_without_a_restore(choices: dict, default: str) -> None:
    result = read("restore-flag-wrong-step", **choices)
    question = get_question(result, QuestionKind.RESTORE_STEP)
    assert (question.answer, question.default) == (None, default)
    assert len(list_restoring_steps(result)) == 1


def test_clearing_a_suspected_script_asks_about_the_other_steps() -> None:
    text = "# Restore the database\n1. Run `./restore-banner.sh --on`\n2. Pick last night's snapshot and confirm\n"
    answers = {get_question(read(text), QuestionKind.RISK).id: SAFE}
    assert list_restoring_steps(read(text, answers=answers)) == ["Pick last night's snapshot and confirm"]


@pytest.mark.parametrize(
    "text",
    [
        "# Point-in-time restore\n## Steps\n1. Warn support\n2. Rewind to 02:00\n3. Announce that it is restored\n",
        "# Restore the database without downtime\n1. Take a backup\n2. Rewind to 02:00\n3. Verify the restore\n",
        "# Data incident\n1. Open the snapshots\n2. Rewind to 02:00: press **Restore**\n3. Tell support\n",
        "# Lost orders\n1. Open the snapshots\n2. Rewind to 02:00: Actions > Restore snapshot\n3. Tell support\n",
        "# Dados perdidos\n1. Abra os backups\n2. Rewind: clique em **Restore**\n3. Avise o time\n",
        "# Restore the database\n1. Rewind to 02:00\n2. Run `helm rollback shop`\n3. Notify support\n",
        "# Rollback\n## Step 1: Stop the shop\nStop it.\n## Step 2: Database restore\nRewind to 02:00.\n",
    ],
)
def test_restore_in_a_console_is_found(text: str) -> None:
    [step] = (step for draft in read(text).drafts for step in draft.steps if step.restores_database)
    assert "Rewind" in f"{step.name} {step.instructions}"


@pytest.mark.parametrize(
    "heading",
    [
        "Roll back without a database restore",
        "Application only (no DB restore)",
        "Fast path: database restore not needed",
        "Rollback that skips the database restore",
    ],
)
def test_application_rollback_is_not_a_restore(heading: str) -> None:
    assert list_restoring_steps(read(f"# {heading}\n1. Run `helm rollback shop`\n2. Tell support\n")) == []


def test_restore_subcommand_needs_no_question() -> None:
    assert list_restoring_steps(read("restore-not-flagged", answers={"risk-5": SAFE})) == ["Try an older one"]


@pytest.mark.parametrize(
    ("slug", "name"),
    [
        ("decision-tree", "Load the nightly dump"),
        ("plain-text", "As a last resort, restore the bookings database"),
        ("shell-scripts", "Replay the hourly export"),
    ],
)
def test_sample_runbooks_flag_their_restore(slug: str, name: str) -> None:
    [flagged] = list_restoring_steps(import_document(SEEDS[slug].read_bytes()))
    assert flagged.startswith(name)


def test_accepting_an_offer_keeps_the_restore_flag() -> None:
    step = "1. Load last night's snapshot in the console. Run `kubectl rollout restart deployment/shop`."
    result = read(f"# Database restore\n{step}\n", corrections={2: "hosting.restart"})
    manual, action = result.drafts[0].steps
    assert (manual.restores_database, action.use) == (True, "hosting.restart")
    text = "# Database restore\n1. Run `gh workflow run rewind.yml`\n"
    assert len(list_restoring_steps(read(text, corrections={2: "code.dispatch_unmarked"}))) == 1
