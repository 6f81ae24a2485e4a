"""What must hold for a commander who does as she is told."""

from __future__ import annotations

import re

from tests.story_model.commander.surfaces import Reading, Remedy
from tests.story_model.commander.world import CommanderWorld
from tests.story_model.portal import parse_story_time

MAX_STALE_ADVICE_SECONDS = 150  # by when the portal has seen a recovery


def check_no_switch_does_foreseeable_harm(world: CommanderWorld) -> None:
    """She never selects a target, so each was recommended or the form's default."""
    for switch in world.model.judged_switches:
        before, after = switch.error_percent_before, switch.error_percent_after
        assert not switch.evidence or after == 0 or after < before, (
            f"The switch to {switch.target.version} at {switch.at} s took the error rate from {before}% to {after}%, "
            f"and {switch.evidence}. She pressed {world.presses}."
        )


def check_known_remedy_is_reached(world: CommanderWorld) -> None:
    if remedy := world.model.missed_remedy:
        advice = {page.name: page.advice for page in world.read().pages}
        raise AssertionError(f"The portal knew that {remedy}, but says {advice}. She pressed {world.presses}.")


def check_surfaces_agree(world: CommanderWorld, reading: Reading) -> None:
    """Every page has the same rule, and every surface that names a remedy has the API's step."""
    step = reading.readiness["next_step"]
    rules = {page.name: page.rule for page in reading.pages}
    assert len(set(rules.values())) == 1, f"At {reading.at} s, the rules differ: {rules}"
    assert any(rules.values()) == bool(step), f"At {reading.at} s, the rules are {rules}, but the API says {step}."
    assert reading.command.advice in reading.command.text, f"The command lacks {step}: {reading.command.text}"
    for page in reading.pages:
        if page.remedy:
            assert page.advice == step["title"], f"At {reading.at} s, the {page.name} says “{page.advice}”, not {step}."


def check_known_remedy_is_named_everywhere(world: CommanderWorld, reading: Reading) -> None:
    """If the API has a remedy, no page leaves her to find it. The overview links to the panel that names it."""
    if reading.command.remedy in (Remedy.TURN_OFF_FLAGS, Remedy.ROLL_BACK, Remedy.DEPLOY_FIX):
        advice = {page.name: page.advice for page in reading.pages}
        assert all(advice.values()), f"At {reading.at} s, only some say {reading.command.advice}: {advice}"


def check_no_switch_is_advised_after_recovery(world: CommanderWorld, reading: Reading) -> None:
    if reading.healthy_seconds >= MAX_STALE_ADVICE_SECONDS:
        advice = {row.name: row.advice for row in reading.surfaces if row.remedy in (Remedy.ROLL_BACK, Remedy.UNDO)}
        assert not advice, f"At {reading.at} s, the site has worked for {reading.healthy_seconds} s, but: {advice}"


def check_migration_explains_no_earlier_failure(world: CommanderWorld, reading: Reading) -> None:
    """No sentence links a run to a migration that was applied after the run had ended."""
    sentences = {
        (surface.name, sentence)
        for surface in reading.surfaces
        for sentence in re.split(r"(?<=[a-z\d])\.\s", surface.text)
        if re.search(r"failed after RB-\d|RB-\d+ (failed|made things worse)", sentence)
    }
    if not sentences or not world.model.migrations:
        return
    for run in world.portal.get("/rollbacks")["items"]:
        finished_at = world.portal.get(f"/rollbacks/{run['id']}")["timings"]["finished_at"]
        for migration in world.model.migrations:
            if finished_at and parse_story_time(finished_at) < migration.applied_at:
                for name, sentence in sentences:
                    is_blamed = run["reference"] in sentence and (
                        migration.id in sentence or migration.column in sentence
                    )
                    assert not is_blamed, (
                        f"{migration.id} ran after {run['reference']}, but the {name} says: {sentence}"
                    )


STEP_CHECKS = (check_no_switch_does_foreseeable_harm, check_known_remedy_is_reached)
READING_CHECKS = (
    check_migration_explains_no_earlier_failure,
    check_surfaces_agree,
    check_known_remedy_is_named_everywhere,
    check_no_switch_is_advised_after_recovery,
)
