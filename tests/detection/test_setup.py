"""Setting up an automatic rollback with the built-in playbook, in a team of one or two."""

import pytest
from django.urls import reverse

from apps.accounts.authentication import reauthentication
from apps.core.exceptions import InvalidInputError
from apps.deployments.models import Environment
from apps.detection import pre_approvals
from apps.detection.models import PreApproval, Watch
from apps.detection.monitors import watches
from apps.detection.monitors.trigger import get_trigger_key
from apps.detection.pre_approvals import PreApprovalTerms
from apps.detection.views import signals_page
from apps.playbooks import lifecycle as playbooks
from apps.playbooks.lifecycle.publication import Justifications, JustificationsMissingError
from apps.playbooks.models import Playbook
from apps.playbooks.shipped import publish_applicable
from apps.timeline.audit_log import SYSTEM
from rollback_portal.client.api_client import PortalClient
from tests.accounts.factories import PersonFactory, TokenFactory
from tests.approvals.support.break_glass import enable_break_glass
from tests.client.support.command_line import run_cli
from tests.db_snapshots import shared_rows
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.detection.conftest import REPORTS_TRIGGER
from tests.detection.support.failed_verification import add_person
from tests.errors import raises_code
from tests.providers.factories import ConnectionFactory
from tests.support.clients import make_api_client, sign_in

pytestmark = pytest.mark.core

__all__ = ["run_cli"]

TERMS = PreApprovalTerms(days=7, every_minutes=60)


@pytest.fixture
@shared_rows()
def owner(db):
    return PersonFactory(roles=["admin", "incident-commander"])


@pytest.fixture
@shared_rows()
def environment(owner):
    hosting = ConnectionFactory(organisation=owner.organisation, provider="vercel")
    service = ServiceFactory(organisation=owner.organisation)
    return EnvironmentFactory(service=service, public_url="https://shop.example", connections={"hosting": hosting})


@pytest.fixture
def playbook(environment):
    publish_applicable(environment.organisation)
    return Playbook.objects.get(slug=watches.DEFAULT_PLAYBOOK_SLUG)


@pytest.fixture
def approver(environment):
    return add_person(environment, "technical-lead")


def add_trigger(playbook, trigger):
    content = playbook.published.content.replace("\nsteps:", f"\n{trigger}steps:")
    playbooks.publish(playbooks.create_draft(playbook.organisation, by=SYSTEM, content=content), by=SYSTEM, comment="x")
    playbook.refresh_from_db()


def summarise(person):
    return signals_page.summarise_watch(Watch.objects.get(), person)


def test_service_page_leads_to_one_form_and_then_to_the_watch(owner, environment, playbook, approver, monkeypatch):
    browser, url = sign_in(owner), reverse("detection:create_watch")
    link = f"{url}?environment={environment.pk}"
    assert link in browser.get(reverse("releases:service", args=[environment.service.slug])).text
    assert browser.get(url, {"environment": "not an ID"}).status_code == 200
    defaults = {field.name: field.value() or 60 for field in browser.get(link).context["form"]}

    with monkeypatch.context() as patch:
        patch.setattr(reauthentication, "has_recent_sign_in", lambda request: False)
        assert browser.post(url, defaults).url.startswith(reverse("account_reauthenticate"))
    assert not Watch.objects.exists()

    assert 'data-monitoring="no"' in browser.post(url, defaults, follow=True).text
    assert PreApproval.objects.get().revision == playbook.published
    assert browser.get(link).url.endswith(f"#watch-{Watch.objects.get().pk}")


def test_cli_sets_up_and_renews(owner, playbook, approver, run_cli):
    assert run_cli(owner, "auto-rollback")[0] == 0
    assert run_cli(approver, "approve", "--yes")[0] == 0
    assert summarise(owner).is_monitoring
    assert run_cli(owner, "auto-rollback", "--days", "31")[0] == 0
    assert (summarise(owner).state, summarise(owner).renewal.approval_request.state) == ("armed", "open")

    pre_approvals.revoke(Watch.objects.get(), by=approver, reason="Enough")
    assert not summarise(owner).is_monitoring
    assert run_cli(owner, "auto-rollback", "--severity", "P0")[0] == 3
    assert run_cli(approver, "auto-rollback")[0] == 3  # the watch's owner cannot be the only approver
    assert run_cli(owner, "auto-rollback")[0] == 0
    assert summarise(owner).state == "asked"


def test_cli_warns_of_a_suspension_and_renews_with_the_same_terms(owner, environment, playbook, run_cli, capsys):
    enable_break_glass(owner.organisation, by=owner)
    run_cli(
        owner,
        "auto-rollback",
        "--severity",
        "P2",
        "--days",
        "20",
        "--every-minutes",
        "15",
        "--accept-unknown-migrations",
    )
    portal = PortalClient("https://portal.example", TokenFactory(person=owner, scopes=["admin"]).secret)
    portal.patch(f"/services/{environment.service.slug}", {"slug": "renamed"})
    assert summarise(owner).is_suspended
    assert summarise(owner).warning in capsys.readouterr().err

    assert run_cli(owner, "auto-rollback")[0] == 0
    assert (summarise(owner).status.state, pre_approvals.get_renewal_terms(Watch.objects.get())) == (
        "active",
        (20, 15, True),
    )


def test_sole_operator_is_refused_and_nothing_is_saved(owner, environment, playbook):
    with raises_code("nobody_else"):
        watches.start(playbook, environment, by=owner, severity="P1", terms=TERMS)
    assert not Watch.objects.exists()


def test_environment_without_verification_is_not_monitored(owner, environment, playbook, approver, run_cli):
    run_cli(owner, "auto-rollback")
    run_cli(approver, "approve", "--yes")
    Environment.objects.update(public_url="")
    [monitor] = make_api_client(owner).get("/api/v1/monitors").json()["items"]
    assert (monitor["pre_approval"]["state"], monitor["is_monitoring"]) == ("armed", False)

    watches.end(Watch.objects.get(), by=owner)
    with pytest.raises(InvalidInputError):
        watches.start(playbook, Environment.objects.get(), by=owner, severity="P1", terms=TERMS)


def test_watch_whose_triggers_are_off_is_not_monitoring(owner, environment, playbook):
    add_trigger(playbook, REPORTS_TRIGGER)
    watch = watches.start(playbook, environment, by=owner, severity="P1")
    assert summarise(owner).is_monitoring
    watches.set_mode(watch, by=owner, key=get_trigger_key(watches.list_triggers(watch)[0]), mode="off")
    assert not summarise(owner).is_monitoring


def test_unreadable_trigger_does_not_prevent_a_pre_approval(owner, environment, playbook, approver):
    add_trigger(playbook, "triggers: [{signal: error_rate_percent, above_usual_percent: 50}]\n")
    with pytest.raises(InvalidInputError):
        watches.start(playbook, environment, by=owner, severity="P1")
    watches.start(playbook, environment, by=owner, severity="P1", terms=TERMS)
    assert (summarise(owner).state, summarise(owner).is_monitoring) == ("asked", False)


@pytest.mark.parametrize("public_url", ["https://shop.example", ""])
def test_cli_promises_verification_only_where_releases_are_verified(owner, playbook, approver, run_cli, public_url):
    add_trigger(playbook, REPORTS_TRIGGER)
    Environment.objects.update(public_url=public_url)
    output = run_cli(owner, "auto-rollback")[1]
    assert ("a release fails verification" in output) is bool(public_url)
    assert ("Releases are not verified." in output) is not bool(public_url)


@pytest.mark.parametrize(
    ("approvals", "unjustified"),
    [
        ("any_of: [incident-commander, technical-lead]", None),
        ("any_of: [incident-commander]", "only_the_requester"),
        ("all_of: []", "nobody_agrees"),
    ],
)
def test_staffing_warning_needs_a_justification_only_if_the_rule_changed(owner, playbook, approvals, unjustified):
    content = playbook.published.content.replace("any_of: [incident-commander, technical-lead]", approvals)
    draft = playbooks.create_draft(owner.organisation, by=owner, content=content.replace("Nothing else", "No data"))
    if unjustified:
        with pytest.raises(JustificationsMissingError) as error:
            playbooks.publish(draft, by=owner, comment="Reword", justifications=Justifications())
        assert unjustified in [finding["code"] for finding in error.value.extra["findings"]]
    else:
        published = playbooks.publish(draft, by=owner, comment="Reword", justifications=Justifications())
        assert (published.state, [reason["code"] for reason in published.reasons]) == (
            "published",
            ["only_the_requester"],
        )


def test_page_offers_a_pre_approval_only_to_a_user_who_could_get_it(owner, environment, playbook, approver):
    watch = watches.start(playbook, environment, by=owner, severity="P1", terms=TERMS)
    pre_approvals.end(PreApproval.objects.get(), by=owner, reason="Later")
    action = reverse("detection:request_pre_approval", args=[watch.pk])

    assert action in sign_in(owner).get("/automatic-rollbacks/").text
    page = sign_in(approver).get("/automatic-rollbacks/").text
    assert action not in page
    assert f"Ask {owner.name} to request it." in page


def test_team_of_one_pre_approves_with_the_approve_scope(owner, environment, playbook, run_cli):
    assert "enable break-glass" in sign_in(owner).get(reverse("detection:create_watch")).text
    enable_break_glass(owner.organisation, by=owner)
    body = {
        "service": environment.service.slug,
        "environment": environment.name,
        "playbook": playbook.slug,
        "pre_approval": TERMS._asdict(),
    }
    response = make_api_client(owner, "write").post("/api/v1/monitors", body, "application/json")
    assert response.json()["code"] == "scope_missing"

    assert "Pre-approved instant-rollback" in run_cli(owner, "auto-rollback")[1]
    assert f"was pre-approved by {owner.name}." in sign_in(owner).get("/automatic-rollbacks/").text
