"""No page, form, message or monitor recommends a target that is known not to fit the database."""

import html
import re

import pytest
from django.urls import reverse
from django.utils import timezone

from apps.chat.proposal_form import build_proposal_form
from apps.deployments.models import Deployment, Environment
from apps.detection.monitors import watches
from apps.detection.response import forecast_environment
from apps.incidents.models import Incident
from apps.paging.state_text import describe_state
from apps.rollbacks.groups.views.member_form import MemberForm
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning import list_available
from tests.accounts.factories import PersonFactory
from tests.client.support.command_line import run_cli
from tests.detection.conftest import REPORTS_TRIGGER, calm_scenario, watch
from tests.detection.support.automatic_rollback import file_reports, poll_watch_now, pre_approve
from tests.detection.support.failed_verification import fail
from tests.rollbacks.conftest import get_deployment_id
from tests.rollbacks.support.schema_conflicts import (
    RISK,
    add_release_between,
    migrate_with_live_release,
    publish_restore_playbook,
)
from tests.support.clients import make_api_client, sign_in

__all__ = ["calm_scenario", "run_cli", "watch"]


def fail_under_monitor(scenario, watch):
    """Return the incident that the pre-approved monitor declares, and what its messages say."""
    pre_approve(scenario, watch)
    fail(Deployment.objects.get(pk=scenario.bad.pk))
    poll_watch_now(watch)
    return Incident.objects.with_related().active().get(), describe_state(scenario.environment.pk, timezone.now())


def get_step(browser, incident):
    return browser.get(incident.get_absolute_url()).context["situation"].panel.decision


def get_primary_url(browser, url):
    (button_url,) = re.findall(r'class="button button-primary"\s+href="(/rollbacks/[^"]+)"', browser.get(url).text)
    return html.unescape(button_url)


def get_options(browser, incident):
    return browser.get(reverse("rollbacks:advice", args=[incident.pk])).context["incident_advice"].options


def get_member_target(incident):
    playbooks = list_available(incident.environment, "rollback")
    return MemberForm(incident, incident.environment, playbooks, {}, max_stage=2, is_submitted=False).values["target"]


@pytest.mark.core
def test_without_a_fitting_release_the_incident_is_declared_and_a_fix_is_advised(calm_scenario, watch, run_cli):
    migrate_with_live_release(calm_scenario)
    incident, next_step = fail_under_monitor(calm_scenario, watch)

    assert (next_step.count(RISK), next_step.endswith("Next step: Deploy a fix.")) == (1, True)
    assert RISK in run_cli(calm_scenario.rae, "readiness")[1]
    forecast = forecast_environment(calm_scenario.environment)[watch.pk]
    assert (forecast.on_failed_verification.reason, RISK in forecast.blocker) == ("no_plan", True)
    assert not Rollback.objects.exists()

    browser = sign_in(calm_scenario.rae)
    fix_url = reverse("rollbacks:roll_forward", args=[calm_scenario.environment.pk])
    panel = get_step(browser, incident)
    assert (panel.primary, panel.secondary[-1].url) == (None, fix_url)  # there is no newer release yet
    assert f'href="{fix_url}"' not in browser.get("/").text

    environment = calm_scenario.environment
    location = {"organisation": environment.organisation, "service": environment.service, "environment": environment}
    Deployment.objects.create(**location, reference="dpl_fix", version="v3", deployed_at=timezone.now())
    step = get_step(browser, incident)
    assert (step.primary.url, RISK in step.note) == (fix_url, True)
    assert get_primary_url(browser, "/services/portal/") == fix_url
    assert (
        browser.get(next(row.url for row in step.secondary if row.label == "Roll back")).context["schema_notice"].url
        == fix_url
    )
    assert get_member_target(incident) == ""

    hotfix, *others = get_options(browser, incident)
    rollback = next(option.offer for option in others if option.offer.playbook == "only-hosting")
    assert (hotfix.offer.strategy, rollback.lost, f"{rollback.schema_risk}.") == ("hotfix", "", RISK)
    api = make_api_client(calm_scenario.rae)
    assert api.get(f"/api/v1/incidents/{incident.pk}/advice").json()["options"][-1]["schema_risk"] in RISK
    url, body = f"/api/v1/incidents/{incident.pk}/rollbacks", {"playbook": "only-hosting"}
    assert api.post(url, body, content_type="application/json").json()["target"]["version"] == "v2.30.4"


def test_every_button_leads_to_the_release_that_fits_and_nothing_starts_by_itself(calm_scenario, watch, run_cli):
    between = add_release_between(calm_scenario, reference=get_deployment_id(calm_scenario, "v2.30.3"))
    incident, next_step = fail_under_monitor(calm_scenario, watch)

    assert not Rollback.objects.exists()
    assert (next_step.count(RISK), "v2.30.5 is not known to be good." in next_step) == (1, True)
    assert "Target: v2.30.5. v2.30.5 is not known to be good." in run_cli(calm_scenario.rae, "readiness")[1]

    browser = sign_in(calm_scenario.rae)
    assert browser.get(reverse("detection:failed_verification", args=[calm_scenario.bad.pk])).text.count(RISK) == 1
    step = get_step(browser, incident)
    assert (step.changes.transitions[0].target, RISK in step.note) == (between.version, True)
    choice = {"strategy": "rollback", "playbook": get_options(browser, incident)[0].offer.playbook}
    for url in (
        step.primary.url,
        get_primary_url(browser, "/services/portal/"),
        browser.post(reverse("rollbacks:create_choice", args=[incident.pk]), choice).url,
        f"/rollbacks/new/?incident={incident.pk}",
    ):
        context = browser.get(url).context
        assert (context["preview"].target, RISK in context["schema_notice"].text) == (between, True), url
    notice = browser.get(f"/rollbacks/new/?incident={incident.pk}&target={calm_scenario.good.pk}").context
    assert f"target={between.pk}" in notice["schema_notice"].url

    chat_form = build_proposal_form(calm_scenario.rae, incident, {})
    field = next(field for field in chat_form.fields if field.name == "target")
    assert (field.initial, get_member_target(incident)) == (str(between.pk), str(between.pk))
    advice = make_api_client(calm_scenario.rae).get(f"/api/v1/incidents/{incident.pk}/advice").json()
    assert (advice["target"]["version"], advice["options"][0]["target"]) == ("v2.30.4", str(between.pk))


def test_playbook_with_a_database_step_is_recommended_and_proposed(calm_scenario):
    migrate_with_live_release(calm_scenario)
    PersonFactory(organisation=calm_scenario.organisation, roles=["cto"])  # approves restores
    playbook = publish_restore_playbook(calm_scenario, REPORTS_TRIGGER).playbook
    fail(Deployment.objects.get(pk=calm_scenario.bad.pk))
    browser = sign_in(calm_scenario.rae)

    context = browser.get(get_primary_url(browser, "/services/portal/")).context
    assert (context["selected_playbook"].playbook, context["preview"].target) == (playbook, calm_scenario.good)
    assert context["schema_notice"] is None

    environment = Environment.objects.get(pk=calm_scenario.environment.pk)
    watch = watches.start(playbook, environment, by=calm_scenario.rae, severity="P1")
    file_reports(calm_scenario)
    poll_watch_now(watch)
    rollback = Rollback.objects.get()
    assert (rollback.target, rollback.state) == (calm_scenario.good, "awaiting_approval")
    assert get_options(browser, rollback.incident)[0].offer.playbook == "restore"
