"""A decision rule applies only to its playbook's services, and only while its thresholds are known to be met."""

from __future__ import annotations

import pytest

from apps.health.samples.readings import Readings
from apps.playbooks.definition.guidance import DecisionRule
from apps.playbooks.definition.vocabulary import Symptom
from apps.playbooks.file_format.difference import diff_playbooks
from apps.playbooks.file_format.parser import parse
from apps.playbooks.file_format.writer import to_yaml
from apps.playbooks.library import build_catalogue
from apps.playbooks.linter.linter import lint
from apps.playbooks.matrix.matrix import MatrixRow, Symptoms, assess, find_conflicts
from apps.playbooks.printing.runbook import to_markdown
from apps.playbooks.yaml_text.problems import InvalidPlaybookError
from apps.rollbacks.advice import advisor
from tests.accounts.factories import PersonFactory
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.incidents.factories import IncidentFactory
from tests.playbooks.factories import RevisionFactory
from tests.support.clients import make_api_client, sign_in

pytestmark = pytest.mark.core

GENERAL_PLAYBOOK = """version: 1
slug: general
name: General rollback
decisions: [{issue: Requests fail, symptoms: [errors], severity: P1}]
steps: [{name: Roll back, manual: Roll back.}]
"""
DONATIONS_PLAYBOOK = """version: 1
slug: donations
name: Donation page rollback
applies_to: {services: [donations]}
decisions:
  - {issue: Error rate above 20%, symptoms: [errors], error_rate_above_percent: 20, severity: P0}
  - {issue: Slow pages, symptoms: [slow], severity: P2}
steps: [{name: Roll back, manual: Roll back.}]
"""
UNSCOPED_PLAYBOOK = DONATIONS_PLAYBOOK.replace("applies_to: {services: [donations]}\n", "")


@pytest.fixture
def donations(db):
    incident = IncidentFactory(environment=EnvironmentFactory(service=ServiceFactory(slug="donations")))
    for text in (GENERAL_PLAYBOOK, DONATIONS_PLAYBOOK):
        RevisionFactory(organisation=incident.organisation, content=text, published=True)
    return incident


@pytest.fixture
def shop(donations):
    service = ServiceFactory(organisation=donations.organisation, slug="shop")
    return IncidentFactory(environment=EnvironmentFactory(service=service))


@pytest.fixture
def commander(donations):
    return PersonFactory(organisation=donations.organisation, roles=["incident-commander"])


def test_rule_changes_advice_only_for_its_service_and_above_its_threshold(donations, shop, commander):
    client = make_api_client(commander)

    def get_severity(incident, **answers):
        query = {"symptom": "errors", "affected_users_percent": 1, **answers}
        return client.get(f"/api/v1/incidents/{incident.pk}/advice", query).json()["severity"]["recommended"]

    assert get_severity(shop) == get_severity(shop, error_rate_percent=50) == "P1"
    assert get_severity(donations) == get_severity(donations, error_rate_percent=20) == "P1"
    assert get_severity(donations, error_rate_percent=20.5) == "P0"


@pytest.mark.parametrize(
    ("error_percent", "stale", "severity", "needs_error_rate"),
    [(34, False, "P0", False), (6, False, "P1", False), (34, True, "P1", True), (None, False, "P1", True)],
)
def test_only_a_current_measurement_meets_a_threshold(
    donations, monkeypatch, error_percent, stale, severity, needs_error_rate
):
    readings = Readings(error_percent=error_percent, stale=stale)
    monkeypatch.setattr(advisor, "get_readings", lambda environment: readings)
    assessment = advisor.assess_incident(donations, Symptoms(Symptom.ERRORS)).judgement
    assert (assessment.severity, assessment.needs_error_rate) == (severity, needs_error_rate)


def test_triage_asks_for_the_error_rate_only_where_a_rule_needs_it(donations, shop, commander):
    client, answers = sign_in(commander, force=True), {"wrong": "errors", "error_rate": "100"}
    for incident, has_field, severity in ((donations, True, "P0"), (shop, False, "P1")):
        context = client.get(f"/rollbacks/advice/{incident.pk}/", answers).context
        assert ("error_rate" in context["form"].fields) is has_field
        assert context["incident_advice"].judgement.severity == severity


def test_declaration_form_uses_the_rules_of_the_selected_environment(donations, shop, commander):
    client = sign_in(commander, force=True)
    for environment_id, severity in ((donations.environment_id, "P2"), (shop.environment_id, ""), ("", "")):
        response = client.post(
            "/incidents/new/", {"suggest_severity": "on", "wrong": "slow", "environment": environment_id}
        )
        assert response.context["triage"]["assessment"].severity == severity


def test_matrix_api_filters_by_service(donations, shop, commander):
    client = make_api_client(commander)

    def list_rows(**query):
        return [(row["severity"], row["services"]) for row in client.get("/api/v1/matrix", query).json()["items"]]

    assert list_rows() == [("P0", ["donations"]), ("P1", []), ("P2", ["donations"])]
    assert list_rows(service="shop") == [("P1", [])]
    assert list_rows(symptom="slow") == []
    assert list_rows(symptom="slow", service="donations") == [("P2", ["donations"])]
    assert client.get("/api/v1/matrix", {"service": "unknown"}).status_code == 422


def test_publishing_rules_for_all_services_needs_a_justification(donations, shop):
    def has_warning(text):
        findings = lint(parse(text), build_catalogue(donations.organisation_id))
        return "decisions_for_all_services" in {finding.code for finding in findings}

    assert has_warning(UNSCOPED_PLAYBOOK)
    assert has_warning(GENERAL_PLAYBOOK.replace("P1", "P0"))
    assert not has_warning(DONATIONS_PLAYBOOK)
    assert not has_warning(GENERAL_PLAYBOOK.replace("General rollback", "Renamed"))


def test_rules_of_different_services_do_not_conflict():
    strict, mild = (DecisionRule("Down", (Symptom.OUTAGE,), severity=severity) for severity in ("P0", "P1"))
    shop_row = MatrixRow(strict, "a", "A", ("shop",))
    assert find_conflicts([shop_row, MatrixRow(mild, "b", "B", ("donations",))]) == []
    assert len(find_conflicts([shop_row, MatrixRow(mild, "b", "B")])) == 1


def test_adjacent_error_rate_ranges_each_decide_their_own_cases():
    rows = [
        MatrixRow(
            DecisionRule("x", error_rate_above_percent=low, error_rate_up_to_percent=high, severity=level), "a", "A"
        )
        for low, high, level in ((20, None, "P0"), (5, 20, "P1"), (None, 5, "P2"))
    ]
    assert find_conflicts(rows) == []
    assert [assess(rows, Symptoms(error_percent=rate)).severity for rate in (21, 20, 0, None)] == ["P0", "P1", "P2", ""]


def test_error_rate_threshold_is_written_compared_and_validated():
    definition = parse(DONATIONS_PLAYBOOK)
    assert parse(to_yaml(definition)).decisions[0].error_rate_above_percent == 20
    assert "(error rate more than 20%)" in to_markdown(definition)
    (change,) = diff_playbooks(definition, parse(DONATIONS_PLAYBOOK.replace("percent: 20", "percent: 30"))).sentences
    assert "Error rate above 20%" in change
    for invalid in ("percent: 120", "percent: 20, error_rate_up_to_percent: 10"):
        with pytest.raises(InvalidPlaybookError):
            parse(DONATIONS_PLAYBOOK.replace("percent: 20", invalid))
