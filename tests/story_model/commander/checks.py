"""What must hold for a commander who does as she is told."""

from __future__ import annotations

import re

from tests.story_model.commander.surfaces import Reading, Remedy
from tests.story_model.commander.world import CommanderWorld
from tests.story_model.portal import parse_story_time

MAX_STALE_ADVICE_SECONDS = 150  # by when the portal has seen a recovery
REMEDY_BY_ADVICE = {"roll_back": Remedy.ROLL_BACK, "undo": Remedy.UNDO, "deploy_fix": Remedy.DEPLOY_FIX}


def check_no_switch_does_foreseeable_harm(world: CommanderWorld) -> None:
    """Every switch was recommended, because she selects nothing herself."""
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
    advising = [surface for surface in reading.surfaces if surface.remedy]
    advice = {surface.name: surface.advice for surface in advising}
    assert len({surface.remedy for surface in advising}) <= 1, f"At {reading.at} s, the advice differs: {advice}"
    targets = {surface.name: surface.target for surface in advising if surface.remedy is Remedy.ROLL_BACK}
    assert len(set(targets.values()) - {None}) <= 1, f"At {reading.at} s, the targets differ: {targets}"


def check_known_cause_is_named_everywhere(world: CommanderWorld, reading: Reading) -> None:
    """If one surface knows what to do instead of a rollback, no other leaves her to find the cause."""
    surfaces = [row for row in (*reading.pages, reading.command) if row.advice and row.name != "overview"]
    for remedy in (Remedy.TURN_OFF_FLAGS, Remedy.REPAIR_SCHEMA, Remedy.UNDO):
        advice = {surface.name: surface.advice for surface in surfaces}
        assert len({row.remedy is remedy for row in surfaces}) <= 1, (
            f"At {reading.at} s, only some say {remedy}: {advice}"
        )


def check_next_step_is_shared(world: CommanderWorld, reading: Reading) -> None:
    """The command and a failure's email quote the API's next step, and the pages offer no other."""
    step, decision = reading.readiness.get("next_step"), reading.readiness["decision"]
    if not step:
        return
    reports = [email for email in reading.emails if decision and decision["title"] in email.text]
    if step["advice"] == "undo":  # the run's own email reports that, with a link instead of the sentence
        reports = [email for email in reports if email.remedy is not Remedy.UNDO]
    for surface in (reading.command, *reports):
        assert step["explanation"] in surface.text, f"The {surface.name} lacks {step}: {surface.text}"
    remedy = REMEDY_BY_ADVICE.get(step["advice"])
    for page in reading.pages:
        if page.remedy in (Remedy.ROLL_BACK, Remedy.UNDO) or (remedy and page.remedy):
            assert page.remedy is remedy, f"At {reading.at} s, the {page.name} says “{page.advice}”, not {step}."
        if page.remedy is Remedy.ROLL_BACK and page.target:
            assert page.target in str(step["target"]), f"The {page.name} offers {page.target}, not {step}."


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
    check_known_cause_is_named_everywhere,
    check_next_step_is_shared,
    check_no_switch_is_advised_after_recovery,
)
