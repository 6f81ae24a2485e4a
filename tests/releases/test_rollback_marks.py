"""A rollback at the host marks what it took out of service, and nothing else."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import timedelta

import pytest
from django.urls import reverse
from django.utils import timezone

from apps.deployments.models import Deployment, Environment
from apps.releases.gate.redeployment import get_pin_block_reason
from apps.releases.tracking.host import HostReport
from apps.releases.tracking.live_release import get_active_pin, record_went_live
from apps.releases.tracking.live_sync import apply_host_report, apply_url_report
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from rollback_portal.sdk.capabilities.hosting import HostedDeployment, LiveRelease, ProductionPin
from tests.deployments.factories import DeploymentFactory
from tests.support.clients import make_api_client, sign_in


@dataclass
class Host:
    """Reports deployments to the portal. References with the same first letter, such as a and a2, share an image."""

    environment: Environment
    deployments: dict[str, HostedDeployment] = field(default_factory=dict)

    def build(self, reference, **fields):
        letter = reference[0]
        defaults = {
            "created_at": timezone.now(),
            "version": f"v{ord(letter)}.0",
            "image_digest": f"sha256:{letter * 64}",
        }
        hosted = HostedDeployment(reference, ready=True, served_production=None, **defaults | fields)
        self.deployments.setdefault(reference, hosted)

    def report(self, reference, *, pin=None, **fields):
        self.build(reference)
        live = LiveRelease(reference, "the test", **fields)
        report = HostReport("Host", timezone.now(), self.deployments, live, pin)
        self.environment = apply_host_report(self.environment, report)

    def serve(self, references):
        for reference in references.split():
            self.report(reference)

    def get(self, reference):
        return self.environment.deployments.get(reference=reference)

    def list_marked(self):
        marked = self.environment.deployments.exclude(rolled_back_by="")
        return " ".join(sorted(marked.values_list("reference", flat=True)))


@pytest.fixture
def host(production):
    return Host(production)


@pytest.mark.parametrize(
    ("history", "marked"),
    [
        pytest.param("a b c a", "b c", id="skips a release"),
        pytest.param("a b c b a", "b c", id="in two steps"),
        pytest.param("a b a c", "b", id="fix"),
        pytest.param("a b a c a", "b c", id="failed fix"),
        pytest.param("a b c a c", "", id="roll-forward"),
        pytest.param("a b c a b", "c", id="partial roll-forward"),
        pytest.param("a b c a c a", "b c", id="repeated"),
        pytest.param("a b c a c b", "c", id="nearer target after a roll-forward"),
        pytest.param("a b a2", "b", id="redeployment"),
        pytest.param("a b c a2 d b", "c d", id="redeployment is not ahead of a later target"),
        pytest.param("a b a2 c a", "b c", id="redeployment of the target in between"),
        pytest.param("a b a b2", "b", id="redeployment of the bad release"),
        pytest.param("a a2", "", id="restart"),
        pytest.param("a a2 b b2 a", "b b2", id="restarts in between"),
        pytest.param("a a2 a", "a2", id="configuration only"),
    ],
)
def test_marks_follow_the_history(host, history, marked):
    host.serve(history)

    assert host.list_marked() == marked


def test_cleared_verdict_on_an_abandoned_release_stays_cleared(host):
    host.serve("a b c b")
    Deployment.objects.update(rolled_back_by="")

    host.serve("d a")

    assert host.list_marked() == "b d"


def test_build_that_never_served_is_not_marked(host):
    host.serve("a")
    host.build("b")
    host.report("a", moving_to="b")

    host.serve("c a")

    assert (host.get("b").served_at, host.list_marked()) == (None, "c")


def test_release_that_served_between_two_polls_is_marked(host):
    host.serve("a")
    now = timezone.now()
    Deployment.objects.create(
        organisation=host.environment.organisation, service=host.environment.service, environment=host.environment,
        reference="b", version="b", deployed_at=now, served_at=now,
    )  # fmt: skip

    host.serve("c a")

    assert host.list_marked() == "b c"


def test_late_registration_time_does_not_reorder_releases(host):
    host.serve("a b")
    Deployment.objects.filter(reference="a").update(deployed_at=timezone.now())

    host.serve("a")

    assert host.list_marked() == "b"


def test_rebuild_of_an_earlier_commit_is_a_rollback(host):
    for reference, commit in (("a", "1"), ("b", "2"), ("c", "3"), ("d", "1")):
        host.build(reference, commit=commit * 40)
        host.report(reference)

    assert host.list_marked() == "b c"


@pytest.mark.parametrize(("commit", "marked"), [("1", "b"), ("2", ""), ("3", "")])
def test_registration_reveals_a_rebuild_of_an_earlier_commit(host, commit, marked):
    for reference, registered_commit in (("a", "1"), ("b", "2"), ("c", commit)):
        host.serve(reference)
        version = host.get(reference).version
        DeploymentFactory(
            environment=host.environment, reference=reference, version=version, commit=registered_commit * 40
        )

    assert host.list_marked() == marked


def test_unconfirmed_registration_is_not_marked_although_it_was_assumed_live(host):
    host.serve("a")
    registered = DeploymentFactory(environment=host.environment, reference="b")
    assert registered.live_periods.exists()
    Deployment.objects.filter(pk=registered.pk).update(confirmed=False, commit="2" * 40)
    host.build("c", commit="3" * 40)

    host.serve("c a")

    assert host.list_marked() == "c"


def test_rebuild_of_the_live_commit_is_not_a_rollback(host):
    for reference in "abc":
        host.build(reference, commit="1" * 40)
        host.report(reference)

    assert host.list_marked() == ""


def test_rollback_counts_once_the_replaced_release_has_no_traffic(host):
    host.serve("a b")

    host.report("b", moving_to="a", shares={"a": 25, "b": 75}, stuck_reason="Pods do not start.")
    assert (host.environment.live.reference, host.environment.stuck_release.reference) == ("b", "a")
    host.serve("b")
    assert host.list_marked() == ""

    host.report("b", moving_to="a", shares={"a": 75, "b": 25})
    host.serve("a")
    assert host.list_marked() == "b"


def test_registration_ahead_of_the_rollout_is_not_rolled_back(production):
    for version in ("v1", "v2"):
        DeploymentFactory(environment=production, version=version)

    for seconds in (0, 10):
        production.refresh_from_db()
        apply_url_report(production, "v1", timezone.now() + timedelta(seconds=seconds))

    production.refresh_from_db()
    assert production.live.version == "v1"
    assert not production.deployments.exclude(rolled_back_by="").exists()


def test_restart_adds_no_timeline_entry_and_keeps_the_pin(host):
    host.serve("a b a")
    record_went_live(host.environment, host.get("a"), by=SYSTEM, pinned=True)
    pin = get_active_pin(host.environment)
    live_events = Event.objects.filter(kind__in=["deployment.seen_live", "deployment.went_live"])

    host.serve("a2")

    assert live_events.count() == 3
    assert host.environment.live.reference == "a2"
    assert get_active_pin(host.environment) == pin


def test_new_build_with_the_same_version_is_named_by_its_reference(host):
    for reference in "ab":
        host.build(reference, version="main")
        host.report(reference)

    event = Event.objects.filter(kind="deployment.seen_live").latest("id")
    assert event.details["previous"] == "deployment a of the same version"


def test_fix_that_bypasses_a_hold_keeps_the_pin_and_its_approvals(host):
    host.serve("a b")
    held_since = timezone.now()
    host.report("a", pin=ProductionPin("a", held_since))
    pin = get_active_pin(host.environment)

    host.report("c", pin=ProductionPin("c", held_since))

    assert (get_active_pin(host.environment), host.list_marked()) == (pin, "b")
    assert get_active_pin(host.environment).deployment.reference == "a"
    host.serve("c")
    assert get_active_pin(host.environment) is None


@pytest.mark.parametrize(("is_switch_pending", "held_version"), [(False, "v99.0"), (True, "v97.0")])
def test_hold_names_the_release_that_it_keeps_live(host, ada, is_switch_pending, held_version):
    host.serve("a b")
    held_since = timezone.now()
    host.report("a", pin=ProductionPin("a", held_since))

    host.report("c", pin=ProductionPin("c", held_since))
    if is_switch_pending:
        host.report("c", moving_to="a", pin=ProductionPin("a", held_since))

    environment = make_api_client(ada).get("/api/v1/services/portal").json()["environments"][0]
    assert (environment["pinned"]["version"], environment["held"]["version"]) == (held_version, "v97.0")
    page = sign_in(ada).get(reverse("releases:service", args=["portal"]))
    assert f"{held_version} stays live" in page.text


def test_hold_without_a_rollback_is_not_described_as_one(host, ada):
    host.report("a", pin=ProductionPin("a", timezone.now()))

    assert "was pinned to v97.0" in get_pin_block_reason(host.environment, "v98.0")
    browser = sign_in(ada)
    assert "Pinned to v97.0" in browser.get(reverse("freezes:list")).text
    assert "was pinned to v97.0" in browser.get(reverse("releases:redeployments", args=["portal", "production"])).text
