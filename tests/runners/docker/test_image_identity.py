"""Releases keep their identity on engines that give one image several IDs or digests."""

from __future__ import annotations

from dataclasses import replace

import pytest

from apps.deployments.models import Deployment
from apps.releases.targets.probe import probe_targets
from tests.compose.engine import run_private_engine
from tests.compose.engine_specs import CURRENT_DOCKER, PODMAN, SYSTEM_DOCKER
from tests.runners.docker.adapter_host import Host
from tests.runners.docker.host import TeamProject, build_service
from tests.runners.docker.portal_team import poll, team
from tests.runners.support.target import registry, serve_registry

__all__ = ["registry", "team"]


def fetch_releases(host):
    return {release.reference: release for release in host.provider.deployments(host.access).deployments}


def roll_back(host, reference):
    resolved, call = host.plan(reference)
    assert not resolved.refusals
    host.run(call)


@pytest.mark.engines(CURRENT_DOCKER)
def test_release_survives_an_unchanged_rebuild_and_pruning(project):
    host = Host(project)
    web = build_service("shop", build=".")
    project.write_services(web=web, worker=build_service("shop", environment={"MODE": "${MODE}"}, pull_policy="never"))

    def deploy(version, mode):
        host.write({".env": f"MODE={mode}\n"})
        project.build_and_start(version)
        return host.fetch_live()

    good = deploy("A", "good")
    first_id = project.docker("images", "--quiet", "--no-trunc", "shop")
    assert deploy("A", "good") == good
    rebuilt_id = project.docker("images", "--quiet", "--no-trunc", "shop")
    project.docker("image", "prune", "--all", "--force", "--filter=label=com.docker.compose.project")  # keeps the base
    release = fetch_releases(host)[good]
    assert (release.digests, release.needs_download) == ((first_id, rebuilt_id), False)

    bad = deploy("A", "bad")
    assert bad not in ("", good)
    roll_back(host, good)
    assert project.docker("compose", "exec", "worker", "/busybox", "sh", "-c", "echo $MODE") == "good"

    assert deploy("B", "good") not in (good, bad)
    roll_back(host, good)
    assert project.list_versions() == {"A"}
    assert not (project.directory / "compose.override.yaml").exists()


@pytest.mark.engines(SYSTEM_DOCKER, CURRENT_DOCKER, PODMAN)
def test_portal_does_not_offer_a_deleted_build(project, team):
    project.write_services(web=build_service("shop:${TAG}", build="."))
    for version in ("1.0", "2.0"):
        (project.directory / ".env").write_text(f"TAG={version}\n")
        project.import_and_start(version, f"shop:{version}")
        team.register(version)
    project.docker("image", "prune", "--all", "--force")

    probe_targets(poll())

    target = team.requester.get(f"/api/v1/deployments/{Deployment.objects.get(version='1.0').pk}").json()
    assert target["usable"] is False
    assert "shop:1.0" in target["usable_reason"]


@pytest.mark.engines(CURRENT_DOCKER)
def test_pulled_image_without_a_namespace_is_offered_and_an_imported_one_is_not(project, registry):
    host = Host(project)
    registry.push_index("1.0", "1.0")
    project.docker("pull", f"{registry.repository}:1.0")
    project.docker("tag", f"{registry.repository}:1.0", "shop:1.0")  # as if it came from Docker Hub
    project.write_services(web=build_service("shop:${TAG}"))
    pulled = host.deploy({".env": "TAG=1.0\n"})
    for version in ("2.0", "3.0"):
        project.import_image(f"shop:{version}", version)
    imported, _ = (host.deploy({".env": f"TAG={version}\n"}) for version in ("2.0", "3.0"))
    project.docker("image", "prune", "--all", "--force")

    releases = fetch_releases(host)

    assert [(releases[name].needs_download, releases[name].ready) for name in (pulled, imported)] == [
        (True, True),
        (True, False),
    ]


@pytest.mark.engines(CURRENT_DOCKER)
def test_releases_survive_a_change_of_image_store(project, registry):
    project.write_services(web=build_service(f"{registry.repository}:${{TAG}}"))
    for version in ("1.0", "2.0", "3.0"):
        registry.push(version, version)
    classic_spec = replace(CURRENT_DOCKER, has_containerd_store=False)
    with run_private_engine(classic_spec, with_outbound_access=False) as classic, serve_registry(classic) as copy:
        copy.objects = registry.objects
        host = Host(TeamProject(classic, project.directory))
        first, second = (host.deploy({".env": f"TAG={version}\n"}) for version in ("1.0", "2.0"))
        digests = {reference: release.image_digest for reference, release in fetch_releases(host).items()}
        host.project.docker("compose", "down")

    host = Host(project)
    assert host.deploy({".env": "TAG=2.0\n"}) == second
    host.deploy({".env": "TAG=3.0\n"})
    for reference, version in ((second, "2.0"), (first, "1.0")):
        roll_back(host, reference)
        assert (project.get_version(), fetch_releases(host)[reference].image_digest) == (version, digests[reference])


@pytest.mark.engines(PODMAN)
def test_multi_platform_release_reports_the_index_first_however_the_digests_sort(project, registry):
    host = Host(project)
    project.write_services(web=build_service(f"{registry.repository}:${{TAG}}"))
    for version, is_index_first in (("1.0", True), ("2.0", False)):
        index, platform = registry.push_index(version, version)
        while (index < platform) is not is_index_first:  # each push has a new creation time
            index, platform = registry.push_index(version, version)

        reference = host.deploy({".env": f"TAG={version}\n"})

        assert fetch_releases(host)[reference].digests[:2] == (index, platform)
