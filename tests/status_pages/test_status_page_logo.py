"""The status page logo: upload by form and API, validation by content, and safe delivery."""

from __future__ import annotations

import pytest
from django.core.files.uploadedfile import SimpleUploadedFile
from django.urls import reverse

from apps.status_pages.models import StatusPage, StatusPageLogo
from apps.status_pages.status_page.logo import MAX_LOGO_BYTES
from tests.communications.support.public import PAGE, amy, open_status_page
from tests.conventions.sources import ROOT

__all__ = ["amy", "open_status_page"]
pytestmark = pytest.mark.usefixtures("open_status_page")
PNG = (ROOT / "static/icons/app-192.png").read_bytes()
API_PATH = "/api/v1/status-page/logo"


def build_upload(content):
    return SimpleUploadedFile("logo.png", content, "image/png")


def test_uploaded_logo_is_served_while_the_page_is_public(browser_for, amy):
    browser, path = browser_for(amy), reverse("status_pages:edit_status_page")
    assert browser.post(path, {"open": "on", "logo": build_upload(PNG)}).status_code == 302
    assert f"{PAGE}logo?v=" in browser.get(PAGE).content.decode()
    response = browser.get(f"{PAGE}logo")
    assert (response.content, response["Content-Type"]) == (PNG, "image/png")
    assert response["X-Content-Type-Options"] == "nosniff"
    assert "sandbox" in response["Content-Security-Policy"]
    browser.post(path, {"intro": "Closed"})
    assert (browser.get(f"{PAGE}logo").status_code, StatusPageLogo.objects.count()) == (404, 1)
    browser.post(path, {"remove_logo": "on"})
    assert not StatusPageLogo.objects.exists()


@pytest.mark.parametrize(
    ("content", "status"),
    [(b"<svg/>", 422), (b"GIF89a", 422), (b"", 422), (PNG[:100], 422), (PNG + bytes(MAX_LOGO_BYTES), 413)],
    ids=["svg", "gif", "empty", "truncated", "too large"],
)
def test_invalid_logo_is_rejected_and_typed_fields_are_kept(client, browser_for, api_client_for, amy, content, status):
    response = client.post(API_PATH, {"logo": build_upload(content)}, headers=api_client_for(amy, ("admin",)).headers)
    assert (response.status_code, response.json()["field"]) == (status, "logo")
    data = {"open": "on", "intro": "Typed introduction", "logo": build_upload(content)}
    response = browser_for(amy).post(reverse("status_pages:edit_status_page"), data)
    assert (response.status_code, list(response.context["form"].errors)) == (422, ["logo"])
    assert "Typed introduction" in response.content.decode()
    assert (StatusPage.objects.get().intro, StatusPageLogo.objects.count()) == ("Hello", 0)


def test_api_uploads_and_removes_logo(client, api_client_for, amy):
    headers = api_client_for(amy, ("admin",)).headers
    logo_url = client.post(API_PATH, {"logo": build_upload(PNG)}, headers=headers).json()["logo_url"]
    assert client.get(logo_url).content == PNG
    assert client.delete(API_PATH, headers=headers).status_code == 204
    assert client.get(logo_url).status_code == 404
