"""What the pages, the API, the CLI and emails must say. To add a check, decorate a function with `@view_check`."""

from __future__ import annotations

import re
from collections.abc import Callable

from apps.timeline.clock_state import adjust_time
from tests.story_model.model import Model, Release, TargetFitness
from tests.story_model.portal import INTERNAL_NOTE, parse_story_time, to_story_time
from tests.story_model.views import NO_STEP, NO_TARGET, VERSION, Advice, Views
from tests.story_model.world import World

MAX_BLAME_SECONDS = 150  # until the pages describe a new failure
MAX_SLOW_BLAME_SECONDS = 270
MIN_MEASURING_SECONDS = 120  # before this, a run without an outcome is still being measured
MAX_STOPPED_SECONDS = 420  # after this, the last measurements and the last decision are out of date
MAX_PRESENT_TENSE_SECONDS = 90  # how long after a recovery the portal may still say that something fails
PRESENT_FAILURE = re.compile(r"returns \d{3}|checks( of \S+)? fail\b|db is unhealthy|production is failing")
REASONS_AGAINST_ROLLBACK = (
    "run_in_progress",
    "measuring_outcome",
    "worse_outcome",
    "rollback_did_not_help",
    "needs_diagnosis",
)

VIEW_CHECKS: list[Callable[[World, Views], None]] = []


def view_check(check: Callable[[World, Views], None]) -> Callable[[World, Views], None]:
    VIEW_CHECKS.append(check)
    return check


@view_check
def check_views_show_the_next_step(world: World, views: Views) -> None:
    """No view may lag behind the facts, so this holds at any time, also while the worker is stopped."""
    step = views.report.next_step
    expected = {"rule": step.rule.name.lower() if step else NO_STEP, "step_title": step.title if step else NO_STEP}
    for question, answer in expected.items():
        answers = views.get_answers(question)
        assert set(answers.values()) == {answer}, f"The {question} is “{answer}”, but the views say {answers}."
    command = views.internal["command"].text
    assert step.title in command if step else "Next step:" not in command, f"The step is {step}, but: {command}"


@view_check
def check_views_show_the_observations(world: World, views: Views) -> None:
    """The overview shows a person's report as its incident, and the other observations in the environment's row."""
    for name, text in views.get_answers("observed").items():
        expected = [row.text for row in views.report.observed if not (name == "overview" and row.is_user_report)]
        assert expected or not text, f"Nothing is observed, but the {name} says: {text}"
        for sentence in expected:
            assert _compact(sentence) in _compact(text), f"The {name} omits “{sentence}”: {text}"
    if any(row.is_user_report for row in views.report.observed):
        assert views.open_incident["reference"] in world.state.overview.page, "The overview omits the incident."


@view_check
def check_present_tense(world: World, views: Views) -> None:
    """No view says that something fails once it has ended, or while nothing measures it."""
    model = world.model
    recent_states = model.list_states(model.now - MAX_PRESENT_TENSE_SECONDS)
    has_ended = not any(
        state.error_percent or state.release.is_slow or not state.is_observed for state in recent_states
    )
    if (has_ended and not model.failed_smoke_tests) or model.stopped_seconds >= MAX_STOPPED_SECONDS:
        for name, view in views.internal.items():
            claim = PRESENT_FAILURE.search(f"{view.observed} {view.text}")
            assert not claim, f"The site has worked for {model.healthy_seconds} s, but the {name} says: {view.text}"


@view_check
def check_views_agree(world: World, views: Views) -> None:
    model = world.model
    if model.stopped_seconds >= MAX_STOPPED_SECONDS:
        health = views.get_answers("health")
        assert "healthy" not in health.values(), f"Nothing is being measured, but the health is {health}."
        if model.failing_seconds > model.stopped_seconds + MAX_BLAME_SECONDS:
            warnings = views.get_answers("is_overdue")
            assert all(warnings.values()), f"Not every page says that its decision is out of date: {warnings}"
    if not model.is_stable:
        return
    assert not any(views.get_answers("is_overdue").values()), "The worker is running, but a decision is overdue."
    for question in ("reason", "outcome"):
        answers = views.get_answers(question)
        assert len(set(answers.values())) <= 1, f"The views disagree about the {question}: {answers}"

    health = views.get_answers("health")
    assert health["overview"] == health["matrix"], f"The views disagree about the health: {health}"

    # Only a view that a person reviews may fall back to a release without evidence, so NO_TARGET is checked elsewhere.
    targets = _get_targets(model, views)
    assert len(set(targets.values()) - {NO_TARGET}) <= 1, f"The views disagree about the target: {targets}"
    if targets.get("proposal form") == NO_TARGET:
        assert set(targets.values()) == {NO_TARGET}, f"The form preselects no target, but others name one: {targets}"

    if decision := views.decision:
        advising = views.list_advising(Advice.ROLL_BACK)
        is_contradicted = advising and decision["reason"] in REASONS_AGAINST_ROLLBACK
        assert not is_contradicted, (
            f"The decision is “{decision['explanation']}”, but a rollback is advised: {advising}"
        )


@view_check
def check_target(world: World, views: Views) -> None:
    """The target is the newest earlier release that worked. The model allows any later one that it is unsure of."""
    model = world.model
    if not model.is_stable:
        return
    allowed = []
    for release in reversed(model.releases[: model.live.number]):
        fitness = model.get_target_fitness(release)
        if fitness is not TargetFitness.BAD:
            allowed.append(release.version)
        if fitness is TargetFitness.GOOD:
            break
    else:
        allowed.append(NO_TARGET)
    if model.has_harmful_switch:  # older releases may fail for the same reason
        allowed.append(NO_TARGET)
    for name, target in _get_targets(model, views).items():
        assert target in allowed, f"The target of the {name} is {target}, not one of {allowed}."

    if (cause := views.internal.get("incident API")) and cause.suspect:
        advised_targets = {view.target for view in views.internal.values() if view.advice is Advice.ROLL_BACK}
        assert cause.suspect not in advised_targets, f"A rollback to the cause, {cause.suspect}, is advised."


@view_check
def check_next_action(world: World, views: Views) -> None:
    model = world.model
    if objection := _find_objection_to_rollback(model, views):
        advising = views.list_advising(Advice.ROLL_BACK)
        assert not advising, f"A rollback is advised although {objection}: {advising}"
    if not model.is_stable:
        return

    advice = views.get_answers("advice")
    if not views.open_incident or (views.runs[-1:] and views.runs[-1]["incident"] != views.open_incident["id"]):
        advice.pop("incident page", None)
    outcome = views.runs[-1]["outcome"] if views.runs else None
    if outcome and outcome["verdict"] == "worse" and model.is_restored and model.error_percent:
        if outcome["undo"]:
            assert set(advice.values()) == {Advice.UNDO}, f"Not every view offers Undo: {advice}"
        else:
            assert views.decision, "The rollback made things worse, but nothing offers Undo or says why not."

    has_run = _has_run_since(world, model.live_since)
    has_target = any(
        model.get_target_fitness(release) is TargetFitness.GOOD for release in model.releases[: model.live.number]
    )
    if _find_culprits(model) == [model.live] and has_target and not has_run and not model.has_harmful_switch:
        for name in {"service page", "incident page"} & advice.keys():
            text = views.internal[name].text
            assert advice[name] is Advice.ROLL_BACK, f"{model.live.version} is failing, but the {name} says: {text}"


@view_check
def check_suspect(world: World, views: Views) -> None:
    """No one identifies a cause in these stories, so only a release that failed while it was live may be named."""
    model, incident = world.model, views.open_incident
    if incident is None:
        return
    for name, version in views.get_answers("suspect").items():
        release = model.get_release(version)
        has_failed = any(state.release == release and state.is_failing for state in model.history)
        assert has_failed or release in model.smoke_test_suspects, f"The {name} blames {version}, which never failed."
    if not model.is_stable:
        return
    suspect = views.internal["incident API"].suspect
    if culprits := [release.version for release in _find_culprits(model)]:
        if model.is_live_faulty or parse_story_time(incident["declared_at"]) <= model.failure_ended_at:
            assert suspect in culprits, f"The cause is {suspect}, but the failure came from {culprits}."
    elif _is_later_outage(model, views) and min(model.failing_seconds, model.settled_seconds) >= MAX_BLAME_SECONDS:
        assert suspect != model.live.version, f"Nothing changed before this outage, but {suspect} is its cause."


@view_check
def check_plan_advice(world: World, views: Views) -> None:
    """A plan that replaces a failing release does not blame the release of an earlier failure."""
    model = world.model
    for run in views.runs:
        previous = model.get_release(run["previous"]["version"])
        advice = " ".join(finding["text"] for finding in run["findings"] if finding.get("code") == "suggested_action")
        if (blamed := re.search(f"({VERSION}) (went live|failed)", advice)) and not run["undoes"]:
            culprits = model.list_failure_releases(parse_story_time(run["timings"]["proposed_at"]))
            is_stale = previous in culprits and model.get_release(blamed[1]) not in culprits
            assert not is_stale, f"{run['reference']} replaces the failing {previous.version}, but says: {advice}"


@view_check
def check_incident_state(world: World, views: Views) -> None:
    """An incident leaves Monitoring for a new failure, but not for a deployment's downtime."""
    model, incident = world.model, views.open_incident
    if incident is None:
        return
    if model.is_planned_downtime and model.was_monitoring:
        assert incident["state"] == "monitoring", f"A deployment's downtime made the incident {incident['state']}."
    if not model.is_stable:
        return
    # Replacing the release, or resolving an incident, can end a smoke test's failure.
    is_result_current = not model.is_restored and not any(earlier["resolved_at"] for earlier in views.incidents)
    if model.live in model.failed_smoke_tests and is_result_current:
        health = views.get_answers("health")
        assert "healthy" not in health.values(), f"The live release fails its smoke test, but the health is {health}."
    if not model.error_percent or min(model.failing_seconds, model.settled_seconds) < MAX_BLAME_SECONDS:
        return
    earlier_states = model.list_states(parse_story_time(incident["declared_at"]), model.failure_started_at)
    if all(state.error_percent for state in earlier_states):  # it is the incident's first failure
        return
    assert incident["recovered_at"] is None, "The site is failing again, but the incident has recovered."
    if not _has_run_since(world, model.failure_started_at):
        for name, text in views.external.items():
            assert "identified the cause" not in text, f"No one has looked at the new failure, but the {name}: {text}"
    if not model.switches or model.switches[-1].at < model.failure_started_at:
        assert incident["state"] != "monitoring", "The site is failing again, but the incident is Monitoring."


@view_check
def check_history(world: World, views: Views) -> None:
    facts = {}
    for run in views.runs:
        if run["timings"]["approved_at"]:
            facts[f"The plan of {run['reference']}"] = (run["target"]["version"], run["plan_hash"])
        if run["outcome"] and run["outcome"]["verdict"] != "unknown":
            facts[f"The outcome of {run['reference']}"] = run["outcome"]["verdict"]
    for incident in views.incidents:
        if incident["resolved_at"]:
            facts[f"The suspect of {incident['reference']}"] = (incident["suspect"] or {}).get("version")
    if views.incidents and not views.open_incident:
        facts[f"The suspect on the page of {views.incidents[-1]['reference']}"] = views.internal[
            "incident page"
        ].suspect
    for name, value in facts.items():
        first_value = world.settled_facts.setdefault(name, value)
        assert value == first_value, f"{name} has changed from {first_value} to {value}."


@view_check
def check_audience(world: World, views: Views) -> None:
    """Stakeholders read no internal text, and each message names the releases of its own event."""
    model = world.model
    internal_texts = [INTERNAL_NOTE, "db is unhealthy", *(incident["summary"] for incident in views.incidents)]
    if views.decision:
        internal_texts += [views.decision["explanation"], views.decision["details"]]
    for name, text in views.external.items():
        for internal_text in filter(None, internal_texts):
            assert internal_text not in text, f"The {name} discloses “{internal_text}”."

    runs_by_request = {run["approval_request"]: run for run in views.runs}
    for email in world.state.emails:
        sent_at = to_story_time(adjust_time(email.created_at))
        if run := runs_by_request.get(str(email.approval_request_id)):
            versions = {run["previous"]["version"], run["target"]["version"]}
            assert set(re.findall(VERSION, email.subject)) <= versions, f"“{email.subject}” is about {versions}."
            assert run["target"]["version"] in email.text, f"The request omits its target: {email.text}"
            culprits = {release.version for release in model.list_failure_releases(sent_at)}
            if run["previous"]["version"] in culprits:
                blamed_versions = set(re.findall(f"({VERSION}) failed verification", _remove_titles(email.text, views)))
                assert blamed_versions <= versions | culprits, f"The request blames an earlier release: {email.text}"
        elif blamed := re.search(f"({VERSION}) failed verification", email.subject):
            states = model.list_states(sent_at - MAX_BLAME_SECONDS, sent_at)
            live = states[-1].release
            is_failing = live.error_percent and all(state.release == live and state.is_observed for state in states)
            if is_failing and not any(state.database_outage or state.is_starting for state in states):
                assert live.version in email.subject, f"{live.version} was failing, but the email blames {blamed[1]}."


def _remove_titles(text: str, views: Views) -> str:
    """An incident keeps the title of its first failure."""
    for incident in views.incidents:
        text = text.replace(f"{incident['severity']} incident: {incident['title']}", "")
    return text


def _compact(text: str) -> str:
    """Remove what rendering changes: the backticks of code, and the spaces around it."""
    return re.sub(r"[`\s]", "", text)


def _has_run_since(world: World, since: int) -> bool:
    return any(run.finished_at is None or to_story_time(run.finished_at) >= since for run in world.state.runs)


def _get_targets(model: Model, views: Views) -> dict[str, str]:
    """Return the targets by view. Readiness names the best candidate even if it is refused, and then reports why."""
    targets = views.get_answers("target")
    if model.has_harmful_switch and not views.is_target_cleared:
        return {name: target for name, target in targets.items() if name not in ("overview", "readiness API")}
    return targets


def _find_objection_to_rollback(model: Model, views: Views) -> str:
    """Return why no view may advise a rollback now, or "" if one may."""
    if model.is_restored and model.now - model.live_since < MIN_MEASURING_SECONDS and not views.runs[-1]["outcome"]:
        return "the outcome of the last one is still being measured"
    if model.is_live_faulty or model.live in model.failed_smoke_tests:
        return ""
    if model.is_planned_downtime and model.was_monitoring:
        return "the site is only down for a deployment"
    outage = model.database_outage
    if outage and outage.is_reported and not outage.is_flapping and model.is_stable:
        return "the host reports that the database is down"
    if _is_later_outage(model, views):
        return "nothing changed before this outage"
    if model.is_restored and not model.had_outage(model.live_since):
        return "the last one worked"
    return ""


def _is_later_outage(model: Model, views: Views) -> bool:
    """Return whether the database fails under a release that had ended the open incident's first failure."""
    outage, incident = model.database_outage, views.open_incident
    if not (outage and incident) or model.is_live_faulty or model.live in model.failed_smoke_tests:
        return False
    follows_failure = any(
        parse_story_time(incident["started_at"]) <= state.at < model.live_since and state.error_percent
        for state in model.history
    )
    return follows_failure and model.has_worked(model.live, since=model.live_since)


def _find_culprits(model: Model) -> list[Release]:
    """Return the releases of the latest failure, once the portal has had time to blame one of them."""
    culprits = model.list_failure_releases(model.now)
    if not culprits or model.had_outage(model.failure_started_at - MAX_BLAME_SECONDS) or model.failed_smoke_tests:
        return []
    if model.is_live_faulty:
        max_seconds = MAX_BLAME_SECONDS if model.get_error_percent(model.live, model.now) else MAX_SLOW_BLAME_SECONDS
        return culprits if model.settled_seconds >= max_seconds else []
    return culprits if all(model.has_failed(release) for release in culprits) else []
