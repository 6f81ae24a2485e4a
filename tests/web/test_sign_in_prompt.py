"""Which demands to sign in leave the browser on its page."""

import pytest
from django.test import Client

from apps.accounts.models import Token
from apps.web.sign_in_prompt import HEADER_NAME, RESULT_COOKIE, SUBMISSION_COOKIE
from tests.support.clients import sign_in

TOKEN = {"name": "pipeline", "scopes": ["read"], "days": "30"}


@pytest.mark.parametrize(("submission_id", "status"), [("12", 204), ("", 302), ("1;x", 302)])
def test_only_a_watched_submission_gets_no_content(db, submission_id, status):
    browser = Client()
    browser.cookies[SUBMISSION_COOKIE] = submission_id
    assert browser.post("/profile/tokens/", TOKEN).status_code == status
    assert browser.get("/profile/").status_code == 302


def test_signing_out_still_leaves_the_page(ada):
    browser = sign_in(ada)
    browser.cookies[SUBMISSION_COOKIE] = "12"
    assert browser.post("/accounts/logout/").status_code == 302


@pytest.mark.parametrize(("origin", "status"), [("http://testserver", 204), ("https://other.example", 403)])
def test_csrf_failure_prompts_only_for_our_own_origin(ada, origin, status):
    browser = Client(enforce_csrf_checks=True)
    browser.cookies = sign_in(ada).cookies
    browser.cookies[SUBMISSION_COOKIE] = "12"
    response = browser.post("/profile/tokens/", TOKEN, headers={"Origin": origin})
    assert response.status_code == status
    assert (RESULT_COOKIE in response.cookies) is (status == 204)
    assert not Token.objects.exists()


def test_upload_that_is_too_large_without_a_session_prompts_for_one(db, settings):
    settings.DATA_UPLOAD_MAX_MEMORY_SIZE = 10
    browser = Client(enforce_csrf_checks=True)
    browser.cookies[settings.CSRF_COOKIE_NAME] = "a" * 32
    response = browser.post("/profile/tokens/", TOKEN, headers={"HX-Request": "true"})
    assert (response.status_code, response[HEADER_NAME]) == (413, "session")
