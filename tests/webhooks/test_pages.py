"""The settings pages and the how-to guide."""

import json
import os
import re
import subprocess
import sys
import textwrap

import pytest

from apps.webhooks.models import WebhookDelivery, WebhookEndpoint
from tests.adapters.support.raw import respond_with
from tests.conventions.sources import DOCS
from tests.free_ports import find_free_port
from tests.support.clients import sign_in
from tests.webhooks.support.receiver import ENDPOINTS, declare, deliver_webhooks

pytestmark = pytest.mark.core


def test_endpoint_is_managed_from_its_page(ada, serve):
    browser = sign_in(ada)
    form = {"url": "not a URL", "events": ["incident.declared"]}
    assert "url" in browser.post("/webhooks/new/", form).context["form"].errors
    created = browser.post("/webhooks/new/", form | {"url": serve(respond_with(200)).url})
    path = WebhookEndpoint.objects.get().get_absolute_url()
    for response in (created, browser.post(f"{path}secrets/")):
        assert response.context["secret"] in response.text
        assert "no-store" in response["Cache-Control"]

    rejected = browser.post(f"{path}change/", form | {"name": "CRM\u202e"})
    assert "name" in rejected.context["form"].errors
    edited = browser.post(f"{path}change/", {"name": "CRM", "events": ["rollback.failed"]}, follow=True)
    assert edited.context["endpoint"].events == ["rollback.failed"]
    assert browser.post(f"{path}deactivation/", follow=True).context["endpoint"].state == "disabled"
    assert browser.post(f"{path}activation/", follow=True).context["endpoint"].state == "enabled"
    (delivery,) = browser.post(f"{path}tests/", follow=True).context["deliveries"]
    assert str(delivery.event_id) in browser.get(f"/webhooks/deliveries/{delivery.pk}/").text
    assert not browser.post(f"{path}deletion/", follow=True).context["endpoints"]


def test_receiver_from_the_guide_prints_each_event_once(ada, admin_api, environment, allow_loopback):
    guide = (DOCS / "configure/event-webhooks.md").read_text().replace("9000", str(find_free_port()))
    body = json.loads(re.search(r"-d '(.*)'", guide)[1])
    script = textwrap.dedent(re.search(r"```python\n(.*?)```", guide, re.DOTALL)[1])
    endpoint = admin_api.post(ENDPOINTS, body, "application/json").json()
    variables = {**os.environ, "WEBHOOK_SECRET": endpoint["secret"]}
    browser = sign_in(ada)

    with subprocess.Popen([sys.executable, "-c", script], env=variables, stdout=subprocess.PIPE, text=True) as process:
        try:
            assert process.stdout.readline() == "Listening\n"
            browser.post(f"/webhooks/{endpoint['id']}/tests/")
            deliver_webhooks()
            browser.post(f"/webhooks/deliveries/{WebhookDelivery.objects.get().pk}/")
            declare(environment)
            assert deliver_webhooks() == 2
        finally:
            process.terminate()
        assert [line.split()[0] for line in process.stdout] == ["webhook.test", "incident.declared"]
    assert {delivery.state for delivery in WebhookDelivery.objects.all()} == {"delivered"}
