"""Words that find a step in the picker, besides those of its title, providers and heading."""

from __future__ import annotations

CLEAR = "clear flush purge invalidate invalidation evict bust wipe empty reset delete remove drop expire stale"
NOTIFY = "tell notify notification inform announce communicate let know send post message update"
BACK_UP = "backup back up snapshot dump save take copy"
RESTORE = "restore recover recovery roll back rollback revert undo rewind"
VARIABLE = "env var environment variable config configuration setting secret change"
CHECK = "check verify confirm test monitor watch"

KEYWORDS_BY_ROLE = {
    "cache": "redis kv key",
    "chat": f"{NOTIFY} team channel engineer",
    "code": "git repo repository",
    "data": "db database postgres mysql table",
    "database": "db data postgres mysql table",
    "mail": f"{NOTIFY} e-mail customer user client stakeholder",
    "paging": "pager oncall",
    "phone": "ring mobile message someone",
    "status": f"{NOTIFY} customer user client public outage",
    "tracker": "ticket bug task",
}
# By built-in step type, "<role>.<name>" or, for every role, "<name>". The first word ranks highest.
KEYWORDS_BY_STEP = {
    "human": "human person someone hand manually task instruction todo",
    "check": f"{CHECK} health healthcheck smoke ping curl url endpoint site website up",
    "gate": "approve sign off signoff ask wait get permission confirmation review manager",
    "cache.delete_prefix": CLEAR,
    "cache.flush": f"{CLEAR} all everything whole flushall flushdb",
    "code.dispatch_workflow": "trigger start ci cd pipeline job action",
    "code.freeze": "lock block stop merge",
    "code.lift_freeze": "unlock unblock unfreeze",
    "code.merge_pull_request": "pr mr",
    "code.open_pull_request": "create pr mr",
    "code.revert_pull_request": "undo pr mr merge commit change",
    "hosting.build": "ship deploy hotfix fix",
    "hosting.hold_releases": "freeze block stop pause lock deployment",
    "hosting.maintenance_off": "disable end exit page bring site online",
    "hosting.maintenance_on": "enable start enter show page take site offline",
    "hosting.promote": "ship release roll forward",
    "hosting.redeploy": "rebuild restart app service",
    "hosting.restart": "reboot bounce recycle app application service server container worker k8s",
    "hosting.restore_release": "return restore migration postgres",
    "hosting.roll_back_configuration": f"{RESTORE} {VARIABLE} k8s",
    "hosting.roll_back_variable": f"{VARIABLE} {RESTORE}",
    "hosting.rollback": "revert undo downgrade go previous earlier last good bad version release deployment app",
    "hosting.scale": "up down out add more replica instance pod capacity k8s",
    "hosting.stop_rolling_release": "abort cancel halt canary rollout",
    "hosting.switch_alias": "dns traffic route",
    "paging.trigger": "alert escalate wake up someone engineer",
    "tracker.create_issue": "open file raise",
    "error_rate": "5xx 500",
    "flags_off": "kill killswitch switch disable deactivate toggle flip",
    "flags_on": "switch enable activate toggle flip",
    "restore_preserved": RESTORE,
    "latency_p95": "slow response time performance",
    "request": "call webhook api curl",
    "run": "execute shell bash script",
    **dict.fromkeys(("run_script", "run_verified_script"), "execute down migration undo revert roll back rollback"),
    **dict.fromkeys(("backup", "copy_tables", "create_restore_point", "export_snapshot", "safety_copy"), BACK_UP),
    **dict.fromkeys(("import_snapshot", "restore_backup", "restore_snapshot", "restore_to_point"), f"{RESTORE} backup"),
    **dict.fromkeys(("restore", "restore_to_time"), f"{RESTORE} pitr"),
}


def get_keywords(step_type: str) -> str:
    prefix, _, use = step_type.rpartition(":")
    role, _, name = use.rpartition(".")
    own_keywords = KEYWORDS_BY_STEP.get(use) or KEYWORDS_BY_STEP.get(name, name)
    return " ".join(filter(None, [CHECK if prefix == "ask" else "", own_keywords, use, KEYWORDS_BY_ROLE.get(role)]))
