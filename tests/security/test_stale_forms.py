"""No form that was opened earlier undoes a newer change."""

import re
from copy import copy
from urllib.parse import urljoin, urlsplit

import pytest
from django.conf import settings
from django.db import connection
from django.test import Client
from django.urls import resolve

from apps.approvals.models import Rule
from apps.incidents.lifecycle.terms import set_clients
from apps.incidents.models import Incident
from apps.web.edits import DEFAULT_LOCK, INFRASTRUCTURE_LOCK
from tests.approvals.baseline import approve_configuration
from tests.editor_pages import OpenForm, read_post_forms
from tests.security.path_parameters import build_path
from tests.security.routes import PAGES

pytestmark = pytest.mark.django_db

# Forms whose prefilled values are defaults for a new object or an action, by the name of the URL that they post to.
FORMS_WITH_DEFAULTS = {
    "deployments:create_environment",
    "deployments:create_service",
    "deployments:windows",
    "detection:create_rule",
    "detection:create_rule_test",
    "detection:create_user_report",
    "detection:create_watch",
    "freezes:list",
    "getting_started:discover_resources",
    "incidents:new",
    "incidents:resolve",
    "paging:send_page",
    "people:create_override",
    "people:create_token",
    "people:service_tokens",
    "people:update_grant",  # opens blank, and replaces the grant of the selected scope
    "playbooks:create",
    "providers:create_runner",
    "rollbacks:dry_run",
    "rules:create",
    "runbook_import:create_choices",  # compares each choice with its own hidden initial value
    "status_pages:compose",
    "status_pages:links",
}
# A page, a field on it, and two new values.
EDITS = [
    ("deployments:change_service", "parts", "Cart", "Search"),
    ("deployments:change_environment", "verification_minutes", "7", "8"),
    ("providers:edit_connection", "name", "First", "Second"),
    ("providers:edit_runner", "name", "First", "Second"),
    ("webhooks:edit", "events", "rollback.succeeded", "rollback.failed"),
    ("rules:rule", "name", "First", "Second"),
    ("communications:routes", "groups", "viewer S0614TZR7", "viewer S0614TZR8"),
    ("communications:routes", "channel_severities", "P2", "P3"),
    ("communications:notification_settings", "phone", "+491701234567", "+491701234568"),
    ("incidents:settings", "P1_meaning", "First", "Second"),
    ("incidents:settings", "names", "First", "Second"),
    ("incidents:edit", "title", "First", "Second"),
    ("incidents:update_title", "title", "First", "Second"),
    ("incidents:note", "text", "First", "Second"),
    ("incidents:update_severity", "severity", "P0", "P2"),
    ("incidents:update_commander", "commander", "{somebody}", "{self}"),
    ("incidents:update_cause", "suspect", "{deployment}", "{bad_deployment}"),
    ("incidents:environments", "impact", "recovered", "degraded"),
    ("people:on_call", "person_0", "{somebody}", "{self}"),
    ("people:holidays", "region", "AU", "NZ"),
    ("people:role", "duties", "First", "Second"),
    ("people:role", "person_0", "{self}", "{approver}"),
    ("people:profile", "time_zone", "Europe/Berlin", "Asia/Tokyo"),
    ("people:person", "phone", "+491701234567", "+491701234568"),
    ("status_pages:edit_status_page", "intro", "First", "Second"),
    ("status_pages:edit_maintenance", "title", "First", "Second"),
    ("status_pages:edit_update", "text", "First", "Second"),
    ("incidents:update_affected", "clients", "{first_client}", "{second_client}"),
    ("metrics:targets", "notice", "1.5", "2.5"),
    ("drills:plan", "leader", "{somebody}", "{self}"),
]
GET_ROUTES = {route.name: route for route in PAGES if route.method == "GET"}


def open_browser(tenant, persona="everything") -> Client:
    browser = Client()
    browser.cookies[settings.SESSION_COOKIE_NAME] = tenant.sessions[persona]
    return browser


def get_url(tenant, page: str) -> str:
    query = "?mode=schedule" if page == "drills:plan" else ""
    return build_path(GET_ROUTES[page], tenant.get_object_ids("everything")) + query


def test_every_prefilled_form_merges_under_the_edit_lock(tenant):
    browser = open_browser(tenant)
    edit_forms, other_forms, selections = {}, set(), []
    for page in GET_ROUTES:
        url = get_url(tenant, page)
        response = browser.get(url)
        if response.status_code != 200 or "text/html" not in response["Content-Type"]:
            continue
        hidden_names = set(re.findall(r'type="hidden" name="([^"]+)"', response.text))
        for form in read_post_forms(response.text):
            path = urlsplit(urljoin(url, form.action)).path
            if "edit_base" in form.data:
                edit_forms[path] = form.data
                selections += re.findall(r'<(?:select|input[^>]*type="(?:checkbox|radio)")[^>]*>', form.html)
            elif "base" not in form.data and any(any(form.data[name]) for name in form.data.keys() - hidden_names):
                other_forms.add(resolve(path).view_name)
    assert len(edit_forms) >= len(EDITS)
    assert selections
    restorable = [tag for tag in selections if 'autocomplete="off"' not in tag]
    assert not restorable, f"The Back button would restore outdated values in {restorable}"

    locks = [f"{name}:{tenant.organisation.pk}" for name in (DEFAULT_LOCK, INFRASTRUCTURE_LOCK)]
    parameters = []

    def record_parameters(execute, sql, params, *args):
        parameters.extend(params or ())
        return execute(sql, params, *args)

    for path, data in edit_forms.items():
        parameters.clear()
        with connection.execute_wrapper(record_parameters):
            response = browser.post(path, data)
        assert response.status_code < 500
        assert "panel conflict" not in response.text, path
        assert any(lock in parameters for lock in locks), f"{path} does not take the edit lock"
    unlisted = sorted(other_forms - FORMS_WITH_DEFAULTS)
    assert not unlisted, f"Extend EditForm, unless these forms edit no stored object: {unlisted}"


@pytest.mark.parametrize(("page", "field", "first", "second"), EDITS)
def test_stale_form_keeps_a_newer_value_until_the_user_replaces_it(tenant, page, field, first, second):
    Incident.objects.filter(pk=tenant.object_ids["incident"]).update(commander=tenant.people["admin"])
    Rule.objects.filter(pk=tenant.object_ids["rule"]).update(kinds=["rollback.skip"])  # maintenance needs no approval
    approve_configuration()
    ids = tenant.object_ids | {"self": tenant.people["everything"].pk, "approver": tenant.people["approver"].pk}
    clients = set_clients(tenant.organisation, by=tenant.people["admin"], names=["North", "South"])
    ids |= {"first_client": clients[0].pk, "second_client": clients[1].pk}
    first, second = first.format(**ids), second.format(**ids)
    browser, url = (
        open_browser(tenant, "responder" if page == "incidents:note" else "everything"),
        get_url(tenant, page),
    )
    newer = OpenForm(browser, url, field)
    untouched, conflicting = copy(newer), copy(newer)

    assert newer.save(**{field: first}) == 302
    assert untouched.save() == 302
    assert conflicting.save(**{field: second}) in (400, 422)
    assert conflicting.conflict_values
    assert OpenForm(browser, url, field).data[field] == [first]

    assert conflicting.save() == 302
    assert OpenForm(browser, url, field).data[field] == [second]
