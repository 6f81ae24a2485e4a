"""`playbook push`: drafts, publication and conflicts."""

from __future__ import annotations

import json
import shutil

import pytest

from apps.approvals.models import ApprovalRequest
from apps.playbooks import lifecycle
from apps.playbooks.lifecycle import upkeep
from apps.playbooks.models import GitSource, Playbook, Revision
from apps.timeline.models import Event
from rollback_portal.client.playbooks import push
from tests.accounts.factories import PersonFactory, TokenFactory
from tests.client.playbooks.conftest import (
    API,
    RENAMED,
    SLOWER,
    WEB,
    commit,
    edit_in_browser,
    git,
    list_contents,
    write,
)
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.playbooks.support.connections import connect
from tests.playbooks.support.review_and_retirement import cast_review_vote
from tests.support.clients import make_api_client, sign_in

REVIEWED = WEB + "reviewers: [technical-lead]\n"


def get_published_numbers():
    return dict(Playbook.objects.values_list("slug", "published__number"))


def get_conflict(result):
    assert result.code == 5, result
    return result.files[0]["conflict"]


def test_push_creates_then_updates_one_draft(playbook, repository):
    commit(WEB)
    assert playbook("push", "--json").files[0]["status"] == "created"
    head = commit(RENAMED)
    assert playbook("push", "--json").files[0]["status"] == "updated"
    assert list_contents() == [RENAMED]
    assert GitSource.objects.get().url == f"https://github.com/acme/operations/blob/{head}/playbooks/web.yaml"


def test_repeated_push_changes_nothing_and_keeps_the_review(playbook, repository, mavericks):
    tess = PersonFactory(organisation=mavericks, roles=["technical-lead"])
    commit(REVIEWED)
    result = playbook("push", "--publish")
    approval_request = ApprovalRequest.objects.get()
    assert (result.code, "awaiting review: http" in result.stdout, str(approval_request.pk) in result.stdout) == (
        0,
        True,
        True,
    )
    event_count = Event.objects.count()
    for data in (REVIEWED.replace("\n", "\r\n").encode("utf-8-sig"), REVIEWED.encode("utf-16"), REVIEWED.rstrip()):
        write(data)
        commit()
        (entry,) = playbook("push", "--publish", "--json").files
        assert (entry["status"], entry["review"]["approval"]) == ("unchanged", str(approval_request.pk))
    assert Event.objects.count() == event_count
    cast_review_vote(Revision.objects.get(), tess, "reject", "Not yet.")
    assert playbook("push", "--publish", "--json").files[0]["review"] == {"state": "changes_requested"}
    commit(REVIEWED.replace("180", "240"))
    playbook("push", "--publish")
    cast_review_vote(Revision.objects.get(), tess, "approve")
    assert playbook("push", "--publish", "--json").files[0]["state"] == "published"


def test_pushed_draft_is_published_later(playbook):
    write(WEB)
    playbook("push")
    assert [playbook("push", "--publish", "--json").files[0]["status"] for _ in range(2)] == ["published", "unchanged"]


def test_warning_needs_a_reason_once(playbook):
    write(API, "api.yaml")
    write(WEB + "fallback_playbook: missing\n")
    result = playbook("push", "--publish", "--message", "A message is not a reason", "--json")
    assert (result.code, json.loads(result.stdout)["code"], Playbook.objects.count()) == (3, "reasons_missing", 0)
    assert playbook("push", "--publish", "--reason", "leads_nowhere=Comes next week").code == 0
    assert Playbook.objects.get(slug="web").published.reasons[0]["reason"] == "Comes next week"
    write(RENAMED + "fallback_playbook: missing\n")
    assert (playbook("check", "--strict").code, playbook("push", "--publish").code) == (0, 0)


def test_playbooks_that_refer_to_each_other_publish_together(playbook):
    write(API + "fallback_playbook: web\n", "api.yaml")
    write(WEB + "fallback_playbook: api\n")
    assert [entry["state"] for entry in playbook("push", "--publish", "--json").files] == ["published", "published"]


@pytest.mark.parametrize(
    "broken",
    [WEB.replace("hosting.rollback", "hosting.unknown"), WEB + "\0", WEB + "reviewers: [reliability-partner]\n"],
)
def test_one_rejected_file_saves_no_file(playbook, broken):
    write(API, "api.yaml")
    write(broken)
    assert playbook("push", "--publish", "--reason", "Accepted").code == 3
    assert not Playbook.objects.exists()


def test_tokens_need_the_scope_and_permission(playbook, mavericks, bot, ivo):
    write(WEB)
    write_token = TokenFactory(person=bot, scopes=["write"])
    for token, arguments in [
        (TokenFactory(person=None, organisation=mavericks, scopes=["write"]), []),
        (TokenFactory(person=bot, scopes=["read"]), []),
        (TokenFactory(person=ivo), []),
        (write_token, ["--publish"]),
    ]:
        assert json.loads(playbook("push", "--json", *arguments, token=token).stdout)["status"] == 403
    assert playbook("push", token=write_token).code == 0


@pytest.mark.parametrize("is_published", [False, True])
def test_browser_edit_stops_push_until_it_is_pulled(playbook, repository, rae, is_published):
    commit(WEB)
    playbook("push")
    draft = edit_in_browser(SLOWER, rae)
    if is_published:
        lifecycle.publish(draft, by=rae, comment="Slower")
    commit(RENAMED)
    conflict = get_conflict(playbook("push", "--json"))
    assert (conflict["code"], conflict["changed_by"], "240" in str(conflict["changes"])) == (
        "edited_in_portal",
        ["Rae"],
        True,
    )
    assert (playbook("diff").code, playbook("check").code, list_contents()) == (5, 0, [SLOWER])
    assert playbook("pull", "--json").files[0]["status"] == "merged"
    (repository / "playbooks" / ".rollback-portal.json").unlink()  # a merged file needs no local state
    commit()
    assert playbook("push").code == 0
    assert list_contents() == [SLOWER, RENAMED.replace("180", "240")]


def test_publishing_skips_drafts_that_were_only_pulled(playbook, repository, mavericks, rae):
    write(API, "api.yaml")
    commit(WEB)
    playbook("push", "--publish")
    edit_in_browser(SLOWER, rae)
    lifecycle.create_draft(mavericks, by=rae, content=API.replace("slug: api", "slug: unread"))
    playbook("pull")
    commit(API.replace("180", "200"), "api.yaml")

    preview = {entry["slug"]: entry for entry in playbook("diff", "--json").files}
    assert preview["web"]["external_draft"] == {"revision": 2, "saved_by": "Rae"}
    assert "240" in str(preview["web"]["publication_changes"])
    assert all(text in playbook("diff").stdout for text in ("240", "--publish-draft web", "--publish-draft unread"))
    for _ in range(2):  # linking the files does not make the drafts theirs
        result = playbook("push", "--publish", "--force")
        assert (result.code, "--publish-draft web" in result.stdout) == (0, True)
        assert get_published_numbers() == {"api": 2, "unread": None, "web": 1}

    assert playbook("push", "--publish-draft", "web").code == 2
    assert playbook("push", "--publish", "--publish-draft", "wbe").code == 3
    assert playbook("push", "--publish", "--publish-draft", "web").code == 0
    assert get_published_numbers() == {"api": 2, "unread": None, "web": 2}


def test_invalid_pulled_draft_does_not_block_publishing(playbook, repository, mavericks, rae):
    lifecycle.create_draft(mavericks, by=rae, content=API.replace("hosting.rollback", "hosting.unfinished"))
    playbook("pull")
    commit(WEB)
    assert playbook("push", "--publish").code == 0
    assert get_published_numbers() == {"api": None, "web": 1}


@pytest.mark.parametrize(("is_pulled", "published_number"), [(True, None), (False, 1)])
def test_draft_pushed_by_another_user_is_published_only_if_it_came_through_git(
    playbook, repository, rae, is_pulled, published_number
):
    commit(WEB)
    playbook("push", token=TokenFactory(person=rae, scopes=["write"]))
    if is_pulled:
        playbook("pull")
    assert playbook("push", "--publish").code == 0
    assert get_published_numbers() == {"web": published_number}


def test_diff_shows_the_draft_that_an_edited_file_includes(playbook, repository, rae):
    commit(WEB)
    playbook("push", "--publish")
    edit_in_browser(SLOWER, rae)
    playbook("pull")
    commit(RENAMED.replace("180", "240"))
    (entry,) = playbook("diff", "--json").files
    assert ("240" in str(entry["changes"]), "240" in str(entry["publication_changes"])) == (False, True)


def test_forced_push_keeps_the_browser_draft(playbook, rae):
    write(WEB)
    playbook("push")
    edit_in_browser(SLOWER, rae)
    assert get_conflict(playbook("push", "--json"))["code"] == "edited_in_portal"
    assert playbook("push", "--force").code == 0
    assert list_contents() == [SLOWER, WEB]
    details = Event.objects.get(kind="playbook.force_pushed").details
    assert (details["replaced"], details["changed_by"]) == (1, ["Rae"])
    assert b"/revisions/1/restoration/" in sign_in(rae, force=True).get("/playbooks/web/revisions/1/").content


def test_restoring_the_pulled_text_is_still_an_edit(playbook, repository, mavericks, rae):
    first = lifecycle.publish(lifecycle.create_draft(mavericks, by=rae, content=WEB), by=rae, comment="First")
    playbook("pull")
    commit(RENAMED)
    assert playbook("push", "--publish").code == 0
    lifecycle.restore(first, by=rae)
    commit(RENAMED.replace("180", "240"))
    assert get_conflict(playbook("push", "--json"))["code"] == "edited_in_portal"


def test_draft_from_the_plain_api_counts_as_an_edit(playbook, rae):
    write(WEB)
    playbook("push")
    make_api_client(rae).post("/api/v1/playbooks", SLOWER, content_type="application/yaml")
    assert list_contents() == [WEB, SLOWER]
    assert get_conflict(playbook("push", "--json"))["changed_by"] == ["Rae"]


def test_discarded_draft_is_pushed_again(playbook, rae):
    write(WEB)
    playbook("push", "--publish")
    write(RENAMED)
    playbook("push")
    lifecycle.discard(Revision.objects.get(number=2), by=rae)
    assert playbook("pull", "--json").files[0]["status"] == "kept"
    assert (playbook("push").code, list_contents()) == (0, [WEB, RENAMED])


def test_first_push_over_an_existing_playbook(playbook, repository, mavericks, rae):
    lifecycle.create_draft(mavericks, by=rae, content=WEB)
    commit(RENAMED)
    conflict = get_conflict(playbook("push", "--json"))
    assert (conflict["code"], conflict["changed_by"]) == ("not_linked", ["Rae"])
    commit(WEB)
    assert [playbook("push", "--json").files[0]["status"] for _ in range(2)] == ["linked", "unchanged"]
    assert list_contents() == [WEB]


def test_stale_checkout_is_rejected_but_revert_and_squash_are_not(playbook, repository):
    first = commit(WEB)
    playbook("push")
    git("checkout", "-qb", "feature")
    commit(RENAMED)
    playbook("push")
    git("checkout", "-q", first)
    assert get_conflict(playbook("push", "--json"))["code"] == "stale_checkout"
    commit(SLOWER)  # diverged
    assert get_conflict(playbook("push", "--json"))["code"] == "stale_checkout"
    commit(RENAMED)  # squashed
    commit(WEB)  # reverted
    assert (playbook("push").code, list_contents()) == (0, [WEB])


def test_repeated_old_job_is_rejected_without_git(playbook, folder, monkeypatch):
    monkeypatch.setenv("CI_PROJECT_URL", "https://gitlab.example/acme/operations")
    monkeypatch.setenv("CI_PROJECT_DIR", str(folder))

    def run_job(digit, text):
        monkeypatch.setenv("CI_COMMIT_SHA", digit * 40)
        monkeypatch.setenv("CI_COMMIT_TIMESTAMP", f"2026-01-0{digit}T00:00:00+00:00")
        write(text)
        return playbook("push").code

    assert [run_job("1", WEB), run_job("3", RENAMED), run_job("1", WEB), run_job("2", SLOWER)] == [0, 0, 5, 5]
    assert run_job("4", WEB) == 0
    assert GitSource.objects.get().url == f"https://gitlab.example/acme/operations/-/blob/{'4' * 40}/playbooks/web.yaml"


def test_stale_copy_outside_git_is_rejected(playbook, mavericks, rae):
    lifecycle.publish(lifecycle.create_draft(mavericks, by=rae, content=WEB), by=rae, comment="First")
    playbook("pull")
    shutil.copytree("playbooks", "copy")
    write(RENAMED, "../copy/web.yaml")
    for text in (SLOWER + "# First attempt\n", SLOWER):
        write(text)
        assert playbook("push").code == 0
    assert get_conflict(playbook("push", "copy", "--json"))["code"] == "stale_checkout"
    assert (playbook("pull", "copy").code, playbook("push", "copy").code) == (0, 0)
    assert list_contents() == [WEB, RENAMED.replace("180", "240")]


def test_push_that_loses_a_race_starts_again(playbook, repository, monkeypatch):
    commit(WEB)
    playbook("push")
    commit(RENAMED)
    load_file_set = push.load_file_set

    def load_then_lose_race(*args):
        file_set = load_file_set(*args)
        monkeypatch.setattr(push, "load_file_set", load_file_set)
        git("checkout", "-qb", "other", "HEAD~")
        commit(SLOWER)
        playbook("push")
        git("checkout", "-q", "main")
        return file_set

    monkeypatch.setattr(push, "load_file_set", load_then_lose_race)
    assert get_conflict(playbook("push", "--json"))["code"] == "stale_checkout"
    assert list_contents() == [SLOWER]


def test_other_repository_needs_force(playbook, repository):
    commit(WEB)
    playbook("push")
    git("remote", "set-url", "origin", "git@github.com:someone/fork.git")
    commit(RENAMED)
    assert get_conflict(playbook("push", "--json"))["code"] == "other_repository"
    assert (playbook("push", "--force").code, GitSource.objects.get().repository_name) == (0, "someone/fork")


def test_retired_playbook_is_never_changed(playbook, rae):
    write(WEB)
    playbook("push", "--publish")
    upkeep.retire(Playbook.objects.get(), by=rae, reason="Replaced")
    assert playbook("push", "--publish").code == 0
    write(RENAMED)
    assert get_conflict(playbook("push", "--force", "--json"))["code"] == "retired"


def test_deleted_file_is_reported_and_its_playbook_stays(playbook, repository):
    path = write(API, "api.yaml")
    commit(WEB)
    playbook("push", "--publish")
    path.unlink()
    commit()
    result = playbook("push", "--publish", "--force", "--json")
    assert (result.code, json.loads(result.stdout)["missing"]) == (0, [{"slug": "api", "path": "playbooks/api.yaml"}])
    assert Playbook.objects.filter(retired_at=None, published__isnull=False).count() == 2


def test_file_with_a_broken_slug_is_not_reported_as_missing(playbook, repository):
    commit(WEB)
    playbook("push")
    write(WEB.replace("slug: web", "slug web"))
    result = playbook("push", "--json")
    assert (result.code, json.loads(result.stdout)["missing"], result.files[0]["findings"][0]["line"]) == (3, [], 3)


def test_diff_and_push_say_that_the_default_changes(playbook, repository, mavericks):
    environment = EnvironmentFactory(service=ServiceFactory(organisation=mavericks, slug="shop"))
    connect(environment, hosting="vercel")
    commit(WEB + "applies_to: {services: [shop]}\n")
    change = f"the default rollback playbook of {environment} from"
    assert f"Publishing would change {change}" in playbook("diff").stdout
    assert f"This push changed {change}" in playbook("push", "--publish", "--reason", "Test").stdout
