"""The simulator journal records every write request, its effects and its response."""

import os
from pathlib import Path

from rollback_portal.instance import ports
from rollback_portal.simulators import Simulators, run
from tests.simulators.accounts import PREVIOUS, Vercel, visit_site
from tests.simulators.fixtures import send_request


def test_journal_records_request_effect_and_response(simulators: Simulators) -> None:
    Vercel(simulators).rollback(PREVIOUS, X_Attempt_Id="attempt-7")
    (entry,) = simulators.journal()
    assert entry["attempt_id"] == "attempt-7"
    assert entry["path"] == f"/v1/projects/prj_portal/rollback/{PREVIOUS}"
    assert entry["received_at"] <= entry["effect_at"] <= entry["answered_at"]
    assert entry["effects"] == [{"kind": "rollback", "project": "prj_portal", "to": PREVIOUS, "was": "dpl_7Qm2xVtR"}]
    assert (entry["status"], entry["ending"]) == (201, "answered")


def test_rejected_request_is_journalled_without_effects(simulators: Simulators) -> None:
    Vercel(simulators).rollback("dpl_unknown")
    (entry,) = simulators.journal()
    assert (entry["status"], entry["effects"], entry["effect_at"]) == (404, [], None)


def test_journal_omits_reads_and_secrets(simulators: Simulators) -> None:
    vercel = Vercel(simulators)
    vercel.get_project()
    visit_site(simulators, "/share/probe")
    assert simulators.journal() == []
    vercel.rollback(PREVIOUS)
    assert vercel.headers["Authorization"] not in str(simulators.journal())
    assert [entry["path"] for entry in simulators.control("requests?slug=vercel")][-1].endswith(PREVIOUS)


def test_state_and_journal_survive_a_crash(tmp_path: Path) -> None:
    with run(data_dir=tmp_path) as simulators:
        vercel = Vercel(simulators)
        vercel.rollback(PREVIOUS)
        promoted_at = simulators.describe()["vercel"]["objects"]["deployments"][0]["promoted_at"]
        simulators.kill()
        simulators.start()
        restarted_client = Vercel(simulators)
        assert [effect["to"] for effect in simulators.effects("vercel")] == [PREVIOUS]
        assert restarted_client.get_alias_job()["toDeploymentId"] == PREVIOUS
        assert simulators.describe()["vercel"]["objects"]["deployments"][0]["promoted_at"] == promoted_at
        simulators.advance(8)
        # All three production aliases have finished switching.
        assert restarted_client.list_live_deployments() == [PREVIOUS] * 3


def test_fixed_port_keeps_urls_stable_across_restart(tmp_path: Path) -> None:
    port = ports.choose_simulator_port(tmp_path / "port", os.getpid())  # an ephemeral port could be reused
    with run(port=port, data_dir=tmp_path) as simulators:
        before = [simulators.get_root_url(slug) for slug in ("vercel", "slack")]
        simulators.stop()
        simulators.start()
        assert [simulators.get_root_url(slug) for slug in ("vercel", "slack")] == before


def test_reset_clears_state_and_journal(simulators: Simulators) -> None:
    vercel = Vercel(simulators)
    vercel.rollback(PREVIOUS)
    simulators.reset()
    assert simulators.journal() == []
    assert vercel.get_alias_job() is None


def test_provider_is_served_under_prefix_and_on_dedicated_port(simulators: Simulators) -> None:
    headers = Vercel(simulators).headers
    for url in (simulators.get_url("vercel"), simulators.get_root_url("vercel")):
        assert send_request(f"{url}/v2/user", headers=headers).status == 200
