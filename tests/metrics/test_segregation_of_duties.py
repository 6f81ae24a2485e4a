"""Separation of duties: the change report and the audit bundle."""

from __future__ import annotations

import csv
import hashlib
import io
import json
from typing import Any
from zipfile import ZipFile

import pytest
from django.utils import timezone

from apps.accounts import lifecycle as accounts
from apps.accounts.models import Role
from apps.approvals.rule_lifecycle import create_rule, retire_rule
from apps.playbooks import lifecycle as playbooks
from apps.rollbacks import proposals
from apps.rollbacks.models import Rollback
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.rollbacks.conftest import ONLY_HOSTING, Scenario, scenario
from tests.support.clients import make_api_client, sign_in

__all__ = ["scenario"]

RULE = {"kinds": ["rollback.start"], "all_of": ["founder", "client-success-lead"]}


@pytest.fixture
def approved_rollback(scenario: Scenario) -> Rollback:
    """A rollback approved by Cleo, who published its playbook; Ina has just changed the rules."""
    partner = Role.objects.get(organisation=scenario.organisation, slug="reliability-partner")
    accounts.assign_role(scenario.cleo, partner, by=SYSTEM)
    ina = PersonFactory(organisation=scenario.organisation, name="Ina", roles=["admin"])
    strict = create_rule(scenario.organisation, by=SYSTEM, rule_input={**RULE, "name": "Strict"})
    create_rule(scenario.organisation, by=ina, rule_input={**RULE, "name": "Two people"})
    retire_rule(strict, by=ina)  # no approval needed: the other rule has the same approvers
    draft = playbooks.create_draft(scenario.organisation, by=scenario.cleo, content=ONLY_HOSTING)
    revision = playbooks.publish(draft, by=scenario.cleo, comment="For the test")
    proposal_input, plan = proposals.prepare(
        scenario.incident, by=scenario.rae, revision=revision, target=scenario.good, inputs={}
    )
    return scenario.approve(proposals.propose(proposal_input, plan))


def test_change_report_and_bundle_show_who_did_what(scenario: Scenario, approved_rollback: Rollback) -> None:
    browser = sign_in(scenario.ava)
    # The page, the API and the CSV export report the same change.
    page = browser.get("/audit/changes/").content.decode()
    remarks = [
        "Cleo both published the playbook and approved the rollback",
        "Ina retired the rule “Strict” less than 24 hours before the rollback was proposed",
    ]
    assert all(remark in page for remark in remarks)
    change = make_api_client(scenario.ava, "read").get("/api/v1/changes").json()["items"][0]
    assert (change["proposed_by"], change["published_by"]) == ("Rae", "Cleo")
    assert {vote["name"] for vote in change["approved_by"]} == {"Ava", "Cleo"}
    assert (change["rule"], change["rule_changed_by"], change["remarks"]) == ("Two people", "Ina", remarks)
    rows = list(csv.DictReader(io.StringIO(browser.get("/audit/changes/?format=csv").content.decode())))
    assert [(row["change"], row["proposed_by"]) for row in rows] == [(approved_rollback.reference, "Rae")]

    # The bundle holds the plan, the approvals and the audit events.
    today = timezone.now().date().isoformat()
    archive = ZipFile(io.BytesIO(browser.post("/audit/changes/bundle/", {"since": today, "until": today}).content))
    _verify_checksums(archive)
    folder = f"changes/{approved_rollback.reference}"
    assert hashlib.sha256(archive.read(f"{folder}/plan.json")).hexdigest() == approved_rollback.plan_hash
    # "given" lists the votes cast: Ava's and Cleo's.
    assert len(json.loads(archive.read(f"{folder}/votes.json"))[0]["given"]) == 2
    # record.jsonl is the audit log: skip its header line; each entry's body is itself JSON.
    kinds = {json.loads(json.loads(line)["body"])["kind"] for line in archive.read("record.jsonl").splitlines()[1:]}
    assert {"rollback.approved", "playbook.published", "rule.retired"} <= kinds
    # The CSV download above was itself audited.
    assert "Ava downloaded changes.csv." in Event.objects.filter(kind="file.taken").values_list("text", flat=True)


def test_report_requires_full_audit_access_and_valid_period(scenario: Scenario) -> None:
    outsider = sign_in(scenario.mallory)
    assert [outsider.get("/audit/changes/").status_code, outsider.post("/audit/changes/bundle/").status_code] == [
        403,
        403,
    ]
    client = make_api_client(scenario.ava, "read", "write")

    def bundle(**period: str) -> Any:
        return client.post("/api/v1/changes/bundle", json.dumps(period), content_type="application/json")

    # A period that is too long, then one that ends before it starts.
    assert bundle(since="2025-01-01", until="2026-06-01").status_code == 422
    assert bundle(since="2026-02-01", until="2026-01-01").status_code == 422
    empty = bundle(since="2025-01-01", until="2025-02-01")
    assert empty["Content-Type"] == "application/zip"
    assert json.loads(ZipFile(io.BytesIO(empty.content)).read("changes.json")) == []


def _verify_checksums(archive: ZipFile) -> None:
    """Verify that SHA256SUMS lists every file with the correct hash."""
    sums = dict(reversed(line.split("  ")) for line in archive.read("SHA256SUMS").decode().splitlines())
    assert set(sums) == set(archive.namelist()) - {"SHA256SUMS"}
    assert {name: hashlib.sha256(archive.read(name)).hexdigest() for name in sums} == sums
