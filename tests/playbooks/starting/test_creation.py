"""Creating a playbook from a starting point or from YAML."""

from __future__ import annotations

from typing import Any

import pytest

from apps.playbooks import library
from apps.playbooks.definition.effects import EffectKind, predict_kinds
from apps.playbooks.definition.playbook import ActionStep, CheckStep
from apps.playbooks.editor import starters
from apps.playbooks.file_format.parser import parse
from apps.playbooks.linter.linter import build_report
from apps.playbooks.models import Revision
from apps.playbooks.yaml_text.writer import emit
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.playbooks.examples import MINIMAL_PLAYBOOK
from tests.playbooks.support.connections import connect
from tests.support.clients import sign_in

CREATE_URL = "/playbooks/drafts/"


@pytest.mark.parametrize(
    ("providers", "automated_kinds"),
    [
        ({}, ""),
        ({"hosting": "vercel", "flags": "posthog", "database": "neon"}, "release flags data configuration build"),
        (
            {"hosting": "kubernetes", "database": "supabase", "code": "gitlab"},
            "release data configuration revert build",
        ),
        ({"backend": "convex", "metrics": "posthog"}, "release flags data"),
        ({"hosting": "heroku", "flags": "http", "database": "sql"}, "release"),
    ],
)
def test_every_starter_fits_the_connections(ada: Any, providers: dict[str, str], automated_kinds: str) -> None:
    service = ServiceFactory(organisation=ada.organisation)
    connect(EnvironmentFactory(service=service), **providers)
    connect(EnvironmentFactory(service=service, name="staging", kind="staging"), hosting="vercel")
    connect(EnvironmentFactory(service__organisation=ada.organisation), hosting="vercel", flags="launchdarkly")
    catalogue = library.build_catalogue(ada.organisation_id)
    assert set(starters.STARTERS) == {*EffectKind, starters.REVERT} - {EffectKind.OTHER}
    for kind in starters.STARTERS:
        playbook = starters.build_playbook("Shop", kind, service, ada)
        definition = parse(emit(playbook.fields))
        # The only finding is the warning that the single user cannot approve.
        assert [finding.code for finding in build_report(definition, catalogue).findings] == ["nobody_holds"]
        assert playbook.lacks_connection == (kind not in automated_kinds.split())
        assert any(isinstance(step, ActionStep) for step in definition.steps) != playbook.lacks_connection
        assert isinstance(definition.steps[-1], CheckStep)
        assert definition.required_roles <= set(providers)
        if not playbook.lacks_connection or kind in (EffectKind.RELEASE, EffectKind.DATA):
            assert predict_kinds(definition)[0] == (EffectKind.BUILD if kind == starters.REVERT else kind)
        values = [value for step in definition.steps for value in getattr(step, "parameters", {}).values()]
        assert all(value in ("built", True) or "{" in value for value in values)


def test_name_and_starting_point_create_a_draft_and_open_its_first_step(rae: Any) -> None:
    ServiceFactory(organisation=rae.organisation, slug="shop")
    client = sign_in(rae, force=True)
    assert '<option value="shop" selected>' in client.get("/playbooks/new/").content.decode()
    page = client.post(CREATE_URL, {"name": "Restore: café", "service": "shop", "starting_point": "data"}, follow=True)
    assert page.redirect_chain == [("/playbooks/restore-cafe/draft/steps/1/", 302)]
    assert "starts with manual steps" in page.content.decode()
    definition = parse(Revision.objects.get().content)
    assert (definition.name, definition.applies_to.services) == ("Restore: café", ("shop",))


def test_slug_is_unique_and_never_reserved(rae: Any) -> None:
    client = sign_in(rae, force=True)
    slugs = [("New", "new-2"), ("откат", "playbook"), ("回滚", "playbook-2"), ("_1", "1"), ("x" * 120, "x" * 54)]
    for name, slug in slugs:
        response = client.post(CREATE_URL, {"name": name, "starting_point": "blank", "step_type": "check"})
        assert response.headers["Location"] == f"/playbooks/{slug}/draft/steps/1/"


def test_blank_playbook_is_created_only_with_a_real_step(rae: Any) -> None:
    ServiceFactory(organisation=rae.organisation, slug="shop")
    client = sign_in(rae, force=True)
    values = {"name": "Restart & check", "service": "shop", "starting_point": "blank"}
    picker = client.post(CREATE_URL, values, follow=True)
    assert 'name="step_type" value="use:hosting.restart"' in picker.text
    assert picker.context["starter_values"] == values

    values["step_type"] = "human"
    assert 'name="step_name"' in client.post(CREATE_URL, values, follow=True).text
    for step_name in (" ", "Call\nthem"):
        response = client.post(CREATE_URL, {**values, "step_name": step_name})
        assert (response.status_code, list(response.context["step_form"].errors)) == (422, ["step_name"])
    client.post(CREATE_URL, {**values, "step_type": "use:hosting.unknown"})
    assert not Revision.objects.exists()

    client.post(CREATE_URL, {**values, "step_name": "Warn support"})
    definition = parse(Revision.objects.get().content)
    assert (definition.name, definition.applies_to.services) == ("Restart & check", ("shop",))
    assert [step.name for step in definition.steps] == ["Warn support"]


def test_invalid_input_creates_nothing(rae: Any, mallory: Any) -> None:
    ServiceFactory(organisation=mallory.organisation, slug="theirs")
    client = sign_in(rae, force=True)
    assert "theirs" not in client.get("/playbooks/new/").content.decode()
    for field, value in [("name", " "), ("name", "a\nb"), ("service", "theirs"), ("starting_point", "other")]:
        response = client.post(CREATE_URL, {"name": "Shop", "starting_point": "release", field: value})
        assert (response.status_code, list(response.context["form"].errors)) == (422, [field])
    assert not Revision.objects.exists()


def test_yaml_creates_a_draft_and_is_kept_on_an_error(rae: Any) -> None:
    client = sign_in(rae, force=True)
    response = client.post(CREATE_URL, {"content": MINIMAL_PLAYBOOK})
    assert response.headers["Location"] == "/playbooks/portal-release-rollback/draft/"
    for content, status, message in [(MINIMAL_PLAYBOOK, 409, "already exists"), ("version: 1\nnmae: x", 422, "Line 2")]:
        response = client.post(CREATE_URL, {"content": content})
        assert (response.status_code, response.context["yaml_form"]["content"].value()) == (status, content)
        assert message in response.content.decode()
