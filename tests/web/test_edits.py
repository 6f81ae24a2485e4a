"""Edit forms that are saved after, or at the same time as, another change."""

import pytest
from django.urls import reverse
from django.utils import timezone

from apps.approvals.rule_lifecycle import create_rule
from apps.people.on_call.rotations import set_rotation
from rollback_portal.sdk.network import egress_policy
from tests.accounts.factories import PersonFactory
from tests.deployments.factories import EnvironmentFactory
from tests.editor_pages import OpenForm
from tests.incidents.factories import IncidentFactory
from tests.racing import WAIT_TIMEOUT_SECONDS, race_pool
from tests.support.clients import make_api_client, sign_in


@pytest.fixture
def environment(ada):
    return EnvironmentFactory(service__organisation=ada.organisation, service__slug="shop")


def open_environment(person) -> OpenForm:
    return OpenForm(sign_in(person), "/services/shop/production/change/", "public_url")


def patch_environment(api, **body) -> None:
    assert api.patch("/api/v1/services/shop/environments/production", body, "application/json").status_code == 200


def test_newer_gate_requirements_survive_a_validation_error_and_a_save(ada, environment):
    staging = EnvironmentFactory(service=environment.service, name="staging", kind="staging")
    form, api = open_environment(ada), make_api_client(ada)
    patch_environment(api, requires_verification_in="staging", monitoring={"paths": ["/cart"]})
    assert form.save(monitoring_warm_up_seconds="-1", verification_minutes="7") == 422
    patch_environment(api, requires_rollback_readiness=True)

    assert form.save(monitoring_warm_up_seconds="30") == 302

    environment = environment.service.environments.get(pk=environment.pk)
    assert (environment.requires_verification_in, environment.requires_rollback_readiness) == (staging, True)
    assert (*environment.monitoring.paths, environment.monitoring.warm_up_seconds) == ("/cart", 30)
    assert environment.verification_minutes == 7


def test_conflict_saves_nothing_and_a_further_change_conflicts_again(ada, environment):
    form, api = open_environment(ada), make_api_client(ada)
    patch_environment(api, verification_minutes=8)
    assert form.save(verification_minutes="7", requires_rollback_readiness="True") == 422
    assert form.conflict_values == ["7", "8"]
    patch_environment(api, verification_minutes=9)
    assert form.save() == 422
    assert form.conflict_values == ["7", "9"]
    environment.refresh_from_db()
    assert (environment.verification_minutes, environment.requires_rollback_readiness) == (9, False)


def test_secret_headers_are_not_saved_for_a_url_that_the_user_did_not_see(ada, environment, monkeypatch):
    monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")
    form = open_environment(ada)
    patch_environment(make_api_client(ada), public_url="http://127.0.0.1:9")
    assert form.save(monitoring_headers="X-Key: canary") == 422
    assert form.conflict_values == ["http://127.0.0.1:9"]
    assert "canary" not in form.html


def test_form_resubmitted_after_reauthentication_keeps_newer_changes(team, ada, settings):
    rule = create_rule(team, by=ada, rule_input={"name": "Restores", "impacts": ["restore"], "all_of": ["cto"]})
    browser, url = sign_in(ada), f"/rules/{rule.pk}/"
    form = OpenForm(browser, url, "needed")
    assert OpenForm(browser, url, "needed").save(reason="Data loss") == 302
    settings.ACCOUNT_REAUTHENTICATION_TIMEOUT = 0
    form.save(name="Backups")
    settings.ACCOUNT_REAUTHENTICATION_TIMEOUT = 300
    assert form.save(name="Backups") == 302
    rule.refresh_from_db()
    assert (rule.name, rule.reason) == ("Backups", "Data loss")


def test_rotation_members_are_compared_as_one_list(team, ada, rae):
    others = PersonFactory.create_batch(15, organisation=team, roles=["cto"])  # so many that the pickers submit names
    set_rotation(team, by=ada, duty="primary", people=[ada, *others[:6]])
    time_form, members_form = (OpenForm(sign_in(ada), reverse("people:on_call"), "person_0") for _ in range(2))
    rotation = set_rotation(team, by=ada, duty="primary", people=[ada])

    assert time_form.save(days="1") == 302
    assert members_form.save(person_7=rae.name) == 422
    assert [member.person for member in rotation.members.all()] == [ada]
    assert members_form.save() == 302
    assert {member.person for member in rotation.members.all()} == {ada, *others[:6], rae}


def test_hidden_components_are_not_replaced_by_suggested_names(ada, environment):
    browser, url = sign_in(ada), reverse("status_pages:edit_status_page")
    assert OpenForm(browser, url, "intro").save() == 302
    form = OpenForm(browser, url, "intro")
    assert "suggests_names" not in form.data
    assert OpenForm(browser, url, "intro").save(**{f"name_{environment.pk}": ""}) == 302
    assert form.save(intro="Welcome") == 302
    assert "suggests_names" in OpenForm(browser, url, "intro").data


def test_forged_base_does_not_reveal_a_phone_number(ada, rae):
    response = sign_in(rae).post(reverse("people:update_contact", args=[ada.pk]), {"phone": "1", "edit_base": ""})
    assert response.status_code == 403


@pytest.mark.django_db(transaction=True)
@pytest.mark.parametrize("source", ["form", "api"])
def test_save_waits_for_an_uncommitted_change_and_keeps_it(ada, environment, source):
    first, second, api = open_environment(ada), open_environment(ada), make_api_client(ada)
    changes = {
        "form": lambda: first.save(requires_rollback_readiness="True"),
        "api": lambda: patch_environment(api, requires_rollback_readiness=True),
    }
    with race_pool(2) as pool:
        pool.run_overlapping(changes[source], lambda: second.save(verification_minutes="7"))
    environment.refresh_from_db()
    assert (environment.requires_rollback_readiness, environment.verification_minutes) == (True, 7)


def test_requirement_whose_only_choice_was_archived_is_not_dropped_silently(ada, environment):
    staging = EnvironmentFactory(service=environment.service, name="staging", kind="staging")
    edited, untouched = open_environment(ada), open_environment(ada)
    environment.service.environments.filter(pk=staging.pk).update(archived_at=timezone.now())
    assert untouched.save() == 302
    assert edited.save(requires_verification_in=staging.pk, verification_minutes="7") == 422
    assert "no longer available" in edited.html
    assert edited.save() == 302
    environment.refresh_from_db()
    assert environment.verification_minutes == 7


def test_form_of_a_renamed_environment_keeps_the_new_name(ada, environment):
    form = open_environment(ada)
    patch_environment(make_api_client(ada), name="live")
    assert form.save(verification_minutes="7") == 302
    environment.refresh_from_db()
    assert (environment.name, environment.verification_minutes) == ("live", 7)


@pytest.mark.django_db(transaction=True)
def test_slow_url_validation_does_not_block_an_incident_edit(ada, rae, environment, monkeypatch):
    incident = IncidentFactory(environment=EnvironmentFactory(service__organisation=ada.organisation), severity="P2")
    settings_form = open_environment(ada)
    severity_form = OpenForm(sign_in(rae), reverse("incidents:update_severity", args=[incident.pk]), "severity")
    with race_pool(1) as pool:

        def edit_during_lookup(*args, **kwargs):
            assert pool.executor.submit(severity_form.save, severity="P0").result(WAIT_TIMEOUT_SECONDS) == 302

        monkeypatch.setattr(egress_policy, "validate_url", edit_during_lookup)
        assert settings_form.save(public_url="http://127.0.0.1:9") == 302
    incident.refresh_from_db()
    assert incident.severity == "P0"
