"""`python -m rollback_portal.simulators`: output, dependencies and error handling."""

import json
import re
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from rollback_portal.simulators import SimulatorProcessError, Simulators, run
from rollback_portal.simulators.server.process import PROJECT_ROOT
from rollback_portal.simulators.server.registry import SIMULATOR_MODULES
from tests.simulators.fixtures import send_request

pytestmark = pytest.mark.slow

MEMORY_LIMIT_KB = 60 * 1024


def run_command(*arguments: str) -> "subprocess.CompletedProcess[str]":
    argv = [sys.executable, "-m", "rollback_portal.simulators", *arguments]
    return subprocess.run(argv, cwd=PROJECT_ROOT, capture_output=True, text=True, timeout=30)


def test_describe_prints_connection_details_and_exits() -> None:
    descriptions = json.loads(run_command("--port", "9100", "--describe").stdout)
    assert set(descriptions) == set(SIMULATOR_MODULES)
    assert descriptions["vercel"]["base_url"] == "http://127.0.0.1:9100/vercel"
    assert descriptions["vercel"]["settings"] == {"project_id": "prj_portal", "team_id": "team_motion"}
    for description in descriptions.values():
        assert {"base_url", "settings", "credentials", "objects"} <= set(description)
        assert set(description["organisations"]) == {"motion-mavericks", "partpulse", "derrimut", "pulse"}


def test_described_fields_match_contract_names() -> None:
    descriptions = json.loads(run_command("--port", "9100", "--describe").stdout)
    names = {
        slug: (set(description["settings"]), set(description["credentials"]))
        for slug, description in descriptions.items()
    }
    assert names["launchdarkly"] == ({"project_key", "environment_key"}, {"token"})
    assert names["upstash"] == (set(), {"rest_token"})
    assert names["slack"] == ({"channel"}, {"bot_token", "signing_secret"})
    assert names["pagerduty"] == ({"service_id", "from_email"}, {"api_token", "routing_key"})
    assert names["http"] == (set(), {"headers"})


def test_port_in_use_fails_with_one_line_error() -> None:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]
        process = run_command("--port", str(port))
    assert process.returncode == 1
    assert process.stderr.count("\n") == 1
    assert f"port {port} on 127.0.0.1 is in use" in process.stderr


def test_unusable_data_dir_fails_with_one_line_error(tmp_path: Path) -> None:
    (tmp_path / "file").write_text("not a folder")
    process = run_command("--port", "0", "--data-dir", str(tmp_path / "file"))
    assert (process.returncode, process.stderr.count("\n")) == (1, 1)
    assert "Use --data-dir to select another directory" in process.stderr


def test_neither_django_nor_a_database_is_needed() -> None:
    script = (
        "import sys; from rollback_portal.simulators.server import registry; registry.load_simulators();"
        "from rollback_portal.simulators.server import listeners;"
        "print(sorted(name for name in ('django', 'psycopg', 'celery', 'httpx') if name in sys.modules))"
    )
    process = subprocess.run(
        [sys.executable, "-c", script], cwd=PROJECT_ROOT, capture_output=True, text=True, timeout=30
    )
    assert process.stdout.strip() == "[]", process.stderr


def test_each_provider_has_prefix_url_and_unique_root_url() -> None:
    with run() as simulators:
        for slug in SIMULATOR_MODULES:
            assert simulators.get_url(slug) == f"http://127.0.0.1:{simulators.port}/{slug}"
            assert re.fullmatch(r"http://127\.0\.0\.1:\d+", simulators.get_root_url(slug))
        assert len({simulators.get_root_url(slug) for slug in SIMULATOR_MODULES}) == len(SIMULATOR_MODULES)


@pytest.mark.skipif(not Path("/proc/self/smaps_rollup").exists(), reason="Measuring PSS requires Linux.")
def test_process_stays_under_memory_limit() -> None:
    with run() as simulators:
        for slug in SIMULATOR_MODULES:
            send_request(simulators.get_url(slug))
        rollup = Path(f"/proc/{simulators.pid}/smaps_rollup").read_text()
    pss_kb = int(re.search(r"^Pss:\s+(\d+) kB", rollup, re.MULTILINE)[1])  # type: ignore[index]
    assert pss_kb < MEMORY_LIMIT_KB


def test_control_endpoint_requires_json_and_rejects_unknown_names(simulators: Simulators) -> None:
    control_url = f"http://127.0.0.1:{simulators.port}/_control"
    assert (
        send_request(f"{control_url}/reset", "POST", headers={"Content-Type": "text/plain"}, body=b"{}").status == 415
    )
    assert send_request(f"{control_url}/nothing").status == 404
    with pytest.raises(SimulatorProcessError, match="Unknown settings for vercel"):
        simulators.update_settings("vercel", colour="red")
    with pytest.raises(SimulatorProcessError, match="Unknown control action"):
        simulators.run_action("vercel", "dance")
    assert send_request(f"http://127.0.0.1:{simulators.port}/nobody/x").status == 404


def test_malformed_json_returns_400_from_each_provider(simulators: Simulators) -> None:
    descriptions = simulators.describe()
    calls = {
        "vercel": ("PATCH", "/v9/projects/portal", f"Bearer {descriptions['vercel']['credentials']['token']}"),
        "launchdarkly": (
            "PATCH",
            "/api/v2/flags/portal/new-share-links",
            descriptions["launchdarkly"]["credentials"]["token"],
        ),
        "upstash": ("POST", "/", f"Bearer {descriptions['upstash']['credentials']['rest_token']}"),
        "pagerduty": ("POST", "/v2/enqueue", ""),
        "http": ("PATCH", "/admin/feature-flags", descriptions["http"]["credentials"]["headers"]["Authorization"]),
    }
    for slug, (method, path, authorization) in calls.items():
        headers = {"Authorization": authorization, "Content-Type": "application/json"}
        response = send_request(f"{simulators.get_url(slug)}{path}", method, headers=headers, body=b'{"a": ')
        assert response.status == 400, slug
        assert response.json(), slug


def test_flag_api_update_is_atomic(simulators: Simulators) -> None:
    headers = simulators.account("http")["credentials"]["headers"]
    url = f"{simulators.get_url('http')}/admin/feature-flags"
    assert send_request(url).status == 401
    update_with_unknown_flag = {"splitViewLayout": {"enabled": False}, "unknown": {"enabled": False}}
    assert send_request(url, "PATCH", headers=headers, data=update_with_unknown_flag).status == 422
    assert send_request(url, headers=headers).json()["splitViewLayout"] == {"enabled": True}
    valid_update = {"splitViewLayout": {"enabled": False}, "aiSummarization": {"enabled": False}}
    assert send_request(url, "PATCH", headers=headers, data=valid_update).status == 200
    assert send_request(url, headers=headers).json()["aiSummarization"] == {"enabled": False}
    assert len(simulators.effects("http")) == 1


def test_pagerduty_incident_has_html_view(simulators: Simulators) -> None:
    index = send_request(f"{simulators.get_url('pagerduty')}/view/motion-mavericks/incidents").body.decode()
    name = re.search(r'href="\.\./(\w+)"', index)[1]  # type: ignore[index]
    assert "Share links fail" in send_request(f"{simulators.get_url('pagerduty')}/view/{name}").body.decode()
