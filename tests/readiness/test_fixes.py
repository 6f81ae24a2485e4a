"""The buttons that fix readiness problems, and the expected lack of a target after a rollback."""

import ast
import re
from datetime import timedelta

import pytest
from django.conf import settings
from django.utils import timezone
from playwright.sync_api import expect

from apps.accounts.permissions import FULL_VISIBILITY
from apps.deployments.events import MARKED_GOOD
from apps.deployments.models import Deployment, Environment, Service
from apps.readiness import checking
from apps.readiness.checks.connection_problems import RESTART_RUNNER_COMMAND
from apps.readiness.current import get_readiness
from apps.readiness.links import get_verdict_url
from apps.readiness.models import EnvironmentReadiness, Problem
from apps.timeline.models import Event
from rollback_portal.runner.installer.host import SERVICE
from tests.accounts.browser import localhost_site, open_page, sign_in_with_password
from tests.accounts.factories import PersonFactory
from tests.databases.conftest import approve_pending_change
from tests.deployments.factories import DeploymentFactory
from tests.readiness import breakages
from tests.readiness.support.notifications import advance
from tests.rollbacks.conftest import ONLY_HOSTING, get_deployment_id, scenario
from tests.stories.cast import list_accessibility_issues
from tests.support.clients import sign_in

__all__ = ["scenario"]

SERVICE_URL = "/services/portal/"
TARGET_URL = "/services/portal/production/rollback-target/"
INBOX_TITLE = "Not ready to roll back"


def read(scenario):
    return get_readiness(scenario.environment, FULL_VISIBILITY)


def check(scenario):
    checking.run_check(scenario.environment, is_requested=True)
    return read(scenario)


def remove_evidence(scenario):
    Deployment.objects.filter(pk=scenario.good.pk).update(good=None)
    scenario.good.live_periods.all().delete()


def use_hosting_playbook(scenario):
    Deployment.objects.update(playbook=scenario.publish(ONLY_HOSTING).playbook.slug)


def roll_back(scenario):
    assert scenario.run(scenario.approve(scenario.propose(ONLY_HOSTING))).state == "succeeded"


def test_every_problem_is_built_with_a_fix():
    calls = [
        node
        for path in (settings.BASE_DIR / "apps/readiness/checks").glob("*.py")
        for node in ast.walk(ast.parse(path.read_text()))
        if isinstance(node, ast.Call) and ast.unparse(node.func) == "CheckResult"
    ]
    problems = [call for call in calls if ast.unparse(call.args[1]) != "ReadinessState.READY"]
    assert problems
    for call in problems:
        assert len(call.args) >= 5 or "fix" in [keyword.arg for keyword in call.keywords], ast.unparse(call)


def test_restart_command_names_the_installed_service():
    assert RESTART_RUNNER_COMMAND.split()[-1] == SERVICE


@pytest.mark.parametrize("prepare", [remove_evidence, breakages.target_marked_bad], ids=["stored", "unregistered"])
def test_one_button_provides_a_target(scenario, prepare):
    breakages.use_playbook(scenario, ONLY_HOSTING)
    prepare(scenario)
    fix = check(scenario).problems[0].fix
    assert (fix.reference == scenario.good.reference) == (prepare is remove_evidence)
    assert sign_in(scenario.cleo).post(TARGET_URL, {"reference": fix.reference}).status_code == 403

    sign_in(scenario.rae).post(TARGET_URL, {"reference": fix.reference})
    deployment = Deployment.objects.get(good=True)
    assert fix.label == f"Use {deployment.version} as the target"
    assert Event.objects.filter(kind=MARKED_GOOD.name, subject_id=str(deployment.pk)).exists()
    assert {"no_target", "target_no_evidence"}.isdisjoint(problem.code for problem in read(scenario).problems)


def test_outdated_button_does_not_clear_a_verdict(scenario):
    breakages.target_marked_bad(scenario)
    response = sign_in(scenario.rae).post(TARGET_URL, {"reference": scenario.good.reference})
    assert response.status_code == 422
    assert Deployment.objects.get(pk=scenario.good.pk).good is False


def test_one_button_records_that_there_is_no_database(scenario):
    use_hosting_playbook(scenario)
    assert [problem.fix.action for problem in check(scenario).problems] == ["record_no_database"]
    assert re.search(r"data-fix-denied>[^<]*Ask \w+", sign_in(scenario.cleo).get(SERVICE_URL).text)
    browser = sign_in(scenario.rae)
    poll_url = re.search(r'hx-get="([^"]*/readiness/[^"]*)"', browser.get(SERVICE_URL).text)[1]
    assert browser.get(poll_url).status_code == 204
    assert "Pending approval" in browser.post("/services/portal/production/no-database/", follow=True).text
    approve_pending_change(scenario.ava)
    check(scenario)
    assert 'data-readiness="ready"' in browser.get(poll_url).text


def test_poll_follows_a_renamed_service(scenario):
    Service.objects.filter(slug="portal").update(slug="shop")
    response = sign_in(scenario.rae).get(f"{SERVICE_URL}readiness/?version=1")
    assert response.url == "/services/shop/readiness/?version=1"


def test_fix_stored_by_an_earlier_version_is_a_link(scenario):
    check(scenario)
    fix = {"instruction": "Replace it.", "url": "/connections/"}
    result = {"name": "credentials", "state": "not_ready", "message": "Rejected.", "cause": "credentials:1", "fix": fix}
    EnvironmentReadiness.objects.update(results=[{**result, "since": timezone.now().isoformat()}])
    assert 'href="/connections/">View details</a>' in sign_in(scenario.rae).get(SERVICE_URL).text


def test_only_real_problems_are_urgent_after_a_rollback(scenario):
    use_hosting_playbook(scenario)
    check(scenario)
    roll_back(scenario)
    check(scenario)
    advance(3)
    readiness = check(scenario)
    browser = sign_in(scenario.rae)
    assert (readiness.state, readiness.is_expected) == ("not_ready", True)
    assert not Problem.objects.get(cause__startswith="no_target").needs_notification
    overview = browser.get("/").text
    assert INBOX_TITLE not in overview
    assert re.search(r'data-readiness="not_ready"[^>]*>\s*<span class="status status-neutral"', overview)
    assert "data-expected" in browser.get(SERVICE_URL).text

    breakages.hosting_token_revoked(scenario)
    assert check(scenario).problems[0].code == "credentials"
    assert INBOX_TITLE in browser.get("/").text

    breakages.target_marked_bad(scenario)  # it is live now
    check(scenario)
    assert Problem.objects.get(cause__startswith="no_target").needs_notification


def test_missing_default_target_is_not_urgent_beside_an_open_rollback(scenario):
    use_hosting_playbook(scenario)
    scenario.propose(ONLY_HOSTING)
    Deployment.objects.filter(pk=scenario.good.pk).update(good=None, verification_state="failed")
    assert check(scenario).problems[0].code == "no_target"
    browser = sign_in(scenario.rae)
    assert INBOX_TITLE not in browser.get("/").text

    breakages.hosting_token_revoked(scenario)
    check(scenario)
    assert INBOX_TITLE in browser.get("/").text


def test_target_that_is_lost_long_after_a_rollback_is_urgent(scenario):
    reference = get_deployment_id(scenario, "v2.29.1")
    DeploymentFactory(environment=scenario.environment, reference=reference, hours_ago=120, good=True)
    use_hosting_playbook(scenario)
    roll_back(scenario)
    Environment.objects.update(live_since=timezone.now() - timedelta(hours=2))
    scenario.outside.run_action("vercel", "remove", deployment=reference)
    readiness = check(scenario)
    assert (readiness.problems[0].code, readiness.is_expected) == ("no_target", False)


@pytest.mark.story
def test_page_follows_a_fix_and_a_link_focuses_its_field(scenario, settings):
    breakages.use_playbook(scenario)
    breakages.target_marked_bad(scenario)
    breakages.token_expires_soon(scenario)
    admin = PersonFactory(organisation=scenario.organisation, roles=["admin", "incident-commander"])
    Environment.objects.update(requires_rollback_readiness=True)
    check(scenario)
    verdict_url = get_verdict_url(scenario.good)
    with localhost_site(settings) as base_url, open_page(base_url) as page:
        sign_in_with_password(page, admin.email)
        page.wait_for_url(f"{base_url}/")
        page.goto(base_url + SERVICE_URL)
        assert list_accessibility_issues(page) == []
        page.get_by_text("The deploy gate requires readiness").click()
        reason = page.locator(f"#override-{scenario.environment.pk}")
        reason.fill("Hotfix")
        form = page.locator("[data-fix=use_target] form")
        form.evaluate("form => fetch(form.action, {method: 'POST', body: new FormData(form)})")  # as in another tab
        expect(page.locator("[data-code=no_target]")).to_have_count(0, timeout=20_000)
        expect(reason).to_have_value("Hotfix")
        expect(reason).to_be_focused()

        page.get_by_role("link", name="Replace credentials").click()
        expect(page.locator("#credentials input:focus")).to_be_visible()
        page.goto(base_url + verdict_url)
        expect(page.locator(f"#why-{scenario.good.pk}")).to_be_focused()
