"""Who did which part of a change: what the report says, and what the bundle for an auditor holds."""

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
from apps.approvals.rule_lifecycle import make_rule, retire_rule
from apps.playbooks import lifecycle as playbooks
from apps.rollbacks import proposals
from apps.rollbacks.models import Rollback
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from tests.accounts.conftest import program, sign_in
from tests.accounts.factories import PersonFactory
from tests.rollbacks.conftest import ONLY_HOSTING, Stage, stage

__all__ = ["stage"]

RULE = {"kinds": ["rollback.start"], "all_of": ["founder", "client-success-lead"]}


@pytest.fixture
def started(stage: Stage) -> Rollback:
    """A rollback to which Cleo has agreed, who had published the playbook; Ina has just changed the rules."""
    partner = Role.objects.get(organisation=stage.organisation, slug="reliability-partner")
    accounts.give_role(stage.cleo, partner, by=SYSTEM)
    ina = PersonFactory(organisation=stage.organisation, name="Ina", roles=["admin"])
    strict = make_rule(stage.organisation, by=SYSTEM, said={**RULE, "name": "Strict"})
    make_rule(stage.organisation, by=ina, said={**RULE, "name": "Two people"})
    retire_rule(strict, by=ina)  # the other one asks the same people, so nobody has to agree
    draft = playbooks.draft(stage.organisation, by=stage.cleo, content=ONLY_HOSTING)
    revision = playbooks.publish(draft, by=stage.cleo, comment="For the test")
    wish, plan = proposals.prepare(stage.incident, by=stage.rae, revision=revision, target=stage.good, inputs={})
    return stage.approve(proposals.propose(wish, plan))


def test_an_auditor_reads_who_did_what_and_takes_the_proof_along(stage: Stage, started: Rollback) -> None:
    browser = sign_in(stage.ava)
    page = browser.get("/audit/changes/").content.decode()
    remarks = ["Cleo approved and had published the playbook", "Ina retired the rule “Strict” the day before"]
    assert all(remark in page for remark in remarks)
    change = program(stage.ava, "read").get("/api/v1/changes").json()["items"][0]
    assert (change["proposed_by"], change["published_by"]) == ("Rae", "Cleo")
    assert {vote["name"] for vote in change["approved_by"]} == {"Ava", "Cleo"}
    assert (change["rule"], change["rule_changed_by"], change["remarks"]) == ("Two people", "Ina", remarks)
    rows = list(csv.DictReader(io.StringIO(browser.get("/audit/changes/?format=csv").content.decode())))
    assert [(row["change"], row["proposed_by"]) for row in rows] == [(started.reference, "Rae")]

    today = timezone.now().date().isoformat()
    packed = ZipFile(io.BytesIO(browser.post("/audit/changes/bundle/", {"since": today, "until": today}).content))
    _check_sums(packed)
    folder = f"changes/{started.reference}"
    assert hashlib.sha256(packed.read(f"{folder}/plan.json")).hexdigest() == started.plan_hash
    assert len(json.loads(packed.read(f"{folder}/votes.json"))[0]["given"]) == 2
    kinds = {json.loads(json.loads(line)["body"])["kind"] for line in packed.read("record.jsonl").splitlines()[1:]}
    assert {"rollback.approved", "playbook.published", "rule.retired"} <= kinds
    assert "Ava took the file changes.csv." in Event.objects.filter(kind="file.taken").values_list("text", flat=True)


def test_only_who_reads_the_whole_record_reads_it_and_a_period_has_its_limits(stage: Stage) -> None:
    outsider = sign_in(stage.mallory)
    assert [outsider.get("/audit/changes/").status_code, outsider.post("/audit/changes/bundle/").status_code] == [
        403,
        403,
    ]
    client = program(stage.ava, "read", "write")

    def bundle(**period: str) -> Any:
        return client.post("/api/v1/changes/bundle", json.dumps(period), content_type="application/json")

    assert bundle(since="2025-01-01", until="2026-06-01").status_code == 422
    assert bundle(since="2026-02-01", until="2026-01-01").status_code == 422
    empty = bundle(since="2025-01-01", until="2025-02-01")
    assert empty["Content-Type"] == "application/zip"
    assert json.loads(ZipFile(io.BytesIO(empty.content)).read("changes.json")) == []


def _check_sums(packed: ZipFile) -> None:
    """Compare every file with what is said of it, and find none that is not listed."""
    sums = dict(reversed(line.split("  ")) for line in packed.read("SHA256SUMS").decode().splitlines())
    assert set(sums) == set(packed.namelist()) - {"SHA256SUMS"}
    assert {name: hashlib.sha256(packed.read(name)).hexdigest() for name in sums} == sums
