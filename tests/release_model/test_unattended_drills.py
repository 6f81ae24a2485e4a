"""An unattended drill leaves every kind of host as it found it, however the host represents a rollback."""

from __future__ import annotations

from datetime import timedelta

from apps.approvals.models import ApprovalRequest
from apps.deployments.models import Environment, Pin
from apps.drills.models import Drill
from apps.drills.unattended import results, starting
from apps.releases.identity.release_identity import has_same_build
from tests.release_model import team as team_module
from tests.release_model.portal import MAX_RUN_TICKS, Portal
from tests.release_model.support.release_tracking import clock, host
from tests.support.engine import advance_due
from tests.support.targets import get_default_target

__all__ = ["clock", "host"]


class StagingPortal(Portal):
    """The environment on the host has the kind "staging"."""

    def run_drill(self) -> Drill:
        assert starting.start_due_drills() == 1
        for _ in range(MAX_RUN_TICKS):
            advance_due()
            self.poll()
            results.follow_running_drills()
            if not results.get_running_drills().exists():
                break
        return Drill.objects.latest("scheduled_at")

    def schedule_daily_drills(self, environment: Environment) -> None:
        terms = {"environment": str(environment.pk), "starts_at": self.clock.now().isoformat(), "every_days": 1}
        approval_id = self._post("/drill-schedules", playbook="instant-rollback", **terms)["approval"]
        content_hash = ApprovalRequest.objects.get(pk=approval_id).content_hash
        self._post(f"/approvals/{approval_id}/votes", self.approver_client, decision="approve", plan_hash=content_hash)

    def _post(self, path, client=None, **body):
        if path.endswith("/environments"):
            body["kind"] = "staging"
        return super()._post(path, client, **body)


def test_repeated_drills_restore_the_live_release(host, clock, monkeypatch):
    monkeypatch.setattr(team_module, "Portal", StagingPortal)
    team = team_module.Team(host, clock, seed=1)
    team.set_up()
    team.release()
    portal, serving = team.portal, host.get_serving()
    environment = Environment.objects.get(connections__connection=portal.connection)
    target = get_default_target(environment, before=clock.now())
    portal.schedule_daily_drills(environment)
    for _ in range(2):
        drill = portal.run_drill()
        assert drill.outcome == "worked", drill.lessons
        portal.wait(timedelta(minutes=4))
        portal.skip(timedelta(days=1))
        current = Environment.objects.get(pk=environment.pk)
        assert host.get_serving() == serving
        assert has_same_build(current.live, environment.live)
        assert get_default_target(current, before=clock.now()).version == target.version
        assert not current.deployments.exclude(rolled_back_by="").exists()
        assert not (Pin.objects.filter(lifted_at=None).exists())
        assert not (current.host_report["pinned"])
