"""Restoring a configuration on a real engine, through the Compose adapter."""

from __future__ import annotations

import pytest

from rollback_portal.sdk.contract import ActionCall, OutcomeKind, ProviderError
from tests.runners.docker.adapter_host import ATTEMPT, host
from tests.runners.docker.host import build_service

__all__ = ["host"]


def test_approved_variables_are_reverted_where_the_team_sets_them(project, host):
    def write_services(mode):
        variables = {"URL": "postgres://shop:${PASSWORD}@db/shop", "MODE": mode}
        project.write_services(
            web=build_service("shop:${TAG}", env_file="web.env", environment=variables, command=["${WORKERS}"]),
            db=build_service("postgres:16", environment={"POSTGRES_PASSWORD": "${PASSWORD}"}),
        )

    write_services("live")
    good_files = {".env": "TAG=1.0\nPASSWORD='s3cret$1'\nWORKERS=2\n", "web.env": '# keys\nKEY="s3cret\n-a"\n'}
    good = host.deploy(good_files)
    bad_files = {".env": "TAG=1.0\nPASSWORD='s3cret$2'\nWORKERS=4\n", "web.env": "# keys\nDEBUG=s3cret-b\n"}
    host.deploy(bad_files)
    database_id = project.docker("compose", "ps", "--quiet", "db")

    resolved, call = host.plan(good)
    variables_risk, database_risk = resolved.risks
    assert "Changed back: (command), URL. Added back: KEY. Removed: DEBUG." in variables_risk
    assert "db also uses POSTGRES_PASSWORD" in database_risk
    undo = host.provider.inverse_of(call, host.provider.observe(host.access, call))

    rotated_files = {**bad_files, ".env": bad_files[".env"].replace("$2", "$3")}
    host.write(rotated_files)
    assert host.provider.apply(host.access, call, ATTEMPT).kind is OutcomeKind.REJECTED
    assert host.read(*bad_files) == rotated_files
    host.write(bad_files)
    unreviewed_call = ActionCall("rollback", {"deployment": good})
    assert host.provider.apply(host.access, unreviewed_call, ATTEMPT).kind is OutcomeKind.REJECTED

    host.run(call)
    assert host.read(*good_files) == good_files
    assert project.docker("compose", "ps", "--quiet", "db") == database_id
    host.run(undo)
    assert host.read(*bad_files) == bad_files

    write_services("test")
    (refusal,) = host.plan(good)[0].refusals
    assert "restore MODE by" in refusal
    assert str(project.directory / "compose.yaml") in refusal

    host.write({".env": 'TAG=1.0\nPASSWORD="s3cret\n'})
    with pytest.raises(ProviderError):
        host.provider.deployments(host.access)
    host.assert_no_value_was_sent()


def test_configuration_goes_back_with_an_image_only_if_asked(project, host):
    project.write_services(web=build_service("shop:${TAG}", env_file=".env", environment={"NAME": "shop@${TAG}"}))
    first = host.deploy({".env": "TAG=1.0\nKEY=s3cret-1\n"})
    second = host.deploy({".env": "TAG=2.0\nKEY=s3cret-2\n"})

    resolved, call = host.plan(first)
    assert resolved.risks == []
    assert [text for _, text in resolved.notes if text.endswith("stay different from 1.0: KEY.")]
    host.run(call)
    assert host.read(".env")[".env"].endswith("\nKEY=s3cret-2\n")

    host.deploy({".env": "TAG=1.0\nKEY=s3cret-3\n"})
    project.docker("compose", "down")
    assert "Changed back: KEY. If" in host.plan(first)[0].risks[0]
    resolved, call = host.plan(second, restore_configuration=True)
    assert "Changed back: KEY. If" in resolved.risks[0]
    host.run(call)
    assert host.read(".env") == {".env": "TAG=2.0\nKEY=s3cret-2\n"}
    host.assert_no_value_was_sent()
    assert "s3cret" not in (host.runner.directory / "history.json").read_text()
