"""Opens every page that has a script of its own. `tests/script_errors.py` fails a test in which one throws.

The pages come from the URLconf and the data of the authorisation matrix. Django's test client answers the browser's
requests, so there is no server and nothing commits.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from urllib.parse import urlsplit

import pytest
from django.conf import settings
from django.db import transaction
from django.template.loader import render_to_string
from django.test import Client, RequestFactory
from django.urls import reverse
from django.utils import timezone
from playwright.sync_api import Page, Route, expect

from apps.accounts.lifecycle import add_person
from apps.incidents.models import Incident
from apps.notifications.people import save_push_app
from apps.notifications.push_apps.ntfy import Ntfy
from apps.people.sign_in.first_administrator_views import SetUpForm
from apps.playbooks.printing import parse_document
from apps.portal.templatetags.times import elapsed
from apps.portal.views import gallery
from apps.status_pages.models import Link, StatusPage
from apps.status_pages.status_page import shared_links
from apps.status_pages.views.public_page import EMBED_SNIPPET
from tests.accounts.factories import PASSWORD
from tests.chromium import hide_event_loop, shared_browser
from tests.incidents.factories import record_probe_round
from tests.runners.support.private_site import serve_site
from tests.security.path_parameters import build_path
from tests.security.routes import PAGES
from tests.security.table import find_access_rule
from tests.security.world import PERSONAS, Tenant, build_tenant
from tests.visual import script_inventory as inventory

pytestmark = [pytest.mark.story, pytest.mark.django_db]
BLOCK_STORAGE_SCRIPT = """for (const name of ["localStorage", "sessionStorage"]) {
  Object.defineProperty(window, name, { get() { throw new DOMException("Blocked", "SecurityError"); } });
}"""
# Waits for htmx to start, applies a live update, and runs the input handlers of each text area.
EXERCISE_PAGE_SCRIPT = """async () => {
  await new Promise((resolve) => setTimeout(resolve));
  const source = document.querySelector("[data-poll]");
  if (source) await htmx.ajax("GET", source.dataset.poll, { source: document.body, swap: "none" });
  for (const field of document.querySelectorAll("textarea")) field.dispatchEvent(new Event("input", { bubbles: true }));
}"""


@dataclass(frozen=True)
class RenderedPage:
    client: Client
    path: str
    html: str
    templates: tuple[str, ...] = ()


@dataclass
class Tab:
    """A browser tab that shows a rendered page, and passes its other requests to that page's test client."""

    page: Page
    current: RenderedPage | None = None

    def show(self, rendered_page: RenderedPage) -> None:
        self.current = rendered_page
        self.page.goto(rendered_page.path)

    def respond(self, route: Route) -> None:
        request, url = route.request, urlsplit(route.request.url)
        is_stream = "after=" in url.query  # see live-stream.js
        if request.is_navigation_request():
            route.fulfill(body=self.current.html, content_type="text/html; charset=utf-8")
        elif request.method != "GET" or request.resource_type in ("font", "image") or is_stream:
            route.abort()
        else:
            headers = {name: value for name, value in request.headers.items() if name.startswith("hx-")}
            with hide_event_loop():
                response = self.current.client.get(f"{url.path}?{url.query}", headers=headers)
                body = response.getvalue()
            route.fulfill(status=response.status_code, headers=dict(response.headers), body=body)


@contextmanager
def open_tab(origin: str) -> Iterator[Tab]:
    with shared_browser() as browser:
        tab = Tab(browser.new_page(base_url=origin))
        tab.page.on("dialog", lambda dialog: dialog.accept())
        tab.page.context.route("**", tab.respond)
        yield tab
        tab.page.goto("about:blank")  # stops the page's requests


@pytest.fixture(scope="module")
def tenant(django_db_setup, django_db_blocker) -> Iterator[Tenant]:
    with django_db_blocker.unblock(), transaction.atomic():
        with pytest.MonkeyPatch.context() as monkeypatch:
            monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")
            tenant = build_tenant("harbour")
        StatusPage.objects.update_or_create(organisation=tenant.organisation, defaults={"open": True})
        for failures in (0, 10):
            record_probe_round(tenant.environment, failures)
        yield tenant
        transaction.set_rollback(True)


@pytest.fixture(autouse=True)
def searchable_pickers(monkeypatch):
    """Render pickers as in a large organisation, where they need their script."""
    monkeypatch.setattr("apps.core.pickers.picker.MAX_PLAIN_CHOICES", 1)


def sign_in(tenant: Tenant, persona: str) -> Client:
    client = Client()
    client.cookies[settings.SESSION_COOKIE_NAME] = tenant.sessions[persona]
    return client


def render_page(client: Client, path: str, data: dict[str, str] | None = None) -> RenderedPage:
    """Get the path, or post `data` to it. The result has no HTML unless the response is a whole page."""
    response = client.get(path) if data is None else client.post(path, data, follow=True)
    templates = tuple(template.name for template in response.templates)
    is_page = bool(templates) and not response.streaming and b"<html" in response.content
    return RenderedPage(client, path, response.text if is_page else "", templates)


def render_routes(tenant: Tenant) -> list[RenderedPage]:
    """Render every route for a user with all permissions, and those with scripts also for the read-only roles."""
    client, object_ids = sign_in(tenant, "everything"), tenant.get_object_ids("everything")
    readers = {persona: sign_in(tenant, persona) for persona in ("viewer", "stakeholder")}
    pages = []
    for route in PAGES:
        if route.method != "GET" or "stream" in route.name:
            continue
        page = render_page(client, build_path(route, object_ids))
        if not has_own_script(page):
            continue
        pages.append(page)
        for persona, reader in readers.items():
            if find_access_rule("GET", route.name).allows(persona, PERSONAS[persona]):
                pages.append(render_page(reader, page.path))
    return pages


def render_other_pages(tenant: Tenant) -> list[RenderedPage]:
    """Render the pages that need a parameter, a form submission, an anonymous visitor or other data."""
    client, ids = sign_in(tenant, "everything"), tenant.object_ids
    invitee = add_person(tenant.organisation, email="invitee@harbour.example", by=tenant.people["everything"])
    device = save_push_app(tenant.people["everything"], "ntfy", Ntfy("http://127.0.0.1:9", ""))
    link_token = shared_links.get_token(Link.objects.get(pk=ids["link"]))
    set_up = render_to_string("people/setup.html", {"form": SetUpForm(), "request": RequestFactory().get("/")})
    log = render_to_string("parts/_log.html", {"name": 1, "lines": [{"number": 1, "at": timezone.now(), "text": "OK"}]})
    shared_context = {
        "incident": Incident.objects.get(pk=ids["incident"]),
        "organisation": tenant.organisation,
        "title": "Checkout failed",
        "parts": parse_document("## Summary\n\n```\nSELECT 1\n```"),
    }
    shared = render_to_string("postmortems/shared.html", shared_context)
    gallery_html = render_to_string("gallery.html", gallery.build_sample_context(timezone.now()))
    return [
        render_page(client, reverse("playbooks:message_templates", query={"playbook": ids["playbook"], "dry_run": 1})),
        render_page(client, reverse("rollbacks:new", query={"incident": ids["incident"]})),
        render_page(client, reverse("rollbacks:new", query={"environment": ids["environment_id"]})),
        render_page(client, reverse("rollbacks:new_group", query={"environment": ids["environment_id"]})),
        render_page(client, reverse("playbooks:section", args=[ids["playbook"], "checklists"])),
        render_page(client, reverse("playbooks:new", query={"name": "Restart", "starting_point": "blank"})),
        render_page(client, reverse("status_pages:compose", args=[ids["incident"]]), {"text": ""}),
        render_page(client, reverse("people:create_invite_link", args=[invitee.pk]), {}),
        render_page(client, reverse("providers:create_enrolment_token", args=[ids["runner"]]), {}),
        render_page(client, reverse("people:create_passkey"), {}),
        render_page(client, reverse("communications:device", args=[device.pk])),
        render_page(client, reverse("webhooks:rotate", args=[ids["webhook_endpoint"]]), {}),
        render_page(Client(), reverse("status_pages:link", args=[link_token])),
        render_page(Client(), reverse("account_login")),
        render_page(Client(), reverse("account_login"), {"login": tenant.people["admin"].email, "password": PASSWORD}),
        RenderedPage(client, "/shared/", shared, ("postmortems/shared.html",)),
        RenderedPage(client, "/set-up/", set_up),
        RenderedPage(client, "/gallery", gallery_html, ("gallery.html",)),
        RenderedPage(client, "/running-step/", render_to_string("parts/_head.html") + log + elapsed(timezone.now())),
        RenderedPage(client, "/shop/", EMBED_SNIPPET.format("/static/embed/status-notice.js", "harbour")),
    ]


def has_own_script(page: RenderedPage) -> bool:
    scripted_templates = inventory.list_scripted_templates() & set(page.templates)
    return bool(page.html and (scripted_templates or inventory.find_scripts(page.html)))


def test_every_script_is_in_the_inventory():
    assert inventory.list_scripts() == inventory.SHARED_SCRIPTS | set(inventory.SCRIPT_MARKUP), (
        "Add the markup that activates the script to tests/visual/script_inventory.py."
    )


def test_every_page_with_a_script_opens_without_an_error(tenant, unreachable_url, settings):
    settings.ACCOUNT_REAUTHENTICATION_TIMEOUT = 86_400
    pages = [page for page in render_routes(tenant) + render_other_pages(tenant) if has_own_script(page)]
    variants = {(frozenset(page.templates), inventory.list_selectors(page.html)): page for page in pages}.values()

    with open_tab(unreachable_url) as tab:
        for page in variants:
            tab.show(page)
            tab.page.evaluate(EXERCISE_PAGE_SCRIPT)

    assert "postmortems/edit.html" in inventory.list_scripted_templates()
    uncovered = inventory.list_scripted_templates() | set(inventory.SCRIPT_MARKUP)
    for page in pages:
        uncovered -= {*page.templates, *inventory.find_scripts(page.html)}
    assert not uncovered, f"Add pages with these templates and scripts to render_other_pages(): {sorted(uncovered)}"


def test_composer_and_theme_switch_work_without_storage(tenant, unreachable_url):
    incident_page = render_page(sign_in(tenant, "everything"), f"/incidents/{tenant.object_ids['incident']}/#note")
    with open_tab(unreachable_url) as tab:
        tab.page.add_init_script(BLOCK_STORAGE_SCRIPT)
        tab.show(incident_page)
        tab.page.locator("[data-composer] [name=text]").fill("Checking the logs")
        tab.page.locator("theme-switch [value=dark]").first.dispatch_event("click")
        expect(tab.page.locator("html")).to_have_attribute("data-theme", "dark")


def test_picker_reports_an_expired_sign_in(tenant, unreachable_url):
    client = sign_in(tenant, "everything")
    postmortem_page = render_page(client, reverse("postmortems:postmortem", args=[tenant.object_ids["incident"]]))
    client.cookies.clear()
    with open_tab(unreachable_url) as tab:
        tab.show(postmortem_page)
        tab.page.get_by_label("Add follow-up").click()
        tab.page.get_by_role("combobox", name="Owner").fill("Nobody")
        expect(tab.page.get_by_role("listbox")).to_contain_text("Search is unavailable")


def test_copy_button_survives_a_morph_and_reports_a_refusal(client, unreachable_url):
    button = '<copy-button text="SELECT 1"></copy-button>'
    with open_tab(unreachable_url) as tab:
        tab.show(RenderedPage(client, "/", render_to_string("plain.html") + f"<p id=sql>{button}</p>"))
        tab.page.evaluate("text => htmx.swap({ sourceElement: sql, target: sql, text, swap: 'innerMorph' })", button)
        tab.page.evaluate("() => { navigator.clipboard.writeText = () => Promise.reject(new Error('Denied')); }")
        tab.page.get_by_label("Copy").click()
        expect(tab.page.get_by_label("Copy")).to_have_text("The browser blocked copying")


def test_time_zone_that_the_browser_lacks_falls_back_to_its_own(client, unreachable_url):
    html = render_to_string("plain.html").replace('data-zone="', 'data-zone="Unknown/')
    with open_tab(unreachable_url) as tab:
        tab.show(RenderedPage(client, "/", html))
        assert tab.page.evaluate("portal.wording(new Date(2026, 0, 2), 'day')") == "2 Jan 2026"


def test_suggested_text_is_adopted_with_one_click(tenant, unreachable_url, tmp_path, monkeypatch):
    monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")
    client = sign_in(tenant, "everything")
    names = [tenant.environment.service.slug, tenant.environment.name]
    paths = "/ contains Your cart\n/cart contains Your crat"
    with serve_site(tmp_path) as site:
        site.body = b"<h1>Your cart</h1>"
        site.responses = {"/api": (401, {})}
        fields = {"public_url": site.url, "monitoring_paths": f"{paths}\n/api"}
        preview = client.post(reverse("checks:test_monitoring", args=names), fields, headers={"HX-Request": "true"})
    form_page = render_page(client, reverse("deployments:change_environment", args=names))
    with open_tab(unreachable_url) as tab:
        tab.show(form_page)
        tab.page.route("**/monitoring-tests/", lambda route: route.fulfill(body=preview.text))
        field = tab.page.locator("[name=monitoring_paths]")
        field.fill(paths)
        tab.page.get_by_role("button", name="Test now").click()
        tab.page.get_by_role("button", name="Require this text").click()
        expect(field).to_have_value("/ contains Your cart\n/cart contains “Your cart”")
        tab.page.get_by_role("button", name="Add secret header").click()
        expect(tab.page.locator("[name=monitoring_headers]:focus")).to_have_value("/api Authorization: ")
