"""Publishing with lint warnings requires a justification, once per warning."""

from __future__ import annotations

import re
from dataclasses import replace

import pytest
from django.test import Client

from apps.accounts.models import Organisation, Person
from apps.playbooks import lifecycle
from apps.playbooks.definition.catalogue import Catalogue, get_installed_catalogue
from apps.playbooks.file_format.parser import parse
from apps.playbooks.file_format.writer import to_document
from apps.playbooks.lifecycle.publication import Justifications, JustificationsMissingError
from apps.playbooks.linter.linter import lint
from apps.playbooks.models import Revision
from tests.support.clients import make_api_client, sign_in

REVISIONS_URL = "/playbooks/shop/revisions"
API_URL = "/api/v1/playbooks"
# Has two lint warnings: no approval is required (`nobody_agrees`), and "<time>" is not filled in (`looks_unresolved`).
SHOP_PLAYBOOK = """\
version: 1
slug: shop
name: Shop
approvals: {all_of: []}
messages: [{name: Late, text: "We write again at <time>."}]
steps:
  - {name: It answers, check: {path: /}}
"""
REVISED_PLAYBOOK = SHOP_PLAYBOOK.replace("steps:", "summary: For the shop.\nsteps:")


def create_draft(organisation: Organisation, by: Person, content: str = SHOP_PLAYBOOK) -> Revision:
    return lifecycle.create_draft(organisation, by=by, content=content)


def get_reasons(revision: Revision) -> list[tuple[str, str, str]]:
    """Return the revision's stored justifications as (warning code, reason, author)."""
    revision.refresh_from_db()
    return [(entry["code"], entry["reason"], entry["by"]) for entry in revision.reasons]


def get_keys(content: str, code: str, catalogue: Catalogue | None = None) -> set[str]:
    """Return the unique keys, which justifications are stored under, of the findings with this code."""
    findings = lint(parse(content), catalogue or get_installed_catalogue())
    return {finding.key for finding in findings if finding.code == code}


def test_key_does_not_depend_on_wording() -> None:
    definition = parse(SHOP_PLAYBOOK)
    finding, *_ = lint(definition, get_installed_catalogue())
    reworded = replace(finding, message="Reworded.", advice="Also reworded.")
    assert reworded.with_location(definition.source_map, to_document(definition)).key == finding.key
    assert "subject" not in finding.as_json()


def test_key_survives_reordering_but_not_editing_the_step() -> None:
    content = SHOP_PLAYBOOK + "  - {name: Optional, check: {path: /a}, on_failure: continue}\n"
    moved = content.replace("steps:\n", "steps:\n  - {name: First, check: {path: /b}}\n")
    [key] = get_keys(content, "check_ignored")
    assert get_keys(moved, "check_ignored") == {key}
    assert key not in get_keys(content.replace("/a", "/c"), "check_ignored")


def test_key_covers_values_outside_its_path() -> None:
    [key] = get_keys(f"{SHOP_PLAYBOOK}target_minutes: 30\nrto_minutes: 20\n", "target_after_rto")
    [other_key] = get_keys(f"{SHOP_PLAYBOOK}target_minutes: 30\nrto_minutes: 10\n", "target_after_rto")
    assert key != other_key


def test_warnings_with_same_code_and_path_have_different_keys() -> None:
    catalogue = replace(get_installed_catalogue(), people_roles=frozenset({"cto"}))
    assert len(get_keys(f"{SHOP_PLAYBOOK}reviewers: [one, two]\n", "unknown_role", catalogue)) == 2


def test_comment_is_default_reason(mavericks: Organisation, rae: Person) -> None:
    revision = create_draft(mavericks, rae)
    lifecycle.publish(revision, by=rae, comment="A first one.")
    # The draft's two warnings: no approval is required, and "<time>" is not filled in.
    assert get_reasons(revision) == [
        ("nobody_agrees", "A first one.", "Rae"),
        ("looks_unresolved", "A first one.", "Rae"),
    ]


def test_reason_carries_over_until_warning_changes(mavericks: Organisation, rae: Person) -> None:
    # A reason for one warning by its code, and a default reason for the rest.
    initial_reasons = Justifications({"nobody_agrees": "It only looks."}, "A template.")
    lifecycle.publish(create_draft(mavericks, rae), by=rae, comment="One.", justifications=initial_reasons)
    # The warnings are unchanged, so their justifications carry over.
    second_draft = create_draft(mavericks, rae, REVISED_PLAYBOOK)
    lifecycle.publish(second_draft, by=rae, comment="Two.", justifications=Justifications())
    assert [reason for _, reason, _ in get_reasons(second_draft)] == ["It only looks.", "A template."]
    # Changing the flagged text produces a new warning, which needs its own justification.
    third_draft = create_draft(mavericks, rae, REVISED_PLAYBOOK.replace("<time>", "<noon or so>"))
    with pytest.raises(JustificationsMissingError) as exc_info:
        lifecycle.publish(third_draft, by=rae, comment="Three.", justifications=Justifications())
    assert [finding["code"] for finding in exc_info.value.extra["findings"]] == ["looks_unresolved"]
    third_draft.refresh_from_db()
    assert third_draft.state == "draft"


def test_api_lists_warnings_that_lack_a_reason(mavericks: Organisation, rae: Person) -> None:
    create_draft(mavericks, rae)
    client = make_api_client(rae)
    url = f"{API_URL}/shop/revisions/1/publication"
    rejection = client.post(url, {"reasons": {"nobody_agrees": "It only looks."}}, "application/json")
    assert (rejection.status_code, rejection.json()["code"]) == (422, "reasons_missing")
    missing = rejection.json()["findings"]
    assert [(finding["code"], finding["line"]) for finding in missing] == [("looks_unresolved", 5)]
    # A justification is keyed by the warning's code or by its unique key.
    reasons = {"nobody_agrees": "It only looks.", missing[0]["key"]: "People fill it in."}
    response = client.post(url, {"reasons": reasons}, "application/json")
    assert response.status_code == 201, response.content
    assert {finding["reason"] for finding in response.json()["reasons"]} == {"It only looks.", "People fill it in."}


def test_page_requires_description_that_justifies_remaining_warnings(mavericks: Organisation, rae: Person) -> None:
    create_draft(mavericks, rae)
    client = sign_in(rae, force=True)
    page = client.get(f"{REVISIONS_URL}/1/")
    assert not page.context["form"]["comment"].value()  # a generated summary justifies nothing
    own_reason = {page.context["form"].open_findings[0].key: "It only looks."}
    rejection = client.post(f"{REVISIONS_URL}/1/publication/", own_reason)
    assert rejection.status_code == 422
    assert 'value="It only looks."' in rejection.content.decode()
    client.post(f"{REVISIONS_URL}/1/publication/", {"comment": "First.", **own_reason})
    assert [reason["reason"] for reason in Revision.objects.get().reasons] == ["It only looks.", "First."]
    assert "“It only looks.”" in client.get(f"{REVISIONS_URL}/1/").content.decode()


def test_editor_saves_draft_and_redirects_to_reasons_form(mavericks: Organisation, rae: Person) -> None:
    lifecycle.publish(create_draft(mavericks, rae), by=rae, comment="One.")
    client = sign_in(rae, force=True)
    form_data = {
        "content": SHOP_PLAYBOOK.replace("<time>", "<noon>"),
        "operation": "publish",
        "comment": "Noon it is.",
        "number": "1",
    }
    response = client.post("/playbooks/shop/draft/", form_data, follow=True)
    assert response.redirect_chain[0][0].startswith(f"{REVISIONS_URL}/2/?comment=Noon+it+is.")
    assert "Noon it is.</textarea>" in response.content.decode()
    assert _publish(client, response.content.decode(), "noon is a placeholder") == "published"


def _publish(client: Client, html: str, reason: str) -> str:
    """Publish revision 2 from the given form page with this justification, and return its state."""
    edits_match = re.search(r'name="edits" value="(\d+)"', html)
    assert edits_match is not None
    client.post(
        f"{REVISIONS_URL}/2/publication/", {"edits": edits_match[1], "comment": "Noon it is.", "reason": reason}
    )
    return Revision.objects.get(number=2).state


def test_findings_endpoint_lints_without_saving(mavericks: Organisation, ivo: Person) -> None:
    client = make_api_client(ivo, "write")
    lint_result = client.post(f"{API_URL}/findings", SHOP_PLAYBOOK, content_type="application/yaml").json()
    assert lint_result["publishable"] is True
    assert [(finding["code"], finding["line"], finding["column"]) for finding in lint_result["findings"]] == [
        ("nobody_agrees", 4, 12),
        ("looks_unresolved", 5, 31),
    ]
    invalid_response = client.post(
        f"{API_URL}/findings", SHOP_PLAYBOOK.replace("slug: shop", "slug: A"), content_type="application/yaml"
    )
    assert (invalid_response.status_code, [finding["line"] for finding in invalid_response.json()["problems"]]) == (
        422,
        [2],
    )
    assert not Revision.objects.exists()
