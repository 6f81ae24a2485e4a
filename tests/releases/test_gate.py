"""The deployment gate that pipelines query."""

from apps.accounts.models import Person
from apps.deployments.freezes.lifecycle import start_freeze
from apps.deployments.models import Environment
from apps.playbooks import library
from apps.playbooks.models import Playbook
from apps.readiness import deploy_gate
from tests.deployments.factories import DeploymentFactory
from tests.support.clients import make_api_client


def check_gate(environment: Environment, version: str = "v2") -> deploy_gate.GateResult:
    return deploy_gate.evaluate_gate(environment.service, environment, version)


def stub_playbooks(monkeypatch, *slugs: str) -> None:
    """Make these the only playbooks that apply to any environment."""
    monkeypatch.setattr(library, "list_applicable_slugs", lambda environment: slugs)


def test_release_without_rollback_plan_is_blocked(production: Environment, monkeypatch) -> None:
    stub_playbooks(monkeypatch)

    verdict = check_gate(production)

    assert not verdict.passes
    assert verdict.reasons[0].startswith("v2 of portal has no rollback plan")


def test_applicable_playbook_counts_as_plan(production: Environment, monkeypatch) -> None:
    stub_playbooks(monkeypatch, "portal-release-rollback")

    assert check_gate(production) == deploy_gate.GateResult(True, ())


def test_inapplicable_named_playbook_does_not_count_as_plan(production: Environment, monkeypatch) -> None:
    Playbook.objects.create(organisation=production.organisation, slug="draft-only", name="Draft only")
    DeploymentFactory(environment=production, version="v2", playbook="draft-only")
    # The playbook that v2 names no longer applies. v3 names none, so the general playbook covers it.
    stub_playbooks(monkeypatch, "portal-release-rollback")

    assert not check_gate(production, "v2").passes
    assert check_gate(production, "v3").passes


def test_destructive_migration_requires_down_instructions(production: Environment, monkeypatch) -> None:
    stub_playbooks(monkeypatch, "portal-release-rollback")
    migration = {"id": "0042_drop_names", "kind": "destructive", "reversible": False, "down": ""}
    release = DeploymentFactory(environment=production, version="v2", migrations=[migration])
    assert "0042_drop_names in v2 is irreversible" in check_gate(production).reasons[0]

    release.migrations = [{**migration, "down": "Fill names again from the copy people_before_0042."}]
    release.save()
    assert check_gate(production).passes


def test_only_release_freeze_blocks_gate(production: Environment, ivo: Person, monkeypatch) -> None:
    stub_playbooks(monkeypatch, "portal-release-rollback")
    start_freeze(ivo.organisation, by=ivo, stops="rollbacks", scope="organisation", reason="Look first")
    assert check_gate(production).passes

    start_freeze(
        ivo.organisation,
        by=ivo,
        stops="deployments",
        scope="service",
        service=production.service,
        reason="Cause unknown",
    )

    verdict = check_gate(production)
    assert not verdict.passes
    assert verdict.reasons[0].startswith("Deployments for portal have been frozen since")
    assert verdict.reasons[0].endswith("Cause unknown. The freeze can be lifted under Rollbacks → Freezes.")


def test_gate_is_available_through_api(production: Environment, ivo: Person, monkeypatch) -> None:
    stub_playbooks(monkeypatch, "portal-release-rollback")
    params = {"service": "portal", "environment": "production", "version": "v2"}

    response = make_api_client(ivo, "read").get("/api/v1/gate", params)

    assert (response.json()["pass"], response.json()["reasons"]) == (True, [])
    unknown = make_api_client(ivo, "read").get("/api/v1/gate", {**params, "service": "nothing"})
    assert (unknown.status_code, unknown.json()["code"]) == (422, "unknown_reference")
    missing = make_api_client(ivo, "read").get("/api/v1/gate", {"service": "portal"})
    assert missing.status_code == 422
