"""What lies beneath the one answer to each question, and who may read it. Only remove entries from these lists."""

import ast
import re

from tests.conventions.sources import get_callee, list_nodes

TARGET_SELECTORS = {
    "select_default_target",
    "select_proposal_target",
    "filter_default_targets",
    "describe_shared_obstacle",
    "describe_repeated_mistake",
}
KEY_METHODS = {"startswith", "endswith", "split", "rsplit", "partition", "rpartition", "removeprefix", "removesuffix"}
KEY_LOOKUP_RE = re.compile(r"deduplication_key__i?(startswith|endswith|contains|regex)$")
CODE_COMPARISON_RE = re.compile(
    r"\b(suggestion\.action|decision\.(problem|reason|action|cause)|recommendation\.advice) (==|!=|in|not in) "
)

TARGET_SELECTOR_MODULES = {
    "apps/rollbacks/planning/target_choice.py": "choose_target()",
    "apps/rollbacks/planning/schema_conflicts.py": "the part of choose_target() that finds an alternative",
    "apps/releases/targets/candidates.py": "lists the candidates",
    "apps/releases/overview.py": "lists compute the candidate in SQL",
    "apps/releases/targets/image_checks.py": "checks the images of every likely target in advance",
    "apps/releases/targets/probe.py": "checks every likely target in advance",
    "apps/rollbacks/outcomes/commits/queue.py": "fetches the likely target's commits in advance",
    "apps/getting_started/stages.py": "asks whether any environment has a target",
    "apps/rollbacks/proposals/proposing.py": "refuses any unattended plan that repeats a mistake",
}
BREACH_MODULES = {
    "apps/health/status.py": "the predicates of Health",
    "apps/dashboard/environment_statuses.py": "shows each breach",
    "apps/incidents/impact/recovery.py": "stores the source of each breach",
}
OUTCOME_VERDICT_MODULES = {
    "apps/health/run_outcome.py": "defines the stored outcome",
    "apps/rollbacks/events.py": "defines its events",
    "apps/rollbacks/outcomes/assessment.py": "measures it",
    "apps/rollbacks/outcomes/path_comparison.py": "measures it by path",
    "apps/rollbacks/outcomes/regression_comparison.py": "measures it by verification",
    "apps/rollbacks/outcomes/effectiveness.py": "stores it",
    "apps/rollbacks/api/schemas/outcomes.py": "returns the stored outcome",
    "apps/rollbacks/planning/cautions.py": "asks about a past run, whose target may have been replaced",
    "apps/rollbacks/planning/schema_obstacles.py": "asks about a past run, which may have been undone",
    "apps/communications/runs/follow_up_alerts.py": "a message describes its own event",
    "apps/postmortems/setbacks.py": "lists the events of past runs",
}
CONCERN_MODULES = {
    "apps/rollbacks/planning/cautions.py": "finds the caution",
    "apps/rollbacks/planning/recent_changes.py": "adds the one for a release that was replaced",
    "apps/rollbacks/planning/target_choice.py": "offers no older code for a faulty configuration",
}
KEY_PARSING_MODULES = {
    **dict.fromkeys(
        [
            "apps/communications/approvals/approval_notifications.py",
            "apps/communications/runs/stopped_runs.py",
            "apps/notifications/outbox.py",
            "apps/paging/escalation.py",
            "apps/paging/lifecycle.py",
            "apps/readiness/notifications/dispatch.py",
        ],
        "matches the copies of one message, whose keys differ only by recipient or round",
    ),
}


def find_target_selections(tree):
    for node in list_nodes(tree):
        if isinstance(node, ast.Call) and get_callee(node).rpartition(".")[2] in TARGET_SELECTORS:
            yield node


def find_breach_reads(tree):
    return _find_uses(tree, "breaches", kinds=(ast.Attribute,))


def find_outcome_verdicts(tree):
    return _find_uses(tree, "OutcomeVerdict", "DID_NOT_HELP")


def find_concerns(tree):
    return _find_uses(tree, "Concern")


def find_key_parsing(tree):
    """Yield every string operation on a deduplication key, in Python or in a query."""
    for node in list_nodes(tree):
        if isinstance(node, ast.keyword) and KEY_LOOKUP_RE.search(node.arg or ""):
            yield node
        is_operation = isinstance(node, ast.Attribute) and node.attr in KEY_METHODS
        if is_operation and ast.unparse(node.value).endswith("deduplication_key"):
            yield node


def _find_uses(tree, *names, kinds=(ast.Attribute, ast.Name)):
    for node in list_nodes(tree):
        if isinstance(node, kinds) and (node.attr if isinstance(node, ast.Attribute) else node.id) in names:
            yield node
