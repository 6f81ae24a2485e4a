"""Registers this app's callbacks with other apps' hooks, and imports the modules that declare its event handlers."""

from apps.readiness import change_events, lockout
from apps.readiness.notifications import tracking
from apps.readiness.planned_releases import check_planned_release, check_run_build
from apps.rollbacks.planning import register_deploy_gate
from apps.web.lockout import register_lockout_check

register_deploy_gate(check_planned_release, check_run_build)
register_lockout_check(lockout.list_warnings)
