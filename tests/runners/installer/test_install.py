"""`runner.pyz install` and `uninstall`, from the command line."""

import json
import shutil
import ssl
import threading
import tomllib
from dataclasses import replace
from pathlib import Path

import pytest

from apps.portal.views.client_zipapp import build_archive
from rollback_portal.runner import command_line
from rollback_portal.runner.databases.settings import Database
from rollback_portal.runner.installer import commands
from rollback_portal.runner.installer.host import InstallError
from rollback_portal.runner.restore_points.records import RestoreRecord, StoredPoint
from rollback_portal.runner.restore_points.store import PointStore
from rollback_portal.runner.system.state import create_target_directory
from tests.adapters.support.relay import write_certificate
from tests.runners.fake_portal import FakePortal
from tests.runners.installer.fake_host import FakeHost
from tests.runners.support.private_site import serve_site

pytestmark = pytest.mark.slow


@pytest.fixture
def host(tmp_path, monkeypatch):
    host = FakeHost(tmp_path)
    monkeypatch.setattr(commands, "Host", lambda: host)
    monkeypatch.setattr(commands, "_read_archive", lambda: build_archive("runner"))
    monkeypatch.setenv("RUNNER_ENROLMENT_TOKEN", "rpe_first")
    return host


@pytest.fixture
def portal():
    with FakePortal() as portal:
        threading.Thread(target=portal.serve_forever, args=[0.01], daemon=True).start()
        portal.option = f"--url=http://127.0.0.1:{portal.server_port}"
        yield portal
        portal.shutdown()


@pytest.fixture
def project(host):
    directory = host.root / 'home/deploy/my "shop", 100%'
    host.add_container(directory)
    return directory


def run(*arguments):
    options = command_line._build_parser().parse_args([str(argument) for argument in arguments])
    assert options.handler(options) == 0


def test_schema_access_is_granted_and_withdrawn(host, portal, project):
    host.databases = [{"engine": "postgres", "service": "db", "name": "shop"}]
    run("install", portal.option, "--compose", project, "--read-schema")
    assert tomllib.loads(host.config.read_text())["compose"]["shop"]["databases"] == host.databases
    run("install", "--no-read-schema")
    assert tomllib.loads(host.config.read_text())["compose"]["shop"]["databases"] == []


def test_log_access_is_off_until_it_is_granted(host, portal, project):
    for options, expected in [([], None), (["--read-logs"], True), ([], True), (["--no-read-logs"], False)]:
        run("install", portal.option, "--compose", project, *options)
        assert tomllib.loads(host.config.read_text())["compose"]["shop"].get("read_logs") is expected


def test_restore_points_and_restarts_are_granted_separately(host, portal, project, capsys):
    host.databases = [{"engine": "postgres", "service": "db", "name": "shop"}]
    host.containers[0]["Config"]["Labels"]["traefik.http.routers.shop.rule"] = "Host(`shop.test`)"
    run("install", portal.option, "--compose", project, "--restore-points")
    table = tomllib.loads(host.config.read_text())["compose"]["shop"]
    assert (table["restore_points"], table.get("allow_restart")) == ({"service": "db", "name": "shop"}, None)
    assert table["url"] == "http://shop.test"
    assert f"sudo python3 {host.executable} restore-point ||" in capsys.readouterr().out

    run("install", "--no-restore-points", "--allow-restart")
    table = tomllib.loads(host.config.read_text())["compose"]["shop"]
    assert (table["restore_points"], table["allow_restart"]) == (False, True)


def test_uninstall_waits_for_a_restore_and_names_the_safety_copies(host, portal, project, capsys):
    run("install", portal.option, "--compose", project)
    store = PointStore(create_target_directory(host.state_directory, "compose", "shop"))
    dump = StoredPoint(
        "1", "", "", "", "", 1, database=Database("postgres", "db", "shop"), server="", oid=1, database_bytes=1
    )
    restore = RestoreRecord("shop", dump, "", replace(dump, id="2", safety_copy_name="shop_safety_copy_2"), "")
    with store.edit() as index:
        index.points = [dump]
        index.record(restore)
    with pytest.raises(InstallError):
        run("uninstall")
    assert host.is_running

    store.record(replace(restore, is_swapped=True, is_settled=True))
    run("uninstall")
    output = capsys.readouterr().out
    assert "deletes 1 dump" in output
    assert "shop_safety_copy_2 stays" in output


def test_uninstall_reverses_install_but_protects_unreported_rollbacks(host, portal, project):
    original_paths = host.list_paths()
    run("install", portal.option, "--compose", project, "--dry-run")
    assert host.list_paths() == original_paths
    assert not host.has_user

    host.proposed_roles = {"compose.shop": {"web": {"role": "application", "reason": "", "has_evidence": True}}}
    run("install", portal.option, "--compose", project)
    assert tomllib.loads(host.config.read_text())["compose"]["shop"]["roles"] == {"web": "application"}
    assert [request["token"] for request in portal.requests["enrol"]] == ["rpe_first"]
    assert tomllib.loads(host.config.read_text())["compose"]["shop"]["directory"] == str(project)
    assert f'ReadWritePaths="-{project.parent}/my \\"shop\\", 100%%"\n' in host.drop_in.read_text()
    run("uninstall", "--dry-run")

    (host.state_directory / "link").symlink_to(project)
    (host.state_directory / "local-rollbacks").mkdir()
    (host.state_directory / "local-rollbacks/1.json").write_text("{}")
    with pytest.raises(InstallError, match="--discard-unreported"):
        run("uninstall")
    assert host.is_running
    run("uninstall", "--discard-unreported")
    run("uninstall")
    assert host.list_paths() == original_paths
    assert not host.has_user
    assert not host.is_running


def test_failed_check_keeps_the_token_and_the_same_command_can_be_repeated(host, portal):
    script = host.root / "releases.sh"
    config = host.root / "targets.toml"
    table = f'[script.shop]\nlist = ["{script}"]\ncurrent = ["{script}"]\nrollback = ["{script}", "{{release}}"]'
    config.write_text(table, encoding="utf-8-sig", newline="\r\n")
    arguments = ["install", portal.option, "--config", config]
    with pytest.raises(InstallError, match=r"cannot execute .*releases\.sh"):
        run(*arguments)
    assert not portal.requests["enrol"]
    assert not host.config.exists()

    script.touch(0o755)
    connected = host.properties
    host.properties = "ActiveState=active\nStatusErrno=107"
    with pytest.raises(InstallError, match="not connected"):
        run(*arguments, "--allow-sudo")
    host.properties = connected
    run(*arguments)
    assert len(portal.requests["enrol"]) == 1
    assert "NoNewPrivileges=no" in host.drop_in.read_text()
    assert "CAP_" not in host.drop_in.read_text()


def test_later_runs_keep_a_manual_unit_and_edits(host, portal, project):
    shutil.copy(Path(__file__).with_name("manual-unit.service"), host.unit)
    manual_unit = host.unit.read_text()
    run("install", portal.option, "--compose", project, "--app-url", "https://old.example")
    host.config.write_text(host.config.read_text() + "keep_releases = 9  # ours")
    second_project = host.root / "root/shop"
    host.add_container(second_project, files=["compose.yaml", "production.yaml"])
    run("install", "--compose", second_project)
    run("install", "--compose", project, "--app-url", "localhost:3000")
    assert host.drop_in.read_text().count("ReadWritePaths=") == 2
    assert "NoNewPrivileges=yes" in host.drop_in.read_text()

    run("uninstall")
    tables = tomllib.loads(host.config.read_text())["compose"]
    assert tables["shop"]["url"] == "http://localhost:3000"
    assert "files" not in tables["shop"]
    assert tables["shop-2"]["files"] == ["compose.yaml", "production.yaml"]
    assert "keep_releases = 9  # ours\n" in host.config.read_text()
    assert host.unit.read_text() == manual_unit


def test_re_enrolment_is_explicit_and_a_bad_token_leaves_the_runner_running(host, portal, project, monkeypatch):
    run("install", portal.option, "--compose", project)
    monkeypatch.setenv("RUNNER_ENROLMENT_TOKEN", "rpe_second")
    with pytest.raises(InstallError, match="--re-enrol"):
        run("install", portal.option)
    portal.set_faults(enrol=401)
    with pytest.raises(InstallError, match="unknown, used or expired"):
        run("install", portal.option, "--re-enrol")
    assert host.is_running
    portal.set_faults()
    run("install", portal.option, "--re-enrol")
    assert [request["token"] for request in portal.requests["enrol"]] == ["rpe_first", "rpe_second", "rpe_second"]


def test_compose_build_without_a_version_number_is_accepted(host, portal, project):
    host.compose_version = "dev"
    run("install", portal.option, "--compose", project, "--dry-run")


@pytest.fixture
def site(tmp_path):
    with serve_site(tmp_path) as server:
        yield server


def test_url_is_detected_only_from_a_single_application_port(host, portal, project, site, capsys):
    host.add_container(project, service="proxy", port=site.server_port)
    host.add_container(project, service="db", image="postgres:16", port=portal.server_port, exposes=5432)
    run("install", portal.option, "--compose", project, "--dry-run")
    assert f'url = "{site.url}"' in capsys.readouterr().out

    host.add_container(project, service="admin", port=portal.server_port)
    run("install", portal.option, "--compose", project, "--dry-run")
    assert "Application URL: none, because several ports" in capsys.readouterr().out


@pytest.mark.parametrize(
    ("attribute", "value", "message"),
    [
        ("is_root", False, "sudo"),
        ("runtime_units", Path("/nonexistent"), "(?s)not running systemd.*runner.toml.*read_logs = true"),
        ("programs", set(), "Docker is not installed"),
        ("compose_version", "v2.9.0", "2.24.4 or newer"),
    ],
)
def test_missing_prerequisite_is_named_before_any_change(host, portal, project, attribute, value, message):
    original_paths = host.list_paths()
    setattr(host, attribute, value)
    with pytest.raises(InstallError, match=message):
        run("install", portal.option, "--compose", project)
    assert host.list_paths() == original_paths


@pytest.mark.parametrize(
    ("option", "message"),
    [
        ("--compose=home", "no Compose file"),
        ("--compose=missing", "not a directory"),
        ("--writable=etc", "must not write"),
        ("--writable=tmp", "private temporary"),
        ("--config=link.toml", "not a link"),
        ("--app-url=ftp://shop", "must look like"),
    ],
)
def test_unsuitable_option_is_rejected(host, portal, project, monkeypatch, option, message):
    monkeypatch.chdir(host.root)
    Path("tmp").mkdir()
    Path("link.toml").symlink_to(project / "compose.yaml")
    with pytest.raises(InstallError, match=message):
        run("install", portal.option, "--compose", project, option)
    assert not host.has_user


@pytest.mark.parametrize(("image", "has_note"), [("shop:latest", False), ("ghcr.io/acme/shop:1", True)])
def test_registry_note_is_not_printed_for_a_local_build(host, portal, project, capsys, image, has_note):
    host.add_container(project, service="worker", image=image)
    run("install", portal.option, "--compose", project, "--dry-run")
    assert ("DOCKER_CONFIG" in capsys.readouterr().out) is has_note


def test_ca_file_is_copied_without_its_key_and_a_change_is_not_ignored(host, project):
    ca_file = host.root / "ca.pem"
    ca_file.symlink_to(write_certificate(host.root, "127.0.0.1"))  # as in /etc/ssl/certs
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(ca_file)
    with FakePortal() as portal:
        portal.socket = context.wrap_socket(portal.socket, server_side=True)
        threading.Thread(target=portal.serve_forever, args=[0.01], daemon=True).start()
        arguments = ["install", f"--url=https://127.0.0.1:{portal.server_port}", "--ca-file", ca_file]
        run(*arguments, "--compose", project)
        portal.shutdown()
    [installed_copy] = host.config_directory.glob("*.pem")
    assert "PRIVATE KEY" not in installed_copy.read_text()

    write_certificate(host.root, "127.0.0.1")
    with pytest.raises(InstallError, match="Issue new token"):
        run(*arguments)


@pytest.mark.parametrize(("status", "advice"), [(400, "ALLOWED_HOSTS"), (302, "redirect"), (503, "HTTP 503")])
def test_url_that_would_fail_its_check_is_not_saved(host, portal, project, site, capsys, status, advice):
    site.status = status
    host.add_container(project, service="proxy", port=site.server_port)
    run("install", portal.option, "--compose", project)
    assert "url" not in tomllib.loads(host.config.read_text())["compose"]["shop"]
    assert advice in capsys.readouterr().out


@pytest.mark.parametrize(
    ("location", "status", "is_saved"), [("login/", 200, True), ("/login/", 500, False), ("{other}/", 200, False)]
)
def test_url_that_redirects_is_saved_if_it_leads_to_a_page(host, portal, project, site, location, status, is_saved):
    site.redirects = {"/": location.format(other=site.url.replace("127.0.0.1", "localhost"))}
    site.status = status
    host.add_container(project, service="proxy", port=site.server_port)
    run("install", portal.option, "--compose", project)
    assert tomllib.loads(host.config.read_text())["compose"]["shop"].get("url") == (site.url if is_saved else None)


def test_upgrade_copies_only_registry_logins_from_the_state_directory(host, portal, project):
    run("install", portal.option, "--compose", project)
    logins = {"auths": {"registry.example": {"auth": "dXNlcjpwYXNz"}}}
    old_config = host.state_directory / ".docker/config.json"
    old_config.parent.mkdir()
    old_config.write_text(json.dumps({**logins, "cliPluginsExtraDirs": ["/plugins"], "credsStore": "other"}))
    run("install")
    new_config = host.config_directory / "docker/config.json"
    assert json.loads(new_config.read_text()) == logins
    assert new_config.stat().st_mode & 0o777 == 0o600

    old_config.write_text(json.dumps({"auths": {"other.example": {"auth": "eDp5"}}}))
    run("install")
    assert json.loads(new_config.read_text()) == logins
