"""The `readiness` subcommand: reports whether environments could be rolled back now."""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from collections.abc import Iterator
from typing import TypedDict, final
from urllib.parse import quote

from rollback_portal.client import lookup
from rollback_portal.client.api_client import PortalClient, UsageError
from rollback_portal.client.exit_codes import EXIT_AT_RISK, EXIT_INCONCLUSIVE, EXIT_NEGATIVE, EXIT_OK
from rollback_portal.client.terminal import sanitise
from rollback_portal.distribution import format_command

UNKNOWN = "unknown"
EXIT_CODE_BY_STATE = {  # worst first
    "not_ready": EXIT_NEGATIVE,
    "at_risk": EXIT_AT_RISK,
    UNKNOWN: EXIT_INCONCLUSIVE,
    "ready": EXIT_OK,
}


class Fix(TypedDict):
    instruction: str
    url: str


class Note(TypedDict):
    message: str


class Check(TypedDict):
    name: str
    state: str
    message: str
    fix: Fix | None
    notes: list[Note]


class ResponseWarning(TypedDict):
    message: str
    fix: Fix


class Decision(TypedDict):
    title: str
    details: str


class Target(TypedDict):
    id: str
    version: str
    risk: str


class NextStep(TypedDict):
    advice: str
    explanation: str
    run_id: str | None
    target: Target | None


class UnknownReason(TypedDict):
    message: str


@final
class Readiness(TypedDict):
    """The API's response, with the names of the service and environment added."""

    service: str
    environment: str
    state: str
    checked_at: str | None
    checks: list[Check]
    worst_problem: Check | None
    unknown_reason: UnknownReason | None
    recheck_pending: bool
    warnings: list[ResponseWarning]
    decision: Decision | None
    next_step: NextStep | None
    decision_status: str | None


@final
class CombinedReadiness(TypedDict):
    state: str  # the worst
    environments: list[Readiness]


def add_arguments(parser: ArgumentParser) -> None:
    parser.add_argument("--check", action="store_true", help="check now instead of showing the stored result")
    parser.add_argument(
        "--all", action="store_true", help="show every environment that matches --service and --environment"
    )


def get_readiness(portal: PortalClient, args: Namespace) -> Readiness | CombinedReadiness:
    """Return one environment's readiness or, with `--all`, the worst `state` and a list of `environments`."""
    if not args.all:
        service, environment = lookup.resolve_environment(portal, args.service, args.environment)
        return _fetch(portal, service, environment, should_check=args.check)
    reports = [
        _fetch(portal, service, environment, should_check=args.check)
        for service, environment in _iter_matching_environments(portal, args)
    ]
    if not reports:
        raise UsageError("No environment matches. Check --service and --environment.")
    states = {_get_state(report) for report in reports}
    worst_state = next(state for state in EXIT_CODE_BY_STATE if state in states)  # the keys are ordered worst first
    return {"state": worst_state, "environments": reports}


def _iter_matching_environments(portal: PortalClient, args: Namespace) -> Iterator[lookup.EnvironmentName]:
    """Yield the environments that match --service and --environment, by their current or former names."""
    for service in portal.paginate("/services"):
        slugs = [service["slug"], *service["former_slugs"]]
        if args.service is not None and args.service not in slugs:
            continue
        for environment in service["environments"]:
            names = [environment["name"], *environment["former_names"]]
            if args.environment is None or args.environment in names:
                yield lookup.EnvironmentName(service["slug"], environment["name"])


def get_exit_code(result: Readiness | CombinedReadiness) -> int:
    return EXIT_CODE_BY_STATE[_get_state(result)]


def format_result(result: Readiness | CombinedReadiness) -> str:
    if "environments" not in result:
        return sanitise(_format_report(result))
    return sanitise("\n\n".join(_format_report(report) for report in result["environments"]))


def _fetch(portal: PortalClient, service: str, environment: str, *, should_check: bool) -> Readiness:
    path = f"/services/{quote(service, safe='')}/environments/{quote(environment, safe='')}/readiness"
    readiness: Readiness = portal.post(path, {}) if should_check else portal.get(path)
    return {"service": service, "environment": environment, **readiness}


def _get_state(report: Readiness | CombinedReadiness) -> str:
    """Return the report's state, or UNKNOWN if this client does not recognise it, so that it never passes."""
    return report["state"] if report["state"] in EXIT_CODE_BY_STATE else UNKNOWN


def _format_report(report: Readiness) -> str:
    lines = [f"Rollback readiness of {report['service']} in {report['environment']}: {_format_state(report)}."]
    if report["checked_at"]:
        lines.append(f"Checked at {report['checked_at']}.")
    if report["unknown_reason"]:
        lines.append(report["unknown_reason"]["message"])
    elif report["recheck_pending"]:
        lines.append("The environment may have changed since then, and a new check is queued.")
    for check in sorted(report["checks"], key=lambda check: check != report["worst_problem"]):  # the worst first
        leading_columns = f"  {_format_state(check):<9}  {check['name']:<11}  "
        lines.append(f"{leading_columns}{check['message']}")
        indent = " " * 26  # the width of the leading columns
        lines += [f"{indent}{note['message']}" for note in check["notes"]]
        if fix := check["fix"]:
            lines.append(f"{indent}Fix: {fix['instruction']} {fix['url']}")
    for warning in report["warnings"]:
        lines += [f"Warning: {warning['message']}", f"  Fix: {warning['fix']['instruction']} {warning['fix']['url']}"]
    if decision := report["decision"]:
        lines.append(f"Problem: {decision['title']}. {decision['details']}")
    elif report["decision_status"] == "overdue":
        lines.append("Warning: the evaluation of its health is overdue. Check that a worker is running.")
    if next_step := report["next_step"]:
        lines += _iter_next_step_lines(next_step)
    return "\n".join(lines)


def _iter_next_step_lines(next_step: NextStep) -> Iterator[str]:
    yield f"Next step: {next_step['explanation']}"
    if target := next_step["target"]:
        yield f"  Target: {target['version']}. {target['risk']}".rstrip()
        if next_step["advice"] == "restore_database":
            yield "  " + format_command(f"portal propose --target {target['id']} --restore-database")
    if next_step["advice"] == "undo":
        yield "  " + format_command(f"portal undo {next_step['run_id']}")


def _format_state(entry: Readiness | Check) -> str:
    return entry["state"].replace("_", " ")
