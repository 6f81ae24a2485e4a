"""From the built-in playbook to an automatic rollback of a release that fails verification."""

from datetime import timedelta

from django.utils import timezone

from apps.core.clock import frozen_at
from apps.deployments.models import Deployment, Environment
from apps.detection.events import AUTO_START_DENIED
from apps.detection.models import Watch
from apps.playbooks.models import Revision
from apps.releases.tracking import host_polling
from apps.releases.verification import polling
from apps.rollbacks.models import Rollback
from apps.timeline.models import Event
from tests.acceptance.world import BAD_RELEASE, GOOD_RELEASE, WorldOptions
from tests.detection.support.automatic_rollback import poll_watch_now


def test_built_in_playbook_rolls_back_a_failed_release_after_one_request_and_one_approval(people, make_world):
    world = make_world(WorldOptions(with_site=True, version_source="header", delay=0))
    world.vercel.live = GOOD_RELEASE
    world.connect("hosting")
    world.register(GOOD_RELEASE, 120, good=True)
    host_polling.poll_host_now(Environment.objects.get())
    body = {"service": world.slug, "environment": "production", "pre_approval": {"accepts_unknown_migrations": True}}
    monitor = people.commander.post("/monitors", body).expect_status(201)
    assert (monitor["triggers"], monitor["is_monitoring"]) == ([], False)

    path = f"/approvals/{monitor['pre_approval']['approval_request']}"
    vote = {"decision": "approve", "plan_hash": people.technical_lead.list_all("/approvals")[0]["plan_hash"]}
    people.commander.post(f"{path}/votes", vote).expect_status(403)
    people.technical_lead.post(f"{path}/votes", vote).expect_status(201)
    assert people.commander.get("/monitors").expect_status(200)["items"][0]["is_monitoring"]

    start = timezone.now()
    world.vercel.created_ms[BAD_RELEASE] = int(start.timestamp() * 1000)
    world.vercel.live = BAD_RELEASE
    world.register(BAD_RELEASE, 0)
    host_polling.poll_host_now(Environment.objects.get())
    for seconds in range(0, 180, 15):
        with frozen_at(start + timedelta(seconds=seconds)):
            polling.check_due_releases()
    release = Deployment.objects.get(reference=BAD_RELEASE)
    assert release.has_failed_verification, release.verification
    poll_watch_now(Watch.objects.get())

    rollback = Rollback.objects.get()
    assert [event.details for event in Event.objects.filter(kind=AUTO_START_DENIED.name)] == []
    assert rollback.automatic_proposal.pre_approval is not None
    people.commander.wait_for_rollback(str(rollback.pk), "succeeded")
    assert world.vercel.serving == GOOD_RELEASE
    assert not Revision.objects.exclude(number=1).exists()
