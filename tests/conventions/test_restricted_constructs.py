"""State changes, audit writes, HTTP calls, streaming, raw HTML and advice are confined to allowlisted modules."""

from __future__ import annotations

import ast
import re
from collections.abc import Callable, Iterator

import pytest

from tests.conventions import advisors
from tests.conventions.sources import ROOT, format_locations, get_callee, list_nodes, parse_modules

# Each transition table has one function next to it that assigns the state.
STATE_TRANSITION_MODULES = {
    "apps/providers/runners/jobs.py": "runner jobs",
    "apps/approvals/requests/handlers.py": "close() sets the final state of an approval request",
    "apps/checklists/states.py": "move()",
    "apps/notifications/delivery.py": "stores the delivery result",
    "apps/notifications/destinations.py": "claims a message",
    "apps/releases/targets/image_lookup.py": "stores the result of a registry lookup",
    "apps/releases/verification/replacement.py": "withdraws a verdict that was the next release's",
    "apps/releases/verification/smoke_reports.py": "stores a smoke test's result, and withdraws its earlier failure",
    "apps/releases/verification/verdict_storage.py": "stores the verdict of an observation",
    "apps/drills/states.py": "move()",
    "apps/incidents/states.py": "move()",
    "apps/playbooks/lifecycle/states.py": "move()",
    "apps/postmortems/states.py": "move()",
    "apps/readiness/checking.py": "stores the readiness of an environment",
    "apps/readiness/notifications/dispatch.py": "stores the state that a recipient was last notified of",
    "apps/readiness/notifications/tracking.py": "stores the latest state of a problem",
    "apps/rollbacks/transitions.py": "move(), move_step(), move_attempt()",
}
# Function-level imports hide the dependency direction, but some must wait for Django setup.
LOCAL_IMPORT_MODULES = {
    "apps/web/bulk_import/calendar_file.py": "icalendar is loaded only to read a calendar",
    "apps/people/scim/views.py": "the SCIM libraries are loaded on first use",
    "apps/assistants/views.py": "the MCP SDK is loaded only for an authenticated MCP request",
    "apps/core/icalendar.py": "icalendar is loaded only to write a calendar",
    "rollback_portal/sdk/shared/aws.py": "botocore is loaded only for organisations that use AWS",
    "rollback_portal/sdk/shared/google_cloud.py": "google-auth is loaded only for connections to Google Cloud",
    "apps/rollbacks/management/commands/freeze.py": "the freeze takes effect before the planner loads",
    "apps/databases/models.py": "every process loads the models, but few need the SDK",
    "apps/rollbacks/models/runs.py": "every process loads the models, but few need the conditions' writers",
    "apps/portal/management/utility.py": "the warm-up imports models, so it needs django.setup()",
    "rollback_portal/celery.py": "models can be imported only after django.setup()",
    "apps/approvals/rules/self_approvers.py": "the token command must start without loading the adapters",
    "rollback_portal/command.py": "lazy imports keep command start-up fast",
    "rollback_portal/instance/commands/portal.py": "a management command needs neither the client nor the runner",
    "rollback_portal/instance/keys.py": "a command that only reads the keys does not need the runner",
    "apps/portal/http/request_handling.py": "models can be imported only after django.setup()",
    "apps/portal/management/commands/prepare.py": "the demo is loaded only on request",
}
# Stored JSON can gain a key that its reader does not know. These modules unpack something else, or must be strict.
UNPACKED_RECORD_MODULES = {
    "apps/dashboard/related_rows.py": "columns that its own query selects",
    "apps/playbooks/editor/draft_form.py": "the problems of an error that this process raised",
    "apps/playbooks/git/comparison.py": "the problems of an error that this process raised",
    "apps/playbooks/views/creation.py": "the problems of an error that this process raised",
    "apps/rollbacks/planning/approved_plan.py": "an undo must send exactly the approved call",
    "apps/status_pages/updates/approval.py": "fields from its caller",
    "apps/timeline/anchors/lines.py": "a signed anchor with other keys is invalid",
    "rollback_portal/instance/install.py": "the output of its own script",
    "rollback_portal/runner/network/http_messages.py": "a request with other keys is refused",
    "rollback_portal/runner/protocol.py": "a runner must not execute a job that it only partly understands",
    "rollback_portal/sdk/shared/hosting/state.py": "an undo must restore everything that was approved",
    "rollback_portal/simulators/server/faults.py": "a rule with other keys is refused",
    "rollback_portal/simulators/shared/organisations.py": "seed data in the source",
}
# Other modules read conditions, or call a function in `apps/health`.
ROUND_QUERY_MODULES = {
    "apps/checks/probe.py": "stores the rounds",
    "apps/checks/probe_interval.py": "measures whether they are stored on schedule",
    "apps/demo/history/probes.py": "seeds them",
    "apps/portal/database/clock_jumps.py": "sets aside those in the future",
    "apps/portal/database/retention.py": "deletes them",
}


def find_round_queries(tree: ast.Module) -> Iterator[ast.AST]:
    """Yield every use of the table of probe rounds: through its model, a relation, `filter_measured()` or SQL."""
    for node in list_nodes(tree):
        match node:
            case ast.Attribute(attr="probe_rounds" | "filter_measured") | ast.Name(id="filter_measured"):
                yield node
            case ast.Attribute(value=ast.Name(id="ProbeRound")):
                yield node
            case ast.keyword(arg=str(text)) | ast.Constant(value=str(text)) if re.search(
                "^probe_rounds|checks_proberound", text
            ):
                yield node


def find_state_assignments(tree: ast.Module) -> Iterator[ast.AST]:
    """Yield every assignment to `.state` and every update(state=…)."""
    for node in list_nodes(tree):
        if isinstance(node, ast.Attribute) and node.attr == "state" and isinstance(node.ctx, ast.Store):
            yield node
        is_update = isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute) and node.func.attr == "update"
        if is_update and any(keyword.arg == "state" for keyword in node.keywords):
            yield node


def find_event_writes(tree: ast.Module) -> Iterator[ast.AST]:
    """Yield every creation of an Event row."""
    create_calls = {f"Event.objects.{verb}" for verb in ("create", "bulk_create", "get_or_create", "update_or_create")}
    for node in list_nodes(tree):
        if isinstance(node, ast.Call) and get_callee(node) in create_calls:
            yield node
        is_constructor = isinstance(node, ast.Call) and get_callee(node) == "Event"
        if is_constructor and any(keyword.arg == "kind" for keyword in node.keywords):  # excludes threading.Event
            yield node


def find_http_imports(tree: ast.Module) -> Iterator[ast.AST]:
    """Yield imports of HTTP client libraries."""
    http_modules = {"httpx", "requests", "urllib.request", "aiohttp", "urllib3", "slack_sdk.web", "slack_sdk"}
    for node in list_nodes(tree):
        names = [alias.name for alias in node.names] if isinstance(node, ast.Import) else []
        if isinstance(node, ast.ImportFrom):
            names = [node.module or ""]
        if any(name in http_modules or name.split(".")[0] in {"httpx", "requests", "aiohttp"} for name in names):
            yield node


def find_streaming_responses(tree: ast.Module) -> Iterator[ast.AST]:
    """Yield every instantiation of a streaming response."""
    for node in list_nodes(tree):
        if isinstance(node, ast.Call) and get_callee(node).endswith(("StreamingHttpResponse", "FileResponse")):
            yield node


def find_mark_safe_calls(tree: ast.Module) -> Iterator[ast.AST]:
    """Yield every call that marks a string as safe without escaping it."""
    for node in list_nodes(tree):
        if (
            isinstance(node, ast.Call)
            and (node.args or node.keywords)
            and get_callee(node).split(".")[-1]
            in {
                "mark_safe",
                "SafeString",
                "SafeText",
            }
        ):
            yield node


def find_local_imports(tree: ast.Module) -> Iterator[ast.AST]:
    """Yield function-level imports, except in AppConfig methods, which must wait for the models."""
    if not any(isinstance(node, (ast.Import, ast.ImportFrom)) and node.col_offset for node in list_nodes(tree)):
        return  # walking every function is slow
    app_config_members = {
        id(function)
        for node in list_nodes(tree)
        if isinstance(node, ast.ClassDef) and "AppConfig" in map(ast.unparse, node.bases)
        for function in node.body
    }
    for function in list_nodes(tree):
        if isinstance(function, ast.FunctionDef | ast.AsyncFunctionDef) and id(function) not in app_config_members:
            yield from (node for node in ast.walk(function) if isinstance(node, ast.Import | ast.ImportFrom))


def find_backoff_tables(tree: ast.Module) -> Iterator[ast.AST]:
    """Yield every constant that lists retry delays without `leases.Backoff`."""
    for node in tree.body:
        is_table = isinstance(node, ast.Assign) and isinstance(node.value, ast.Tuple | ast.List)
        if is_table and re.search("BACKOFF|RETRY_DELAYS", getattr(node.targets[0], "id", "")):
            yield node


def find_custom_leases(tree: ast.Module) -> Iterator[ast.AST]:
    """Yield every function that skips locked rows and names a claim or a lease, instead of calling `leases.claim`."""
    if not any(isinstance(node, ast.keyword) and node.arg == "skip_locked" for node in list_nodes(tree)):
        return  # walking every function is slow
    for function in list_nodes(tree):
        if isinstance(function, ast.FunctionDef):
            nodes = list(ast.walk(function))
            skips_locked = any(isinstance(node, ast.keyword) and node.arg == "skip_locked" for node in nodes)
            names = [function.name, *(node.id for node in nodes if isinstance(node, ast.Name))]
            if skips_locked and any(re.search("(^|_)(claim|lease)", name.lower()) for name in names):
                yield function


def find_unpacked_records(tree: ast.Module) -> Iterator[ast.AST]:
    """Yield every `Record(**values)` whose keys the function does not choose itself. Use `parse_stored()`."""
    calls = [
        (node, keyword.value)
        for node in list_nodes(tree)
        if isinstance(node, ast.Call)
        for keyword in node.keywords
        if keyword.arg is None and re.search(r"(^|\.)(cls|[A-Z]\w+)$", get_callee(node))
    ]
    functions = [node for node in list_nodes(tree) if isinstance(node, ast.FunctionDef)] if calls else []
    for call, values in calls:
        enclosing = [function for function in functions if function.lineno <= call.lineno <= function.end_lineno]
        if enclosing and may_have_unknown_keys(values, enclosing[0]):
            yield call


def may_have_unknown_keys(values: ast.expr, function: ast.FunctionDef) -> bool:
    """Return True for parsed JSON, an attribute, an item of a collection or a positional argument."""
    match values:
        case ast.Subscript():
            return True
        case ast.Attribute(attr=name):
            return name != "cleaned_data"
        case ast.Dict():
            entries = zip(values.keys, values.values, strict=True)
            return any(key is None and may_have_unknown_keys(value, function) for key, value in entries)
        case ast.Call(func=ast.Name(id="dict"), args=[ast.Name() as original]):
            return may_have_unknown_keys(original, function)
        case ast.Call(func=ast.Attribute(attr="loads" | "get")):
            return True
        case ast.Name(id=name):
            sources = [node.value for node in ast.walk(function) if name in list_assigned_names(node)]
            if not sources:  # an argument or a loop variable
                return function.args.kwarg is None or name != function.args.kwarg.arg
            # `values = {**values, …}` would otherwise recurse for ever.
            return any(
                any(getattr(node, "id", "") == name for node in ast.walk(source))
                or may_have_unknown_keys(source, function)
                for source in sources
            )
    return False


def list_assigned_names(node: ast.AST) -> list[str]:
    match node:
        case ast.Assign(targets=[ast.Name(id=name)]) | ast.NamedExpr(target=ast.Name(id=name)):
            return [name]
        case ast.AnnAssign(target=ast.Name(id=name), value=ast.expr()):
            return [name]
    return []


RESTRICTIONS = [
    pytest.param(find_unpacked_records, UNPACKED_RECORD_MODULES, id="unpacked records"),
    pytest.param(
        find_backoff_tables,
        {"rollback_portal/client/api_client.py": "the command-line client, which needs only the standard library"},
        id="backoff tables",
    ),
    pytest.param(
        find_custom_leases,
        {"apps/core/leases.py": "claim_many()"},
        id="custom leases",
    ),
    pytest.param(
        find_state_assignments,
        STATE_TRANSITION_MODULES,
        id="state assignments",
    ),
    pytest.param(find_event_writes, {"apps/timeline/audit_log.py": "record_event()"}, id="audit log writes"),
    pytest.param(
        find_http_imports,
        {
            "apps/health/probes/cookies.py": "http.cookiejar takes urllib's requests; none is sent",
            "rollback_portal/sdk/http_client.py": "the HTTP client of all adapters",
            "rollback_portal/sdk/network/proxy.py": "its tunnel through a corporate proxy",
            "rollback_portal/client/api_client.py": ("the command-line client, which needs only the standard library"),
            "rollback_portal/runner/agent/portal_client.py": "the runner, which needs only the standard library",
        },
        id="HTTP client imports",
    ),
    pytest.param(find_streaming_responses, {"apps/timeline/live/stream.py": "the hub"}, id="streaming responses"),
    pytest.param(find_mark_safe_calls, {}, id="raw HTML"),
    pytest.param(find_local_imports, LOCAL_IMPORT_MODULES, id="function-level imports"),
    pytest.param(advisors.find_target_selections, advisors.TARGET_SELECTOR_MODULES, id="target selectors"),
    pytest.param(advisors.find_breach_reads, advisors.BREACH_MODULES, id="breaches"),
    pytest.param(advisors.find_outcome_verdicts, advisors.OUTCOME_VERDICT_MODULES, id="outcome verdicts"),
    pytest.param(advisors.find_concerns, advisors.CONCERN_MODULES, id="concerns"),
    pytest.param(advisors.find_key_parsing, advisors.KEY_PARSING_MODULES, id="deduplication keys"),
]


@pytest.mark.parametrize(("find_nodes", "allowed"), RESTRICTIONS)
def test_restricted_construct_is_used_only_in_allowed_modules(
    find_nodes: Callable[[ast.AST], Iterator[ast.AST]], allowed: dict[str, str]
) -> None:
    usages = {
        name: locations
        for name, tree in parse_modules().items()
        if (locations := format_locations(name, find_nodes(tree)))
    }
    violations = [location for name, locations in usages.items() if name not in allowed for location in locations]
    assert violations == []
    assert set(allowed) == set(usages), "Remove the unused entry from the allowlist."


def test_probe_rounds_are_queried_only_in_health() -> None:
    """A second reader of the rounds would be a second answer to whether an environment is failing."""
    modules = {name for name, tree in parse_modules().items() if any(find_round_queries(tree))}
    assert {name for name in modules if not name.startswith("apps/health/")} == set(ROUND_QUERY_MODULES)


def test_templates_do_not_derive_advice_from_codes() -> None:
    """A template that compares a decision's or a suggestion's codes is a second `recommend`."""
    templates = sorted((ROOT / "templates").rglob("*.html"))
    assert [path.name for path in templates if advisors.CODE_COMPARISON_RE.search(path.read_text())] == []
    assert advisors.CODE_COMPARISON_RE.search('{% if changes.suggestion.action == "roll_back_code" %}')


@pytest.mark.parametrize(
    ("body", "count"),
    [
        ("return [Sample(path=path, **response) for path, response in row.responses.items()]", 1),
        ("return cls(**json.loads(row))", 1),
        ("values = dict(row); return Sample(**values)", 1),
        ("return Sample(**{**row, 'kind': Kind(row['kind'])})", 1),
        ("values = {'path': row.path}; return Sample(**values, **options)", 0),
    ],
)
def test_unpacked_records_are_recognised(body: str, count: int) -> None:
    tree = ast.parse(f"def read(row, **options):\n    {body}")
    assert len(list(find_unpacked_records(tree))) == count


def test_incidents_are_looked_up_with_the_merge_check() -> None:
    """A plain `get_or_404` would let a request read or change an incident that was merged."""
    paths = {
        path
        for path, tree in parse_modules().items()
        for node in list_nodes(tree)
        if isinstance(node, ast.Call)
        and get_callee(node).rpartition(".")[2] == "get_or_404"
        and any(isinstance(name, ast.Name) and name.id == "Incident" for name in ast.walk(node))
    }
    assert paths == {"apps/incidents/duplicates.py"}, "Use get_unmerged_or_404()."
