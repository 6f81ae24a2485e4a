"""Drafting, reading and publishing playbooks through the API."""

import json

import pytest

from apps.playbooks.models import Revision
from tests.playbooks.examples import MINIMAL_PLAYBOOK
from tests.playbooks.factories import RevisionFactory
from tests.support.clients import make_api_client

URL = "/api/v1/playbooks"
REVISION_URL = f"{URL}/portal-release-rollback/revisions/1"


def post_draft(client, content=MINIMAL_PLAYBOOK, content_type="application/yaml", **kwargs):
    return client.post(URL, content, content_type=content_type, **kwargs)


def post_publication(client, revision_url=REVISION_URL, body=""):
    return client.post(f"{revision_url}/publication", body, content_type="application/json")


def test_example_playbook_is_drafted_read_and_published(rae):
    client = make_api_client(rae)
    draft_response = post_draft(client)
    assert draft_response.status_code == 201, draft_response.content
    assert draft_response.json()["state"] == "draft"
    assert (draft_response.json()["slug"], draft_response.json()["revision"]) == ("portal-release-rollback", 1)
    assert draft_response.json()["definition"]["steps"][1]["use"] == "hosting.rollback"
    assert draft_response.json()["html_url"].endswith("/playbooks/portal-release-rollback/revisions/1/")
    get_response = client.get(REVISION_URL)
    assert get_response.json() == draft_response.json()
    publish_response = post_publication(client)
    assert publish_response.status_code == 201, publish_response.content
    assert publish_response.json()["state"] == "published"
    listing = client.get(URL).json()
    assert listing["items"][0]["published_revision"] == 1
    assert listing["next"] is None
    assert client.get(f"{URL}/portal-release-rollback").json()["definition"]["version"] == 1


def test_draft_accepts_json(rae):
    document = {"version": 1, "slug": "a", "name": "A", "steps": [{"name": "Look", "check": {"path": "/"}}]}
    draft_response = post_draft(make_api_client(rae), json.dumps(document), "application/json")
    assert draft_response.status_code == 201, draft_response.content
    assert draft_response.json()["definition"] == document


def test_validation_problems_include_line_numbers(rae):
    response = post_draft(make_api_client(rae), MINIMAL_PLAYBOOK.replace("hosting.rollback", "hostings.rollback"))
    assert response.status_code == 422
    assert response.headers["Content-Type"] == "application/problem+json"
    assert response.json()["code"] == "invalid_playbook"
    assert [problem["line"] for problem in response.json()["problems"]] == [7]  # the line of the rollback step


@pytest.mark.parametrize(
    ("content", "content_type", "status"),
    [
        (b"\xff\xfe", "application/yaml", 422),
        ("", "application/yaml", 422),
        ("[", "application/json", 422),
        ('{"version": NaN}', "application/json", 422),
        ("[" * 50_000, "application/json", 422),
        ("# Rollback", "text/markdown", 422),
        ("a: " + "b" * 300_000, "application/yaml", 413),
        ("a: &a [*a]", "text/plain", 422),
        ("\x00", "application/yaml", 422),
    ],
)
def test_invalid_bodies_are_rejected(rae, content, content_type, status):
    response = post_draft(make_api_client(rae), content, content_type)
    assert response.status_code == status, response.content
    assert not Revision.objects.exists()


@pytest.mark.parametrize("content_type", ["application/yaml", "application/json", "text/markdown"])
def test_body_must_be_utf8(rae, content_type):
    text = json.dumps(
        {"version": 1, "slug": "web", "name": "Zurück", "steps": [{"name": "Go", "manual": "Go."}]}, ensure_ascii=False
    )
    if content_type == "text/markdown":
        text = "# Zurück\n\n## Rollback\n\n1. Check the site.\n"
    client = make_api_client(rae)
    for encoding in ("cp1252", "utf-16", "utf-16-le"):
        response = post_draft(client, text.encode(encoding), content_type)
        assert response.status_code == 422
        assert "Save as UTF-8" in response.json()["detail"]
    assert post_draft(client, text.encode("utf-8-sig"), content_type).status_code == 201
    assert "Zurück" in Revision.objects.get().content


def test_same_idempotency_key_replays_first_response(rae):
    client = make_api_client(rae)
    responses = [post_draft(client, headers={"Idempotency-Key": "k1"}) for _ in range(2)]
    assert responses[0].json() == responses[1].json()
    assert Revision.objects.count() == 1
    # Reusing the key with a different body is an error.
    assert post_draft(client, MINIMAL_PLAYBOOK + "\n", headers={"Idempotency-Key": "k1"}).status_code == 422


def test_form_body_is_rejected_with_or_without_idempotency_key(rae):
    client, form = make_api_client(rae), {"file": MINIMAL_PLAYBOOK}
    responses = [client.post(URL, form, headers=headers) for headers in ({}, {"Idempotency-Key": "k1"})]
    assert [(response.status_code, response.json()["code"]) for response in responses] == [
        (422, "invalid_playbook")
    ] * 2


def test_cannot_publish_twice_or_with_lint_errors(mavericks, rae):
    client = make_api_client(rae)
    # A "*" prefix would delete every cache key, which is a lint error.
    RevisionFactory(organisation=mavericks, content=MINIMAL_PLAYBOOK.replace('"share:"', '"*"'))
    lint_response = post_publication(client, body={"comment": "Wide."})
    assert lint_response.status_code == 422
    assert lint_response.json()["code"] == "findings"
    # Revision 2 is already published.
    RevisionFactory(organisation=mavericks, published=True)
    repeat_response = post_publication(client, f"{URL}/portal-release-rollback/revisions/2")
    assert repeat_response.status_code == 409
    assert repeat_response.json()["code"] == "already_published"
    # An unknown body field is rejected.
    assert post_publication(client, body={"nope": 1}).status_code == 422


def test_scopes_and_permissions_are_enforced(rae, ivo, sam, mavericks):
    """Rae may edit playbooks, Ivo may only read them, and Sam has no access."""
    assert post_draft(make_api_client(rae, "read")).status_code == 403
    assert post_draft(make_api_client(ivo)).status_code == 403
    RevisionFactory(organisation=mavericks)
    # Publishing needs the admin scope.
    assert post_publication(make_api_client(rae, "read", "write")).status_code == 403
    assert make_api_client(ivo, "read").get(REVISION_URL).status_code == 200
    assert make_api_client(sam, "read").get(REVISION_URL).status_code == 403


@pytest.mark.parametrize(
    "path", ["/nope", "/portal-release-rollback/revisions/2", "/portal-release-rollback/revisions/x"]
)
def test_cross_tenant_and_unknown_playbook_return_identical_404(mavericks, rae, mallory, path):
    RevisionFactory(organisation=mavericks)
    unknown, foreign = make_api_client(rae).get(URL + path), make_api_client(mallory).get(REVISION_URL)
    assert (unknown.status_code, foreign.status_code) == (404, 404)
    assert unknown.json() == foreign.json()
    assert post_publication(make_api_client(mallory)).status_code == 404
