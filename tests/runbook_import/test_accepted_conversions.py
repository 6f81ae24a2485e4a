"""An offer does what its commands do, and accepting it loses no text and leaves no step that it covers."""

from __future__ import annotations

import random
import re
import textwrap
from dataclasses import replace

import pytest

from apps.playbooks.commands.requested import REQUESTABLE_OFFERS
from apps.playbooks.definition.catalogue import OrganisationContext, get_installed_catalogue
from apps.playbooks.definition.playbook import HumanStep
from apps.playbooks.file_format.parser import parse
from apps.playbooks.file_format.writer import to_yaml
from apps.playbooks.linter.linter import lint
from apps.runbook_import.outline.choices import IN_ORDER, QuestionKind
from tests.playbooks.seeds import SEEDS
from tests.playbooks.support.offers import ACTIONS, ROLLBACKS, fence
from tests.runbook_import.support.kinds import load_cases
from tests.runbook_import.support.outline import RUNBOOKS, read

REVERT = ["code.revert_pull_request", "code.merge_pull_request"]


def list_offers(result):
    """Return the line and key of each offer."""
    steps = (step for draft in result.outline.drafts for step in draft.steps)
    return sorted({(step.line, offer.key) for step in steps for offer in step.offers})


def accept_all(name_or_text, **choices):
    return read(name_or_text, corrections=dict(list_offers(read(name_or_text, **choices))), **choices)


def summarise(definition):
    return [step.instructions if isinstance(step, HumanStep) else step.use for step in definition.steps]


def number_steps(*steps):
    items = (f"{number}. {textwrap.indent(step, '   ').lstrip()}" for number, step in enumerate(steps, start=1))
    return "# Shop rollback\n\n" + "\n\n".join(items) + "\n"


def list_warnings(definition, hosts=None):
    catalogue = replace(get_installed_catalogue(), context=OrganisationContext(hosts_by_service=hosts))
    codes = {"repeated_rollback", "consecutive_destructive", "other_provider"}
    return [(finding.code, finding.step) for finding in lint(definition, catalogue) if finding.code in codes]


@pytest.mark.parametrize("name", ["offer-compose-restart", "offer-npm-scripts", "preview-then-apply"])
def test_command_that_does_something_else_gets_no_offer(name):
    assert list_offers(read(name)) == []


def test_unmarked_alternatives_never_both_run():
    drafts = accept_all("offer-runs-both").drafts
    assert [len(definition.steps) for definition in drafts] == [1, 1]
    assert "--to=20260101" in drafts[1].steps[0].instructions


def test_image_rollback_is_offered_but_not_its_drill():
    assert list_offers(read("offer-compose-drill")) == [(5, "hosting.rollback")]


@pytest.mark.parametrize(
    ("steps", "is_offered"),
    [
        (["Set the image tag in the Compose file to the previous release"], True),
        (["Run `git checkout v1.4.0`", "Tell support"], True),
        (["Set `IMAGE_TAG` to the previous version"], True),
        (["Update the image tag in `compose.yml`"], True),
        (["Cambia `APP_TAG` en `.env` a la versión anterior"], True),
        (["Open the settings file:\n\n```env\nAPP_VERSION=1.4.1\n```"], True),
        (["Set `TLS_VERSION=1.2` in `.env`"], False),
        (["Run `grep IMAGE_TAG .env`"], False),
        (["Do not change the image tag"], False),
        (["Run `cp nginx.conf.bak nginx.conf`"], False),
        (["Run `git clone git@example.com:shop.git trial`", "Run `git checkout v1.4.0`"], False),
    ],
)
def test_compose_offer_depends_on_the_earlier_steps(steps, is_offered):
    assert bool(list_offers(read(number_steps(*steps, "Run `docker compose up -d`")))) is is_offered


def test_instruction_after_the_command_stays_manual():
    (definition,) = accept_all("offer-drops-text").drafts
    action, instruction = summarise(definition)
    assert action == "hosting.rollback"
    assert instruction.startswith("Afterwards, pin the same image in the pipeline.")


@pytest.mark.parametrize(
    ("steps", "expected"),
    [
        (["Run `git revert HEAD`", "Deploy it: `git push origin main`"], REVERT),
        (["Run `git revert HEAD`", "Run `git push`. Tell support."], [*REVERT, "Tell support."]),
        (["Run `git revert HEAD`", "Tell QA, then push\n\n" + fence("git push")], [*REVERT, "Tell QA"]),
        (["Run `git revert HEAD`", "Run `git push -f`"], [*REVERT, "Run `git push -f`"]),
        (
            ["Run `git revert HEAD`", "Bump the version", "Run `git push`"],
            [*REVERT, "Bump the version", "Run `git push`"],
        ),
        (
            ["Run `docker-compose down`", "Run `git reset --hard v1`", "Run `docker-compose up -d`"],
            ["hosting.rollback"],
        ),
        (
            ["Run `docker compose stop`", "Run `./repair.sh`", "Run `TAG=v1 docker compose up -d`"],
            ["Run `docker compose stop`", "Run `./repair.sh`", "hosting.rollback"],
        ),
    ],
)
def test_steps_that_the_action_covers_are_removed(steps, expected):
    (definition,) = accept_all(number_steps(*steps)).drafts
    assert summarise(definition) == expected


def test_requested_rollback_keeps_the_other_commands():
    (definition,) = read("offer-compose-restart", corrections={5: "hosting.rollback"}).drafts
    assert summarise(definition)[:2] == [fence("cp .env.previous .env"), "hosting.rollback"]


def test_linter_warns_about_two_workloads_and_another_provider():
    (definition,) = accept_all("offer-two-workloads").drafts
    assert list_warnings(definition, {"shop": frozenset({"kubernetes"})}) == [("repeated_rollback", 2)]
    single = replace(definition, steps=definition.steps[:1])
    assert list_warnings(single) == []
    assert list_warnings(single, {"shop": frozenset({"vercel"})}) == [("other_provider", 1)]


def test_linter_warns_about_consecutive_destructive_actions():
    text = number_steps("Run `npm run db:rollback`", "Run `psql shop -f down.sql`")
    questions = read(text).outline.questions
    answers = {question.id: IN_ORDER for question in questions if question.kind is QuestionKind.ROLLS_BACK_TWICE}
    (definition,) = accept_all(text, answers=answers).drafts
    assert list_warnings(definition) == [("consecutive_destructive", 2)]


def assert_no_text_is_lost(text, line, key):
    """Check that accepting an offer keeps every word of the instructions, and return the new drafts."""
    before, after = read(text), read(text, corrections={line: key})
    assert after.omissions == before.omissions
    for draft in before.outline.drafts:
        converted = after.definitions[draft.key]
        assert parse(to_yaml(converted)) == converted
        new_text = " ".join(
            f"{step.name} {getattr(step, 'instructions', '')} {step.original_instructions}" for step in converted.steps
        )
        for step in before.definitions[draft.key].steps:
            original = re.sub(r"\{[\w.]+\}", "", getattr(step, "instructions", ""))
            assert set(re.findall(r"[^\W_]+", original)) <= set(re.findall(r"[^\W_]+", new_text)), (text, line, key)
    return after.drafts


def test_no_offer_in_the_corpus_loses_text():
    paths = [*RUNBOOKS.glob("*.md"), *SEEDS.values()]
    texts = [*(path.read_text(encoding="utf-8") for path in paths), *(text for text, _ in load_cases().values())]
    offers = [(text, line, key) for text in texts for line, key in list_offers(read(text))]
    assert len(offers) > 30
    for text, line, key in offers:
        assert_no_text_is_lost(text, line, key)


@pytest.mark.parametrize("key", REQUESTABLE_OFFERS)
def test_requested_action_loses_no_text(key):
    assert_no_text_is_lost(number_steps("Open the console. Ask Rae.\n\n" + fence("./switch.sh blue")), 3, key)


def test_generated_steps_keep_their_other_instructions_as_steps():
    generator = random.Random(1)
    commands = [*ROLLBACKS, *ACTIONS]
    others = [
        "Call operator{}x.",
        "- Page operator{}x",
        fence("./notify.sh operator{}x"),
        "Run `./page.sh operator{}x`.",
    ]
    offer_count = 0
    for _ in range(80):
        command = generator.choice(commands)
        forms = [fence(command), "Go back:\n\n" + fence(f"# Undo it\n{command}")]
        if "\n" not in command:
            forms.append(f"Warn operator9x. Run `{command}`; wake operator8x.")
        passages = [generator.choice(others).format(number) for number in range(generator.randint(0, 3))]
        passages.insert(generator.randint(0, len(passages)), generator.choice(forms))
        text = number_steps("\n\n".join(["Undo the release", *passages]), "Run `git push`")
        for line, key in list_offers(read(text)):
            offer_count += 1
            (definition,) = assert_no_text_is_lost(text, line, key)
            manual = " ".join(step.instructions for step in definition.steps if isinstance(step, HumanStep))
            assert re.findall(r"operator\dx", manual) == re.findall(r"operator\dx", text), text
            assert command not in manual, text
    assert offer_count > 60
