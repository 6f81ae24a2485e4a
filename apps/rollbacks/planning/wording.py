"""Describes a plan in words: from which release to which, what it affects and costs, its steps, and how to undo it."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime, timedelta
from typing import Any

from apps.approvals.rules.seats import approvers
from apps.deployments.connection_roles import ONLY_TELL
from apps.deployments.models import Deployment
from apps.playbooks.documents.print_page import in_plain_lines
from apps.providers import registry
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning import schema_fit
from apps.rollbacks.planning.title import DATA, overwrites_data


def box(deployment: Deployment | None, label: str, *, goal: bool = False) -> dict[str, Any]:
    """Return one side of from → to; the names are those of `parts/_version_box.html`."""
    if deployment is None:
        return {"label": label, "version": "unknown", "note": "nothing is registered as live"}
    shown = {
        "label": label,
        "version": deployment.version,
        "commit": deployment.commit[:12],
        "who": deployment.author,
        "when": deployment.deployed_at,
        "deployment": deployment.reference,
    }
    if goal and deployment.usable and deployment.checked_at:
        shown["checked"] = "can be served"
    return shown


def cells(plan: Mapping[str, Any], rollback: Rollback) -> list[dict[str, Any]]:
    """Return what the change reaches, costs, and does to the database."""
    return [
        {
            "icon": "users",
            "label": "Affected",
            "fact": rollback.service.audience or "All users",
            "text": f"{rollback.service.slug} · {rollback.environment.name}",
        },
        _lost(plan["losses"]),
        _database(plan),
    ]


def _lost(losses: list[str]) -> dict[str, Any]:
    if not losses:
        return {"icon": "shield-check", "label": "Data loss", "fact": "None", "text": "no step deletes data"}
    fact, _, rest = losses[0].partition(". ")
    more = f"and {len(losses) - 1} more, named below" if len(losses) > 1 else rest
    return {"icon": "triangle-alert", "label": "Data loss", "fact": fact.rstrip("."), "text": more, "tone": "person"}


def _database(plan: Mapping[str, Any]) -> dict[str, Any]:
    if any(overwrites_data(step) for step in plan["steps"]):
        return {
            "icon": "triangle-alert", "label": "Data", "fact": "Overwritten by this plan",
            "text": "see “Cannot be undone” below", "tone": "person",
        }  # fmt: skip
    told = schema_fit.told_by(plan)
    touching = [step["position"] for step in plan["steps"] if _may_touch_data(step)]
    if told and told["migrations"]:
        return _old_code(told, bool(touching))
    if touching:
        text = f"by step {touching[0]}; the portal cannot see what it does there"
        return {"icon": "database", "label": "Data", "fact": "May be changed", "text": text}
    return {"icon": "database", "label": "Data", "fact": "Not changed", "text": "no step writes to a database"}


ANYTHING = frozenset({"dispatch_workflow", "dispatch_unmarked", "request", "send", "set", "run"})
NOT_DATA = ONLY_TELL | {"flags", "cache"}


def _may_touch_data(said: Mapping[str, Any]) -> bool:
    """Say whether a step may write to a database: through it, or by a workflow, request or person that can do all."""
    if said["kind"] == "human":
        return said.get("risk", "safe") != "safe" or bool(said.get("restores"))
    if said["kind"] != "action" or said["risk"] == "safe" or said["role"] in NOT_DATA:
        return False
    return said["action"] in ANYTHING or (said["role"] in DATA and not said.get("changes_release"))


def _old_code(told: Mapping[str, Any], touched: bool) -> dict[str, Any]:
    """Return whether the old code fits today's database, in the few words of a cell."""
    if not told["met"]:
        return {
            "icon": "triangle-alert", "label": "Database", "fact": "The old version may not fit it",
            "text": "a migration since then breaks it; see below", "tone": "person",
        }  # fmt: skip
    count = len(told["migrations"])
    since = "1 migration since then" if count == 1 else f"{count} migrations since then"
    fits = told["fit"] == schema_fit.Fit.SAFE
    return {
        "icon": "database",
        "label": "Database",
        "fact": "The old version fits it" if fits and not touched else "Changed by this plan",
        "text": f"{since}: {'nothing is removed' if fits else 'the old version needs that step'}",
    }


def plan_row(said: Mapping[str, Any], names: Mapping[str, str]) -> dict[str, Any]:
    """Return one step of the plan, as a row of the table that people agree to. `names` are of roles."""
    return {
        "position": said["position"],
        "name": said["name"],
        "detail": detail(said),
        "changes": said.get("changes", ""),
        "expect": said.get("expect", ""),
        "by": by_whom(said),
        "risk": said.get("risk", "safe"),
        "usual": said["usual_seconds"],
        "limit": said["gives_up_seconds"],
        "undo": said.get("undo") or NOTHING_TO_UNDO.get(said["kind"], "Reads only"),
        "first": who_first(said, names),
        "final": is_final(said),
        "on_failure": said["on_failure"],
    }


NOTHING_TO_UNDO = {"human": "Somebody's own work", "gate": "Nothing is sent"}


def who_first(said: Mapping[str, Any], names: Mapping[str, str]) -> str:
    """Return who must approve before a step begins; empty where nobody is asked."""
    return approvers(said["approvals"], names) if said.get("approvals") else ""


def sentence(text: str) -> str:
    """Return what somebody typed with an end, so that another sentence can follow it."""
    text = text.strip()
    return text if not text or text.endswith((".", "!", "?", "…")) else f"{text}."


def by_whom(said: Mapping[str, Any]) -> str:
    """Return the provider's name, or who else does the step."""
    if said.get("provider"):
        return registry.provider(said["provider"]).name
    return {"check": "Portal checks", "gate": "People"}.get(said["kind"], "A person")


def detail(said: Mapping[str, Any]) -> str:
    """Return what exactly a step asks for, in one line."""
    if said["kind"] == "check":
        asked = _question(said["check"]) if said.get("provider") else _address(said["check"])
        holds = said.get("holds_seconds")
        return f"{asked}, and go on so for {in_words(timedelta(seconds=holds))}" if holds else asked
    if said["kind"] == "human":
        return in_plain_lines(said["instructions"])
    if said["kind"] == "gate":
        return "The run waits for their approval"
    if preview := said.get("preview"):
        told = {name: value for name, value in preview.items() if value}
        return " · ".join(f"“{value}”" if len(str(value)) > 20 else f"{name} {value}" for name, value in told.items())
    return " · ".join(f"{name} {_listed(value)}" for name, value in said["parameters"].items())


def _address(check: Mapping[str, Any]) -> str:
    limit = f"no more than {check['failing_percent']:g} % may fail" if "failing_percent" in check else ""
    if not (asked := check.get("path") or check.get("url")):
        return f"GET the public address again and again: {limit}"
    wanted = check.get("status", "with success")
    answer = f"{check.get('method', 'GET')} {asked} must answer {wanted}"
    return f"{answer}; of all requests {limit}" if limit else answer


def _question(check: Mapping[str, Any]) -> str:
    """Return what a provider is asked: "Failed requests over 5 min, below 1 %", "Health · part api"."""
    given = dict(check["parameters"])
    over = f" over {given.pop('window_minutes')} min" if "window_minutes" in given else ""
    limits = [f"{word} {given.pop(word)} {check['unit']}" for word in ("below", "above") if given.get(word) is not None]
    asked = ", ".join([f"{check['title']}{over}", *limits])
    return " · ".join([asked, *(f"{name.replace('_', ' ')} {_listed(value)}" for name, value in given.items())])


def _listed(value: Any) -> str:
    if isinstance(value, Mapping):
        return ", ".join(f"{name.replace('_', ' ')} {_listed(one)}" for name, one in value.items())
    return ", ".join(map(str, value)) if isinstance(value, list) else str(value)


def way_out(plan: Mapping[str, Any]) -> list[dict[str, str]]:
    """Return until when the change can be cancelled and undone, and what a failure does."""
    final = [step for step in plan["steps"] if is_final(step)]
    lines = []
    if final:
        lines.append(_way("pause", f"Before step {final[0]['position']}", "you can cancel and undo completed steps."))
        lines += [_way("lock", f"From step {step['position']} on", _gone(step)) for step in final]
        lines += [_way("lock", f"Step {step['position']}", _unstoppable(step)) for step in final if _runs_on(step)]
    else:
        text = "you can cancel. The current step finishes first, and completed steps can be undone."
        lines.append(_way("pause", "At any time", text))
    stops = "the run stops there, and you decide what to do next."
    lines.append(_way("circle-x", "If a step fails", stops))
    for step in plan["steps"]:
        if name := step.get("turns_off"):
            off = f"step {step['position']} turns “{name}” off again, also after a failure or when you cancel."
            lines.append(_way("zap", "Whatever happens", off))
    return lines


def stages(plan: Mapping[str, Any]) -> list[dict[str, Any]]:
    """Return when it is proven again after the run, and by what; times are in seconds from its end."""
    return [
        {
            "title": stage["title"],
            "from": stage["from_minutes"] * 60,
            "until": stage["until_minutes"] * 60,
            "checks": ", ".join(check["name"] for check in stage["checks"]),
        }
        for stage in plan.get("verification", [])
    ]


def is_final(said: Mapping[str, Any]) -> bool:
    """Say whether a step of the plan does something that cannot be undone."""
    return said.get("risk") == "destructive" or bool(losses_of(said))


def losses_of(said: Mapping[str, Any]) -> list[str]:
    """Return what a step of the plan loses, in the words that people accept: exactly where the airlock told it."""
    told = [airlock["loses"] for airlock in said.get("airlock", {}).values()]
    generally = [str(said["lost"])] if said.get("lost") and not told else []
    return list(dict.fromkeys([*said.get("losses", []), *told, *generally]))


def airlocks(plan: Mapping[str, Any]) -> list[dict[str, Any]]:
    """Return what the airlock of each destructive part told, for the box of that name."""
    return [
        {
            **told,
            "position": said["position"],
            "name": f"{said['name']}, {part}" if part else said["name"],
            "by": by_whom(said),
            "from": _moment(told["lost_from"]),
            "until": _moment(told["lost_until"]),
            "window": _window(told),
            "interruptible": said["interruptible"],
            "support": registry.provider(said["provider"]).support,
        }
        for said in plan["steps"]
        for part, told in sorted(said.get("airlock", {}).items())
    ]


def _moment(text: str | None) -> str:
    return f"{datetime.fromisoformat(text):%d %b %Y, %H:%M:%S} UTC" if text else ""


def _window(told: Mapping[str, Any]) -> float | None:
    """Return how long the lost window is in seconds, where it has two ends."""
    if not (told["lost_from"] and told["lost_until"]):
        return None
    return (datetime.fromisoformat(told["lost_until"]) - datetime.fromisoformat(told["lost_from"])).total_seconds()


def _gone(said: Mapping[str, Any]) -> str:
    """Return what is lost from a step on."""
    lost = " ".join(sentence(loss) for loss in losses_of(said)) or "What it deletes stays deleted."
    return f"this cannot be undone: {lost} You can still roll forward."


def _runs_on(said: Mapping[str, Any]) -> bool:
    return not said.get("interruptible", True)


def _unstoppable(said: Mapping[str, Any]) -> str:
    return f"once sent, it runs at {by_whom(said)} to its end; pausing or cancelling waits for it."


def _way(icon: str, fact: str, text: str) -> dict[str, str]:
    return {"icon": icon, "fact": fact, "text": text}


def in_words(time: timedelta) -> str:
    """Return a time as it stands in a sentence: "9 min", "40 s"."""
    seconds = round(time.total_seconds())
    return f"{seconds // 60} min" if seconds >= 60 else f"{seconds} s"
