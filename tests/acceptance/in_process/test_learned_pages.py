"""Verification of a real site for which nobody has listed any paths."""

import math
from dataclasses import replace
from datetime import timedelta

from django.urls import reverse
from django.utils import timezone

from apps.accounts.models import Person
from apps.approvals.models import ApprovalRequest
from apps.core.clock import frozen_at
from apps.deployments.models import SINGLE_PAGE_LABEL
from apps.detection.pre_approvals.lifecycle import list_facts
from apps.health.learned_pages import SINGLE_PAGE_WARNING
from apps.health.probes import http
from apps.health.probes.assets import SHELL_ADVICE
from apps.releases.verification import page_learning, polling, sampling
from tests.acceptance.world import WorldOptions
from tests.health.support.application import serve_application
from tests.health.support.shop import serve_shop
from tests.support.clients import sign_in


def test_broken_linked_page_fails_a_redesign_passes_and_a_single_page_is_disclosed(people, make_world, monkeypatch):
    world = make_world(WorldOptions(delay=0))
    fetch = http.fetch  # no verdict may depend on the machine's load
    monkeypatch.setattr(http, "fetch", lambda *args: replace(fetch(*args), seconds=0.005))
    monkeypatch.setattr(sampling, "MAX_SAMPLE_SECONDS", math.inf)
    world.connect("hosting")
    environment = f"/services/{world.slug}/environments/production"
    now = timezone.now() - timedelta(hours=1)

    def add_site(slug, url):
        people.admin.post("/services", {"slug": slug, "name": slug}).expect_status(201)
        body = {"name": "production", "kind": "production", "public_url": url, "verification_minutes": 1}
        people.admin.post(f"/services/{slug}/environments", body).expect_status(201)
        page_learning.learn_first_pages()

    def release(slug, version):
        nonlocal now
        names = {"service": slug, "environment": "production", "version": version}
        body = {**names, "reference": version, "deployed_at": now.isoformat()}
        people.technical_lead.post("/deployments", body).expect_status(201)
        for _ in range(20):
            now += timedelta(seconds=10)
            with frozen_at(now):
                polling.check_due_releases()
        return people.technical_lead.get("/verification", **names).expect_status(200)["verification"]

    with serve_shop() as shop:
        add_site("shop", shop.url)
        shop.statuses["/login"] = 500
        verdict = release("shop", "v2")
        assert (verdict["state"], "/login returned 500" in verdict["reason"]) == ("failed", True)

        shop.statuses.clear()
        shop.pages = {"/plans": "<h1>Plans</h1>", "/faq": "<h1>Help</h1>", "/account/sign-in": "<h1>Sign in</h1>"}
        shop.set_links("".join(f'<a href="{path}">More</a>' for path in shop.pages))
        verdict = release("shop", "v3")
        assert (verdict["state"], verdict["is_single_page"]) == ("verified", False)
        assert "/account/sign-in, /plans and /faq" in verdict["coverage"]
        assert "/logout" not in shop.requests

    learned = "/services/shop/environments/production/learned-pages"
    assert len(people.commander.get(learned).expect_status(200)["pages"]) == 3
    assert people.admin.post(f"{learned}/removals", {"path": "/faq"}).expect_status(200)["removed_paths"] == ["/faq"]
    adopted = people.admin.post(f"{learned}/adoption").expect_status(200)
    assert (adopted["monitored_paths"], adopted["pages"]) == (["/", "/account/sign-in", "/plans"], [])

    with serve_application() as application:
        add_site("app", application.url)
        verdict = release("app", "v1")
        people.admin.request("PATCH", environment, json={"public_url": application.url}).expect_status(200)
    assert (verdict["state"], verdict["is_single_page"]) == ("verified", True)
    assert SINGLE_PAGE_WARNING in verdict["reason"]
    assert SHELL_ADVICE in verdict["reason"]
    browser = sign_in(Person.objects.get(user__email=people.commander.email))
    assert SINGLE_PAGE_LABEL in browser.get(reverse("releases:service", args=["app"])).text

    body = {"service": world.slug, "environment": "production", "pre_approval": {}}
    monitor = people.commander.post("/monitors", body).expect_status(201)
    approval_request = ApprovalRequest.objects.get(pk=monitor["pre_approval"]["approval_request"])
    assert SINGLE_PAGE_WARNING in [fact.text for fact in list_facts(approval_request)]
    assert SINGLE_PAGE_WARNING in browser.get(reverse("detection:automatic_rollbacks")).text
