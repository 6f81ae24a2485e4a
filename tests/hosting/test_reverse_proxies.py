"""The portal in a browser, behind real proxies that add hardening headers."""

import pytest
from playwright.sync_api import expect

from apps.incidents.timeline import notes
from tests.accounts.browser import sign_in_with_password
from tests.accounts.factories import PersonFactory
from tests.chromium import hide_event_loop
from tests.hosting.servers import configure_caddy, configure_nginx, open_proxied_page
from tests.incidents.factories import IncidentFactory, create_production_environment

pytestmark = [pytest.mark.story, pytest.mark.django_db(transaction=True)]


@pytest.mark.parametrize("configure_proxy", [configure_nginx, configure_caddy])
def test_sign_in_and_live_updates_work(settings, tmp_path, configure_proxy):
    person = PersonFactory(roles=["incident-commander"])
    incident = IncidentFactory(environment=create_production_environment(person.organisation))
    with open_proxied_page(settings, tmp_path, configure_proxy) as page:
        sign_in_with_password(page, person.email)
        page.wait_for_url("/")
        response = page.goto(incident.get_absolute_url())
        assert response.header_value("Referrer-Policy").endswith("no-referrer")
        expect(page.locator("[data-live]")).to_have_attribute("data-live", "live")
        with hide_event_loop():
            notes.add_note(incident, by=person, text="Drained the queue")
        expect(page.locator("#timeline")).to_contain_text("Drained the queue")


@pytest.mark.parametrize(("header", "setting"), [("Host", "ALLOWED_HOSTS"), ("X-Forwarded-Proto", "BEHIND_PROXY")])
def test_missing_header_is_named(settings, tmp_path, header, setting):
    with open_proxied_page(settings, tmp_path, configure_nginx, omit=header) as page:
        assert page.goto("/accounts/login/").status == 400
        expect(page.locator("body")).to_contain_text(header)
        expect(page.locator("body")).to_contain_text(setting)
