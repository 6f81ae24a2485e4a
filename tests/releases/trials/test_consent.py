"""Turning trials on, and allowing the secret headers at deployment URLs."""

import pytest
from django.urls import reverse

from apps.deployments.models import Environment, MonitoringChange
from apps.deployments.services import TrialChange
from apps.providers.models import Connection
from apps.releases.targets import try_target
from apps.timeline.audit_log import get_events_about
from tests.accounts.factories import PersonFactory
from tests.editor_pages import OpenForm
from tests.support.clients import make_api_client, sign_in

HEADERS = {"x-bypass": "bypass-4f53cda18c2b"}
FORM_URL = "/services/shop/production/change/"


def patch(person, **body):
    return make_api_client(person).patch("/api/v1/services/shop/environments/production", body, "application/json")


def receives_headers(shop):
    try_target(shop.target)
    return "x-bypass" in shop.target_site.request_headers[-1]


def test_headers_need_consent_from_an_administrator_who_enters_them(shop, ada):
    consent = {"target_trials": {"send_headers": True}}
    responder = PersonFactory(organisation=ada.organisation, roles=["on-call-engineer"])
    shop.change(monitoring=MonitoringChange(headers=HEADERS))
    assert patch(ada, **consent).status_code == 422
    assert patch(responder, monitoring={"headers": HEADERS}, **consent).status_code == 403
    assert not receives_headers(shop)

    response = patch(ada, monitoring={"headers": HEADERS}, **consent)

    assert response.json()["target_trials"] == {"enabled": True, "send_headers": True}
    assert receives_headers(shop)
    assert "secret headers sent to deployment URLs" in get_events_about(shop.environment).latest("pk").text


@pytest.mark.parametrize(
    "change",
    [
        lambda shop: shop.change(target_trials=TrialChange(send_headers=False)),
        lambda shop: shop.change(target_trials=TrialChange(enabled=False)),
        lambda shop: shop.change(monitoring=MonitoringChange(headers=HEADERS)),
        lambda shop: Connection.objects.update(settings={"project_id": "prj_other"}),
    ],
    ids=["withdrawn", "trials off", "new headers", "other project"],
)
def test_consent_ends(shop, change):
    shop.change(monitoring=MonitoringChange(headers=HEADERS), target_trials=TrialChange(send_headers=True))

    change(shop)
    Environment.objects.update(tries_target=True)

    assert not receives_headers(shop)


def test_forms_save_consent_and_keep_it_through_other_edits(shop, ada):
    browser = sign_in(ada)
    form = OpenForm(browser, FORM_URL, "public_url")
    assert form.save(target_trials_send_headers="True") == 422
    assert form.save(target_trials_send_headers="True", monitoring_headers="x-bypass: secret-value") == 302
    assert OpenForm(browser, FORM_URL, "public_url").save(verification_minutes="7") == 302
    assert OpenForm(browser, reverse("getting_started:start"), "monitoring_paths").save() == 302
    assert receives_headers(shop)


def test_set_up_asks_and_the_answer_suspends_no_pre_approval(shop, ada):
    shop.change(target_trials=TrialChange(enabled=False))
    form = OpenForm(sign_in(ada), reverse("getting_started:start"), "target_trials_enabled")

    assert form.save(target_trials_enabled="True") == 302

    saved = Environment.objects.get()
    assert (saved.tries_target, saved.monitoring_revision) == (True, shop.environment.monitoring_revision)


def test_trials_need_a_host_with_deployment_urls(shop, ada):
    assert patch(ada, connections={"hosting": None}).json()["target_trials"]["enabled"] is False
    assert patch(ada, target_trials={"enabled": True}).status_code == 422
    assert "target_trials_enabled" not in sign_in(ada).get(FORM_URL).context["form"].fields
