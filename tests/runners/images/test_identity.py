"""A release keeps its identity when its image gets another ID. `docker/test_image_identity.py` uses real engines."""

from __future__ import annotations

import json
import os
from dataclasses import replace

import pytest

from rollback_portal.runner.compose.engine_api import EngineApi, EngineApiError
from rollback_portal.runner.compose.images import MAX_IDENTIFIERS
from rollback_portal.runner.targets.base import JobRejectedError
from tests.runners.support.fake_engine import compute_digest, find_compose
from tests.runners.support.shop import Shop

pytestmark = pytest.mark.skipif(not find_compose(), reason="The Docker Compose plugin is not installed.")

FIELDS_OF_OLDER_RUNNERS = ("id", "name", "digest", "version", "commit", "created_at", "content_hash")


@pytest.fixture
def shop(tmp_path):
    shop = Shop(tmp_path)
    shop.engine.has_containerd_store = True
    return shop


@pytest.fixture
def summaries(shop, monkeypatch):
    """What the Engine's socket lists. Only this request reaches it."""
    entries = []
    shop.engine.endpoint = f"unix://{shop.directory}/missing.sock"
    monkeypatch.setattr(EngineApi, "list_images_with_manifests", lambda engine: entries)
    return entries


def get_current(status):
    return next(release for release in status["releases"] if release["reference"] == status["current"])


def fetch(shop, release):
    return next(
        entry for entry in shop.run_job("status").data["releases"] if entry["reference"] == release["reference"]
    )


def build(shop, version, mode="good", name="shop"):
    shop.engine.checkout = version
    shop.write("", {"image": name, "build": ".", "environment": {"MODE": "${MODE}"}}, variables=f"MODE={mode}")
    shop.engine.compose(["up", "--build"], {"PATH": os.environ["PATH"]})
    return get_current(shop.run_job("status").data)


def change_store(shop):
    shop.engine.containers.clear()
    shop.engine.prune()
    shop.engine.has_containerd_store = not shop.engine.has_containerd_store


def edit_stored_images(shop, edit):
    path = shop.engine.state_directory / "history.json"
    history = json.loads(path.read_text())
    for release in history["releases"]:
        release["images"] = {service: edit(image) for service, image in release["images"].items()}
    path.write_text(json.dumps(history))


def store_as_older_runner(shop):
    edit_stored_images(shop, lambda image: {name: image[name] for name in FIELDS_OF_OLDER_RUNNERS})


def list_protected_ids(shop):
    return {image_id for name, image_id in shop.engine.names.items() if name.startswith("0.rollback-portal.invalid/")}


def test_unchanged_rebuild_is_the_same_release_and_survives_pruning(shop):
    good = build(shop, "A")
    build(shop, "A")
    rebuilt_id = shop.engine.containers["web"]["Image"]
    assert list_protected_ids(shop) == {rebuilt_id}
    shop.engine.prune()

    assert get_current(shop.run_job("status").data) == good | {"other_digests": [rebuilt_id]}

    reconfigured = build(shop, "A", mode="bad")
    assert reconfigured["reference"] != good["reference"]
    assert reconfigured["image_digest"] == good["image_digest"]
    shop.roll_back(good["reference"])
    assert shop.web["variables"] == {"MODE": "good"}

    assert build(shop, "B")["image_digest"] not in (good["image_digest"], *fetch(shop, good)["other_digests"])
    shop.roll_back(good["reference"])
    assert (shop.web["version"], shop.up()["current"]) == ("A", good["reference"])
    assert not shop.hold_path.exists()


def test_unchanged_rebuild_that_no_container_runs_replaces_the_pruned_image(shop):
    good = build(shop, "A")
    shop.engine.build("shop")
    rebuilt_id = shop.engine.names["shop:latest"]
    # Docker keeps the image that has the containers' image name, not the one that they were created from.
    shop.engine.names = {name: image_id for name, image_id in shop.engine.names.items() if image_id == rebuilt_id}

    assert fetch(shop, good) == good | {"other_digests": [rebuilt_id]}
    assert list_protected_ids(shop) == {rebuilt_id}
    build(shop, "B")
    shop.roll_back(good["reference"])
    assert shop.web["version"] == "A"


@pytest.mark.parametrize("checkout", ["A", "B"], ids=["unchanged", "changed"])
def test_build_that_was_not_deployed_is_not_started_by_a_restore(shop, checkout):
    good = build(shop, "A")
    build(shop, "A", mode="bad")
    shop.engine.checkout = checkout
    shop.engine.build("shop")

    shop.roll_back(good["reference"])

    assert (shop.web["version"], shop.web["variables"]) == ("A", {"MODE": "good"})


@pytest.mark.parametrize("checkout", ["A", "B"], ids=["unchanged", "changed"])
def test_containers_of_two_builds_are_mixed_only_if_the_builds_differ(shop, checkout):
    shop.target = replace(shop.target, settings=replace(shop.target.settings, services=("web", "worker")))
    shop.engine.checkout = "A"
    shop.engine.build("shop")
    shop.write("", {"image": "shop"}, worker={"image": "shop", "restart": "always"})
    reference = shop.up()["current"]
    shop.engine.checkout = checkout
    shop.engine.build("shop")
    shop.engine.compose(["up", "worker"], {"PATH": os.environ["PATH"]})

    status = shop.run_job("status").data

    assert (status["current"], bool(status["problem"])) == ((reference, False) if checkout == "A" else ("", True))


def test_history_of_an_older_runner_finds_the_rebuild_whose_first_image_is_gone(shop):
    good = build(shop, "A")
    build(shop, "A")
    shop.engine.prune()
    store_as_older_runner(shop)
    edit_stored_images(shop, lambda image: image | {"id": good["image_digest"]})

    current = get_current(shop.run_job("status").data)

    assert current | {"other_digests": []} == good


def test_only_the_first_and_the_latest_identifiers_are_kept(shop):
    first = build(shop, "A")
    for _ in range(MAX_IDENTIFIERS + 1):
        latest = build(shop, "A")
    assert (latest["reference"], latest["image_digest"]) == (first["reference"], first["image_digest"])
    assert len(latest["other_digests"]) == MAX_IDENTIFIERS - 1
    assert latest["other_digests"][-1] == shop.engine.containers["web"]["Image"]


def test_pruned_image_stays_known_while_a_container_runs_it(shop):
    build(shop, "A")
    release = build(shop, "A")
    for _ in range(MAX_IDENTIFIERS + 1):
        shop.engine.build("shop")
        running_id = shop.engine.containers["web"]["Image"]
        shop.engine.images.pop(running_id, None)
        shop.engine.names = {name: image_id for name, image_id in shop.engine.names.items() if image_id != running_id}
        assert shop.run_job("status").data["current"] == release["reference"]


def test_running_image_is_protected_before_its_release_is_complete(shop):
    shop.target = replace(shop.target, settings=replace(shop.target.settings, services=("web", "worker")))
    shop.write("1.0", {}, worker={"image": "acme/shop:${TAG}", "restart": "always"})
    shop.up()
    (shop.directory / ".env").write_text("TAG=2.0\n")
    shop.engine.compose(["up", "web"], {"PATH": os.environ["PATH"]})

    assert shop.run_job("status").data["current"] == ""
    assert list_protected_ids(shop) == {container["Image"] for container in shop.engine.containers.values()}


@pytest.mark.parametrize("starts_with_containerd", [False, True])
def test_releases_survive_a_change_of_image_store(shop, starts_with_containerd):
    shop.engine.has_containerd_store = starts_with_containerd
    first, second = (get_current(shop.deploy(version, {})) for version in ("1.0", "2.0"))
    store_as_older_runner(shop)
    change_store(shop)

    assert shop.up()["current"] == second["reference"]
    shop.deploy("3.0", {})
    assert [fetch(shop, release)["needs_download"] for release in (first, second)] == [True, False]
    for release in (second, first):
        shop.roll_back(release["reference"])
        current = get_current(shop.up())
        assert shop.web["version"] == release["version"]
        assert (current["reference"], current["image_digest"]) == (release["reference"], release["image_digest"])
    assert len(shop.up()["releases"]) == 3


def test_image_that_is_loaded_again_is_found_by_its_tag_only_if_its_content_is_the_same(shop):
    shop.engine.has_containerd_store = False
    first, _ = build(shop, "A", name="shop:1.0"), build(shop, "B", name="shop:2.0")
    change_store(shop)
    for checkout, is_available in (("other", False), ("A", True)):
        shop.engine.checkout = checkout
        shop.engine.build("shop:1.0")
        assert fetch(shop, first)["available"] is is_available


def test_digest_that_gives_another_platform_is_refused(shop):
    shop.engine.has_containerd_store = False
    for version in ("1.0", "2.0"):
        shop.deploy(version, {})
    edit_stored_images(shop, lambda image: image | {"architecture": "amd64"})
    change_store(shop)
    shop.up()
    shop.engine.images[shop.engine.registry["acme/shop:1.0"]]["Architecture"] = "arm64"

    (refusal,) = shop.run_job("preflight", release="1.0").data["refusals"]

    assert "“platform”" in refusal


@pytest.mark.parametrize("is_older_history", [False, True])
@pytest.mark.parametrize(("name", "is_available"), [("shop", False), ("acme/built", True)])
def test_deleted_build_is_offered_only_if_it_may_have_been_pushed(shop, name, is_available, is_older_history):
    first = build(shop, "A", name=name)
    build(shop, "B", name=name)
    shop.engine.prune()
    if is_older_history:
        store_as_older_runner(shop)

    release = fetch(shop, first)

    assert (release["available"], bool(release["images_to_pull"])) == (is_available, is_available)
    assert bool(release["unavailable_reason"]) is not is_available
    assert shop.run_job("preflight", release=first["reference"]).data["refusals"]
    assert ("pull" in shop.engine.commands) is is_available


@pytest.mark.parametrize(
    ("manifests", "is_available"),
    [([True, False], True), ([True, True], False), ([], True)],
    ids=["pulled", "built outside Compose", "unknown"],
)
def test_image_without_a_namespace_is_offered_unless_it_is_known_to_be_local(shop, summaries, manifests, is_available):
    for version in ("5.0", "5.1"):
        digest = shop.engine.push("ghost", version, version)
        summaries.append({"Id": digest, "Manifests": [{"Available": value} for value in manifests]})
        shop.deploy(version, {"image": "ghost:${TAG}"})
    shop.engine.prune()

    assert [release["available"] for release in shop.up()["releases"]] == [True, is_available]
    if is_available:
        shop.roll_back("5.0")


def test_origin_is_examined_again_after_the_socket_fails(shop, summaries, monkeypatch):
    def fail(engine):
        raise EngineApiError("timed out")

    summaries.append({"Id": shop.engine.push("loaded", "1.0", "1.0"), "Manifests": [{"Available": True}]})
    with monkeypatch.context() as patch:
        patch.setattr(EngineApi, "list_images_with_manifests", fail)
        release = get_current(shop.deploy("1.0", {"image": "loaded:${TAG}"}))
    shop.deploy("2.0", {})
    shop.engine.prune()

    assert not fetch(shop, release)["available"]


@pytest.mark.parametrize("position", [0, 1])
def test_multi_platform_image_reports_both_digests_with_the_index_first(shop, summaries, position):
    shop.engine.has_containerd_store = False
    image_id = shop.engine.registry["acme/shop:1.0"]
    digests = sorted(map(compute_digest, ("one", "other")))
    shop.engine.images[image_id]["RepoDigests"] = [f"acme/shop@{digest}" for digest in digests]
    summaries.append({"Id": image_id, "Digest": digests[position]})

    release = get_current(shop.deploy("1.0", {}))

    assert (release["image_digest"], release["other_digests"]) == (digests[position], [digests[1 - position], image_id])


def test_release_of_an_older_runner_keeps_its_digest_and_gains_the_other(shop):
    shop.engine.has_containerd_store = False
    release = get_current(shop.deploy("1.0", {}))
    store_as_older_runner(shop)
    index, unrelated = compute_digest("index"), compute_digest("unrelated")
    image_id = shop.engine.containers["web"]["Image"]
    shop.engine.names |= {f"acme/shop@{index}": image_id, f"acme/other@{unrelated}": image_id}

    assert fetch(shop, release) == release | {"other_digests": [index, image_id]}


@pytest.mark.parametrize("field", ["known_ids", "known_digests"])
def test_history_with_an_invalid_identifier_is_rejected(shop, field):
    shop.deploy("1.0", {})
    edit_stored_images(shop, lambda image: image | {field: ["--option"]})
    with pytest.raises(JobRejectedError, match="is damaged"):
        shop.run_job("status")
