"""Contract test cases: a typical call of every action and check against the simulators' initial state."""

from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import Any

from rollback_portal.sdk.contract import ActionCall
from rollback_portal.simulators.shared.hosts import GOOD_VERSION, ExpectedRequests
from tests.adapters.hosts.catalogue import HOSTS, Host


@dataclass(frozen=True)
class ActionCase:
    """A typical call of an action. `changes` is the number of mutating requests that one apply makes.

    `setup_actions` lists simulator commands to run first, as (name, params). If an apply makes several requests,
    `last` is part of the path of the one that makes the effect visible.
    """

    slug: str
    call: ActionCall
    changes: int = 1
    observable: bool = True
    waits: float = 0.0  # simulator seconds until the effect is visible
    credentials: dict[str, Any] = field(default_factory=dict)
    setup_actions: tuple[tuple[str, dict[str, Any]], ...] = ()
    last: str = ""
    run: str = ""  # run name, if an earlier step of that run created something

    def __str__(self) -> str:
        return f"{self.slug}-{self.call.action}"


def build_hosting_cases(host: Host) -> list[ActionCase]:
    """Return a case for each mutating action of the hosting base, from what the host's simulator declares."""
    target = {"deployment": host.get_seeded_reference(GOOD_VERSION)}
    calls = [ActionCall("rollback", target), ActionCall("promote", target)]
    if host.provider.pins:
        calls.append(ActionCall("hold_releases", {}))
    cases = []
    for call in calls:
        requests = host.simulator.expected_requests.get(call.action, ExpectedRequests())
        cases.append(ActionCase(host.slug, call, requests.count, waits=host.settle_seconds, last=requests.rollout_path))
    return cases


VERCEL_RULE = {
    "name": "Maintenance (rollback portal)",
    "route": {"src": "^/(?!maintenance\\.html$).*$", "dest": "/maintenance.html", "status": 307},
}
GITHUB_REPOSITORY = "motion-mavericks/portal"
HOTFIX = {"repository": GITHUB_REPOSITORY, "branch": "hotfix/PP-9", "message": "Sign share links with key 1"}
BACKUP_BRANCH = {"repository": GITHUB_REPOSITORY, "branch": "kept-by-rollback-portal/main-9c41e7decc90"}
FREEZE = {"repository": GITHUB_REPOSITORY, "name": "Freeze of main by Rollback Portal"}
UPGRADE: tuple[str, dict[str, Any]] = ("upgrade", {})
GITLAB_PROJECT = "motion-mavericks/web/portal"
GITLAB_HOTFIX = {"project": GITLAB_PROJECT, "branch": "hotfix/PP-9", "message": "Sign share links with key 1"}
GITLAB_BACKUP_BRANCH = {"project": GITLAB_PROJECT, "branch": "kept-by-rollback-portal/main-9c41e7decc90"}
GITLAB_FREEZE = {
    "project": GITLAB_PROJECT,
    "freeze_start": "0 0 1 1 *",
    "freeze_end": "59 23 31 12 *",
    "cron_timezone": "UTC",
}
# Supabase can only restore the last week. The timestamp is not part of any test ID.
AN_HOUR_AGO = (datetime.now(UTC) - timedelta(hours=1)).isoformat()
RESTORE_POINT = {"restore_point": "before-release"}
SELECTED_CUSTOMER_SETUP = (("enable_all_restores", {}),)
ROLLING_RELEASE_SETUP = (("roll_out", {"deployment": "dpl_5Bn1mXcD", "percent": 10, "stages": [10, 50]}),)
ROLLED_OUT = {"project": "portal", "flag": "new-share-links", "settings": {"fallthrough": {"variation": 1}}}
TEAMS_APP_CREDENTIALS = {"app_secret": "simulated-app-secret-motion-mavericks"}
MAVERICKS = {"organisation": "motion-mavericks"}
ACTION_CASES = (
    ActionCase("vercel", ActionCall("rollback", {"deployment": "dpl_9Gk4hVsJ"}), waits=30),
    ActionCase("vercel", ActionCall("promote", {"deployment": "dpl_5Bn1mXcD"}), waits=30),
    ActionCase(
        "vercel", ActionCall("switch_alias", {"alias": "share.motion-mavericks.example", "deployment": "dpl_4Hc9nWbK"})
    ),
    ActionCase("vercel", ActionCall("redeploy", {"deployment": "dpl_7Qm2xVtR"}), waits=30),
    ActionCase(
        "vercel",
        ActionCall("roll_back_variable", {"variable": "SHARE_SIGNING_KEY_ID", "deployment": "dpl_4Hc9nWbK"}),
    ),
    ActionCase("vercel", ActionCall("maintenance_on", {}), changes=2, last="routes/versions"),
    ActionCase(
        "vercel",
        ActionCall("maintenance_off", {}),
        changes=2,
        last="routes/versions",
        setup_actions=(("add_rule", {"project": "prj_portal", "rule": VERCEL_RULE}),),
    ),
    ActionCase("vercel", ActionCall("pause", {})),
    ActionCase("vercel", ActionCall("unpause", {}), setup_actions=(("pause", {"project": "prj_portal"}),)),
    ActionCase("vercel", ActionCall("build", {"branch": "main"}), waits=30),
    ActionCase("vercel", ActionCall("hold_releases", {})),
    ActionCase(
        "vercel",
        ActionCall("promote_build", {}),
        waits=30,
        run="run-1",
        setup_actions=(
            ("configure", {"project": "prj_portal", "autoAssignCustomDomains": False}),
            ("push", {"project": "prj_portal", "version": "v2.31.0", "meta": {"rollbackPortalRun": "run-1"}}),
        ),
    ),
    ActionCase(
        "vercel",
        ActionCall("drain_release", {"deployment": "dpl_7Qm2xVtR"}),
        setup_actions=(("configure", {"project": "prj_portal", "skewProtectionMaxAge": 43200}),),
    ),
    ActionCase("vercel", ActionCall("stop_rolling_release", {}), waits=30, setup_actions=ROLLING_RELEASE_SETUP),
    ActionCase("vercel", ActionCall("continue_rolling_release", {"percent": 50}), setup_actions=ROLLING_RELEASE_SETUP),
    ActionCase(
        "vercel",
        ActionCall("finish_rolling_release", {"deployment": "dpl_5Bn1mXcD"}),
        waits=30,
        setup_actions=ROLLING_RELEASE_SETUP,
    ),
    ActionCase("launchdarkly", ActionCall("flags_off", {"flags": ["new-share-links"]}, part="new-share-links")),
    ActionCase("launchdarkly", ActionCall("flags_on", {"flags": ["milestone-drag"]}, part="milestone-drag")),
    ActionCase(
        "launchdarkly",
        ActionCall("restore_targeting", {"flag": "new-share-links", "version": 7}),
        setup_actions=(("switch", ROLLED_OUT),),
    ),
    ActionCase("upstash", ActionCall("delete_prefix", {"prefix": "milestone:"})),
    ActionCase("upstash", ActionCall("flush", {})),
    ActionCase(
        "upstash",
        ActionCall("backup", {"name": "pre-INC-42"}),
        waits=30,
        setup_actions=(UPGRADE,),
        credentials={
            "management_email": "operations@motion-mavericks.example",
            "management_key": "management-simulated-motion-mavericks",
        },
    ),
    ActionCase("slack", ActionCall("post", {"text": "Rollback initiated <!channel> & more"})),
    ActionCase(
        "slack", ActionCall("reply", {"thread": "1700000000.000100", "channel": "general", "text": "Back on v2.30.4"})
    ),
    ActionCase(
        "slack",
        ActionCall(
            "update",
            {
                "message": "1700000000.000100",
                "channel": "general",
                "text": "Rolled back & proven, see https://status.example",
                "title": "v2.30.4 is live",
                "facts": ["Severity: P1"],
            },
        ),
    ),
    ActionCase("pagerduty", ActionCall("trigger", {"summary": "Portal release broken"}), waits=5),
    ActionCase("pagerduty", ActionCall("trigger", {"summary": "Over REST"}), credentials={"routing_key": ""}),
    ActionCase("pagerduty", ActionCall("note", {"incident": "QMOTION00411", "content": "Rolled back"})),
    ActionCase("pagerduty", ActionCall("trigger", {"summary": "With a custom dedup key", "key": "inc-7"}), waits=5),
    ActionCase("pagerduty", ActionCall("acknowledge", {"incident": "QMOTION00411"})),
    ActionCase("pagerduty", ActionCall("resolve", {"incident": "QMOTION00411", "resolution": "Back on v2.30.4"})),
    ActionCase(
        "pagerduty",
        ActionCall("status_update", {"incident": "QMOTION00411", "message": "Back"}),
        observable=False,
        setup_actions=(UPGRADE,),
    ),
    ActionCase(
        "pagerduty",
        ActionCall(
            "request_responders", {"incident": "QMOTION00411", "users": ["PMOTIONU2"], "message": "Please join"}
        ),
        setup_actions=(UPGRADE,),
    ),
    ActionCase("sentry", ActionCall("release", {"version": "portal@2.31.1", "commit": "4be02aa"})),
    ActionCase("sentry", ActionCall("deploy", {"version": "portal@2.30.4", "environment": "production"})),
    ActionCase("datadog", ActionCall("event", {"title": "Rolled back", "text": "to v2.30.4"}), waits=5),
    ActionCase("posthog", ActionCall("annotation", {"text": "Rolled back to v2.30.4"})),
    ActionCase("posthog", ActionCall("flags_off", {"flags": ["new-share-links"]}, part="new-share-links")),
    ActionCase("posthog", ActionCall("flags_on", {"flags": ["milestone-drag"]}, part="milestone-drag")),
    ActionCase("convex", ActionCall("redeploy", {"commit": "0c7d8e5"}), waits=60),
    ActionCase("convex", ActionCall("export_snapshot", {}), waits=30),
    ActionCase(
        "convex", ActionCall("import_snapshot", {"snapshot": "1772330400000000000"}), observable=False, waits=30
    ),
    ActionCase("convex", ActionCall("pause", {})),
    ActionCase("convex", ActionCall("unpause", {}), setup_actions=(("pause", {"organisation": "derrimut"}),)),
    ActionCase(
        "http",
        ActionCall(
            "request",
            {"method": "PATCH", "path": "/admin/feature-flags", "json": {"smartReplies": {"enabled": True}}},
        ),
        observable=False,
    ),
    ActionCase(
        "http",
        ActionCall(
            "send",
            {
                "method": "PATCH",
                "path": "/admin/feature-flags",
                "json": {"smartReplies": {"enabled": True}},
                "success": {"json": {"smartReplies": {"enabled": True}}},
            },
        ),
        observable=False,
    ),
    ActionCase(
        "http",
        ActionCall(
            "set",
            {
                "method": "PATCH",
                "path": "/admin/feature-flags",
                "json": {"splitViewLayout": {"enabled": False}, "aiSummarization": {"enabled": False}},
                "success": {"status": 200, "json": {"splitViewLayout": {"enabled": False}}},
                "observed": {
                    "path": "/admin/feature-flags",
                    "json": {"splitViewLayout": {"enabled": False}, "aiSummarization": {"enabled": False}},
                },
            },
        ),
    ),
    ActionCase(
        "resend",
        ActionCall(
            "send", {"to": ["ada@harbour.example", "Bo <bo@harbour.example>"], "subject": "Update", "text": "We know."}
        ),
        observable=False,
    ),
    ActionCase("neon", ActionCall("restore", {"lsn": "2/F49F000"}), waits=15),
    ActionCase("neon", ActionCall("restore_preserved", {"preserved": "main-before-2026-audit"}), waits=15),
    ActionCase(
        "neon",
        ActionCall("restore_snapshot", {"snapshot": "nightly"}),
        waits=15,
        setup_actions=(
            ("snapshot", {**MAVERICKS, "name": "nightly", "seconds_ago": 60, "branch": "main-from-rp-marker-1"}),
        ),
    ),
    ActionCase("neon", ActionCall("preview_restore", {"name": "preview-again", "lsn": "2/F49F000"}), waits=15),
    ActionCase("neon", ActionCall("delete_preview", {"name": "preview-share-links"}), waits=15),
    ActionCase("neon", ActionCall("safety_copy", {}), waits=15),
    ActionCase("neon", ActionCall("safety_copy", {"kind": "snapshot"}), waits=15),
    ActionCase("statuspage", ActionCall("create", {"name": "Share links fail", "body": "We are looking into it."})),
    ActionCase(
        "statuspage", ActionCall("update", {"incident": "Digests are late", "body": "Found.", "status": "identified"})
    ),
    ActionCase("statuspage", ActionCall("resolve", {"incident": "Digests are late", "body": "All is well again."})),
    ActionCase("statuspage", ActionCall("component_status", {"component": "Share links", "status": "partial_outage"})),
    ActionCase("github", ActionCall("create_branch", {"branch": "hotfix/PP-12", "source": "v2.30.4"})),
    ActionCase("github", ActionCall("revert_pull_request", {"pull_request": 47})),
    ActionCase(
        "github",
        ActionCall("restore_branch", {"branch": "rollback/to-v2.30.4", "commit": "4be02aa"}),
        changes=2,
        last="git/refs",
    ),
    ActionCase(
        "github",
        ActionCall("open_pull_request", {"branch": "hotfix/PP-9", "title": "Hotfix"}),
        setup_actions=(("branch", HOTFIX),),
    ),
    ActionCase(
        "github", ActionCall("merge_pull_request", {"branch": "hotfix/PP-9"}), setup_actions=(("propose", HOTFIX),)
    ),
    ActionCase("github", ActionCall("keep_branch", {})),
    ActionCase("github", ActionCall("reset_branch", {"commit": "4be02aa"}), setup_actions=(("branch", BACKUP_BRANCH),)),
    ActionCase(
        "github",
        ActionCall("dispatch_workflow", {"workflow": "release.yml", "inputs": {"version": "v2.30.4"}}),
        waits=90,
    ),
    ActionCase("github", ActionCall("dispatch_unmarked", {"workflow": "nightly.yml"}), waits=90),
    ActionCase("github", ActionCall("deployment_status", {"environment": "production", "state": "inactive"})),
    ActionCase("github", ActionCall("freeze", {}), setup_actions=(UPGRADE,)),
    ActionCase("github", ActionCall("lift_freeze", {}), setup_actions=(UPGRADE, ("freeze", FREEZE))),
    ActionCase(
        "github",
        ActionCall("create_issue", {"title": "Share links fail", "priority": "urgent", "labels": ["incident"]}),
    ),
    ActionCase("github", ActionCall("comment", {"issue": "12", "body": "Rolled back to v2.30.4."})),
    ActionCase("github", ActionCall("link", {"issue": "12", "url": "https://portal.example/r/1", "title": "RB-1"})),
    ActionCase("github", ActionCall("set_status", {"issue": "12", "status": "Done"})),
    ActionCase("gitlab", ActionCall("create_branch", {"branch": "hotfix/PP-12", "source": "v2.30.4"})),
    ActionCase("gitlab", ActionCall("revert_pull_request", {"pull_request": 47}), changes=3, last="merge_requests"),
    ActionCase("gitlab", ActionCall("restore_branch", {"branch": "rollback/to-v2.30.4", "commit": "4be02aa"})),
    ActionCase(
        "gitlab",
        ActionCall("open_pull_request", {"branch": "hotfix/PP-9", "title": "Hotfix"}),
        setup_actions=(("branch", GITLAB_HOTFIX),),
    ),
    ActionCase(
        "gitlab",
        ActionCall("merge_pull_request", {"branch": "hotfix/PP-9"}),
        setup_actions=(("propose", GITLAB_HOTFIX),),
    ),
    ActionCase("gitlab", ActionCall("keep_branch", {})),
    ActionCase(
        "gitlab", ActionCall("reset_branch", {"commit": "4be02aa"}), setup_actions=(("branch", GITLAB_BACKUP_BRANCH),)
    ),
    ActionCase(
        "gitlab",
        ActionCall("dispatch_workflow", {"workflow": "release.yml", "inputs": {"version": "v2.30.4"}}),
        waits=90,
    ),
    ActionCase("gitlab", ActionCall("dispatch_unmarked", {"workflow": "nightly.yml"}), waits=90),
    ActionCase(
        "gitlab",
        ActionCall("deployment_status", {"environment": "preview", "state": "success"}),
        setup_actions=(("deploy", {"project": GITLAB_PROJECT, "environment": "preview"}),),
    ),
    ActionCase(
        "gitlab", ActionCall("roll_back_environment", {"environment": "production", "commit": "4be02aa"}), waits=90
    ),
    ActionCase("gitlab", ActionCall("freeze", {})),
    ActionCase("gitlab", ActionCall("lift_freeze", {}), setup_actions=(("freeze", GITLAB_FREEZE),)),
    ActionCase(
        "jira", ActionCall("create_issue", {"title": "Share links fail", "priority": "urgent", "labels": ["incident"]})
    ),
    ActionCase("jira", ActionCall("comment", {"issue": "MOT-12", "body": "Rolled back to v2.30.4."})),
    ActionCase("jira", ActionCall("link", {"issue": "MOT-12", "url": "https://portal.example/r/1", "title": "RB-1"})),
    ActionCase("jira", ActionCall("set_status", {"issue": "MOT-12", "status": "In Progress"})),
    ActionCase("cachet", ActionCall("create", {"name": "Share links fail", "body": "We are looking into it."})),
    ActionCase(
        "cachet", ActionCall("update", {"incident": "Digests are late", "body": "Found.", "status": "identified"})
    ),
    ActionCase("cachet", ActionCall("resolve", {"incident": "Digests are late", "body": "All is well again."})),
    ActionCase("cachet", ActionCall("component_status", {"component": "Share links", "status": "partial_outage"})),
    ActionCase(
        "supabase",
        ActionCall("create_restore_point", {"name": "before-inc-1"}),
        waits=10,
        setup_actions=SELECTED_CUSTOMER_SETUP,
    ),
    ActionCase(
        "supabase",
        ActionCall("restore_to_time", {"time": AN_HOUR_AGO, "manual_backup_taken": True}),
        observable=False,
        waits=900,
    ),
    ActionCase(
        "supabase",
        ActionCall("restore_backup", {"backup": 4006, **RESTORE_POINT}),
        observable=False,
        waits=900,
        setup_actions=SELECTED_CUSTOMER_SETUP,
    ),
    ActionCase(
        "supabase",
        ActionCall("restore_to_point", {"name": "before-release", "manual_backup_taken": True}),
        observable=False,
        waits=900,
        setup_actions=SELECTED_CUSTOMER_SETUP,
    ),
    ActionCase(
        "linear",
        ActionCall("create_issue", {"title": "Share links fail", "priority": "urgent", "labels": ["incident"]}),
    ),
    ActionCase("linear", ActionCall("comment", {"issue": "MOT-12", "body": "Rolled back to v2.30.4."})),
    ActionCase("linear", ActionCall("link", {"issue": "MOT-12", "url": "https://portal.example/r/1", "title": "RB-1"})),
    ActionCase("linear", ActionCall("set_status", {"issue": "MOT-12", "status": "In Progress"})),
    ActionCase("twilio", ActionCall("text", {"to": ["+49 170 1234567"], "text": "Approval needed"}), observable=False),
    ActionCase(
        "twilio",
        ActionCall("call", {"to": ["0049 (0)170 1234567"], "text": "A & B"}, part="+491701234567"),
        observable=False,
    ),
    ActionCase("discord", ActionCall("post", {"text": "Rollback initiated, @everyone"}), observable=False),
    ActionCase("telegram", ActionCall("post", {"text": "Rollback initiated, @everyone"}), observable=False),
    ActionCase("teams", ActionCall("post", {"text": "Rollback initiated <at>all</at> & more"}), observable=False),
    ActionCase(
        "teams",
        ActionCall("reply", {"thread": "1700000000100", "text": "Back on v2.30.4"}),
        credentials=TEAMS_APP_CREDENTIALS,
        observable=False,
    ),
    ActionCase(
        "teams",
        ActionCall("update", {"message": "1700000000100", "text": "Back"}),
        credentials=TEAMS_APP_CREDENTIALS,
        observable=False,
    ),
    *(case for host in HOSTS for case in build_hosting_cases(host)),
)


# Calls whose first request only prepares for the request covered by `ACTION_CASES`.
CASES_WITH_PREPARATION = (
    ActionCase(
        "neon",
        ActionCall("restore_snapshot", {"snapshot": "nightly"}),
        waits=15,
        setup_actions=(("snapshot", {**MAVERICKS, "name": "nightly", "seconds_ago": 60}),),
    ),
)
EMPTY_RESPONSE_ACTIONS = {("vercel", action) for action in ("rollback", "promote", "pause", "unpause")}  # status only
EMPTY_RESPONSE_ACTIONS |= {
    (host.slug, action) for host in HOSTS if host.simulator.has_empty_responses for action in ("rollback", "promote")
}


def _preference_key(case: ActionCase) -> tuple[bool, ...]:
    """Sort key that puts the simplest cases first: observable, with a response body, one request and no setup."""
    return (
        not case.observable,
        (case.slug, case.call.action) in EMPTY_RESPONSE_ACTIONS,
        case.changes > 1,
        bool(case.setup_actions),
    )


# Behaviour from the shared modules is tested on one action per provider.
ONE_ACTION_PER_PROVIDER = tuple(
    min((case for case in ACTION_CASES if case.slug == slug), key=_preference_key)
    for slug in dict.fromkeys(case.slug for case in ACTION_CASES)
)


@dataclass(frozen=True)
class CheckCase:
    """A typical call of a check. `holds` is the expected result in the simulators' initial state.

    `evaluates_response`: the check evaluates the response itself (a health URL), so a bad response means failed, not
    unknown. `posts`: it reads with requests that the simulators count as mutations, such as a POSTed query.
    """

    slug: str
    call: ActionCall
    holds: bool = True
    evaluates_response: bool = False
    posts: bool = False
    settings: dict[str, Any] = field(default_factory=dict)
    credentials: dict[str, Any] = field(default_factory=dict)

    def __str__(self) -> str:
        return f"{self.slug}-{self.call.action}"


LAMBDA_INVOCATIONS = {
    "namespace": "AWS/Lambda",
    "metric": "Invocations",
    "dimensions": "FunctionName=motion-mavericks",
    "statistic": "Sum",
}
CHECK_CASES = (
    CheckCase("upstash", ActionCall("key_count", {"prefix": "share:", "at_least": 1000})),
    CheckCase("convex", ActionCall("query", {"function": "users:count", "equals": 5})),
    CheckCase("convex", ActionCall("health", {}), evaluates_response=True),
    CheckCase("vercel", ActionCall("variables_unchanged", {"deployment": "dpl_7Qm2xVtR"})),
    CheckCase("vercel", ActionCall("replaced", {"deployment": "dpl_4Hc9nWbK"})),
    CheckCase("vercel", ActionCall("visitors", {"window_minutes": 60, "above": 10})),
    CheckCase("vercel", ActionCall("page_views", {"window_minutes": 60, "above": 100})),
    CheckCase("stripe", ActionCall("balance", {})),
    CheckCase("stripe", ActionCall("payment_failures", {"window_minutes": 5, "below": 50})),
    CheckCase("pagerduty", ActionCall("on_call", {})),
    CheckCase("launchdarkly", ActionCall("flag_state", {"flags": ["new-share-links"], "state": "on"})),
    CheckCase("http", ActionCall("check", {"path": "/health", "json": {"status": "ok"}}), evaluates_response=True),
    CheckCase("sentry", ActionCall("error_events", {"window_minutes": 5, "above": 10})),
    CheckCase("sentry", ActionCall("error_rate", {"window_minutes": 5, "above": 5})),
    CheckCase("sentry", ActionCall("latency_p95", {"window_minutes": 5, "above": 300})),
    CheckCase("sentry", ActionCall("crash_free_sessions", {"window_minutes": 60, "above": 20})),
    CheckCase("datadog", ActionCall("error_rate", {"window_minutes": 5, "above": 5})),
    CheckCase("datadog", ActionCall("latency_p95", {"window_minutes": 5, "above": 300})),
    CheckCase(
        "datadog", ActionCall("value", {"query": "sum:trace.http.request.hits{*}", "window_minutes": 5, "above": 10})
    ),
    CheckCase("cloudwatch", ActionCall("error_rate", {"window_minutes": 5, "above": 5})),
    CheckCase("cloudwatch", ActionCall("latency_p95", {"window_minutes": 5, "above": 300})),
    CheckCase("cloudwatch", ActionCall("value", {**LAMBDA_INVOCATIONS, "window_minutes": 5, "above": 10})),
    CheckCase("cloudwatch", ActionCall("alarms_ok", {"alarms": ["Throttles"]})),
    CheckCase("posthog", ActionCall("active_users", {"window_minutes": 5, "above": 10})),
    CheckCase("posthog", ActionCall("events", {"event": "$exception", "window_minutes": 5, "above": 10})),
    CheckCase("posthog", ActionCall("failed_sessions", {"window_minutes": 5, "above": 10})),
    CheckCase("posthog", ActionCall("web_vital_p95", {"vital": "LCP", "window_minutes": 5, "above": 1500})),
    CheckCase("prometheus", ActionCall("error_rate", {"window_minutes": 5, "above": 5})),
    CheckCase("prometheus", ActionCall("latency_p95", {"window_minutes": 5, "above": 300})),
    CheckCase(
        "prometheus",
        ActionCall("value", {"query": "sum(rate(http_requests_total[$window]))", "window_minutes": 5, "above": 1}),
    ),
    CheckCase(
        "neon", ActionCall("preview", {"name": "preview-share-links", "contains": "v2_30_4", "lacks": "v2_31_0"})
    ),
    CheckCase("neon", ActionCall("restore_window", {"time": "2020-01-01T00:00:00Z"}), holds=False),
    CheckCase("neon", ActionCall("branch_ready", {})),
    CheckCase("github", ActionCall("workflow_run", {"workflow": "deploy.yml"})),
    CheckCase("github", ActionCall("commit_status", {}), settings={"check_sources": "actions"}),
    CheckCase("github", ActionCall("deployment", {"environment": "production"})),
    CheckCase("github", ActionCall("issue_status", {"issue": "11", "status": "In Progress"})),
    CheckCase("gitlab", ActionCall("workflow_run", {"workflow": "deploy.yml"})),
    CheckCase("gitlab", ActionCall("commit_status", {})),
    CheckCase("gitlab", ActionCall("deployment", {"environment": "production"})),
    CheckCase("jira", ActionCall("issue_status", {"issue": "MOT-11", "status": "In Progress"})),
    CheckCase("supabase", ActionCall("health", {"services": ["db", "rest"]})),
    CheckCase("supabase", ActionCall("project_active", {})),
    CheckCase("supabase", ActionCall("backups", {"newer_than_hours": 24})),
    CheckCase("supabase", ActionCall("restore_window", {"time": "2020-01-01T00:00:00Z"}), holds=False),
    CheckCase(
        "supabase", ActionCall("migration_applied", {"migration": "20250118_split_view"}), holds=False
    ),  # only in Pulse
    CheckCase("supabase", ActionCall("migration_reverted", {"migration": "20250118_split_view"})),
    CheckCase("clerk", ActionCall("users", {"at_least": 10})),
    CheckCase("clerk", ActionCall("signing_keys", {})),
    CheckCase("mux", ActionCall("playback", {"playback_id": "MOTIONMAReadyPlay"}), evaluates_response=True),
    CheckCase("mux", ActionCall("asset", {"asset_id": "MOTIONMAReady"})),
    CheckCase("lighthouse", ActionCall("score", {"category": "performance", "window_minutes": 60, "above": 50})),
    CheckCase("lighthouse", ActionCall("change", {"category": "seo", "window_minutes": 60, "above": -3})),
    CheckCase("linear", ActionCall("issue_status", {"issue": "MOT-11", "status": "In Progress"})),
)
ONE_CHECK_PER_PROVIDER = tuple({case.slug: case for case in reversed(CHECK_CASES)}.values())
