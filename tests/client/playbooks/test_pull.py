"""`playbook pull` and its three-way merge."""

from __future__ import annotations

import random
from pathlib import Path

import pytest

from apps.playbooks import lifecycle
from apps.playbooks.lifecycle import upkeep
from apps.playbooks.models import Revision
from rollback_portal.client.playbooks.merge import merge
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

WEB_PATH = Path("playbooks/web.yaml")


@pytest.fixture
def published(mavericks, rae, ivo):
    return lifecycle.publish(lifecycle.create_draft(mavericks, by=rae, content=WEB), by=rae, comment="First")


def get_statuses(result):
    return result.code, [entry["status"] for entry in result.files]


def test_pull_writes_exact_bytes_and_skips_retired_playbooks(playbook, published, mavericks, rae):
    upkeep.retire(lifecycle.create_draft(mavericks, by=rae, content=API).playbook, by=rae, reason="Unused")
    assert get_statuses(playbook("pull", "--json")) == (0, ["skipped", "created"])
    assert WEB_PATH.read_bytes() == WEB.encode()
    assert get_statuses(playbook("pull", "api.yml", "--json")) == (0, ["created"])
    assert playbook("pull", "--playbook", "unknown").code == 2


def test_pulled_playbook_is_only_a_draft_in_another_organisation(playbook, published, mallory, monkeypatch):
    assert playbook("pull").code == 0
    content = WEB_PATH.read_text()
    Path("other").mkdir()
    monkeypatch.chdir("other")  # without the state of the pull, which belongs to the first organisation
    write(content)
    editor = PersonFactory(organisation=mallory.organisation, roles=["reliability-partner"])
    assert playbook("push", token=TokenFactory(person=editor)).code == 0
    revision = Revision.objects.get(organisation=mallory.organisation, playbook__slug="web")
    assert (revision.state, revision.content_hash) == ("draft", published.content_hash)


def test_pull_finds_a_file_by_its_slug(playbook, published, rae):
    path = write(WEB.replace("\n", "\r\n"), "team/frontend.yml")
    assert get_statuses(playbook("pull", "--json")) == (0, ["unchanged"])
    edit_in_browser(SLOWER, rae)
    assert get_statuses(playbook("pull", "--json")) == (0, ["updated"])
    assert (path.read_text(), WEB_PATH.exists()) == (SLOWER, False)


def test_pull_keeps_local_changes_unless_forced(playbook, published):
    write(RENAMED)
    assert get_statuses(playbook("pull", "--json")) == (5, ["conflict"])
    assert WEB_PATH.read_text() == RENAMED
    assert get_statuses(playbook("pull", "--force", "--json")) == (0, ["replaced"])
    write(SLOWER)
    assert get_statuses(playbook("pull", "--json")) == (0, ["kept"])
    assert WEB_PATH.read_text() == SLOWER


def test_pull_resolves_the_conflict_after_a_reverted_edit(playbook, published, rae):
    playbook("pull")
    write(RENAMED)
    edit_in_browser(SLOWER, rae)
    edit_in_browser(WEB, rae)
    assert get_statuses(playbook("push", "--json")) == (5, ["conflict"])
    assert get_statuses(playbook("pull", "--json")) == (0, ["kept"])
    assert get_statuses(playbook("push", "--json")) == (0, ["updated"])


def test_token_of_another_organisation_is_rejected(playbook, published, mallory):
    lifecycle.create_draft(mallory.organisation, by=mallory, content=SLOWER)
    token = TokenFactory(person=mallory, scopes=["admin"])
    playbook("pull")
    assert [playbook(command, token=token).code for command in ("pull", "check", "diff", "push")] == [2] * 4
    assert WEB_PATH.read_text() == WEB
    WEB_PATH.with_name(".rollback-portal.json").unlink()
    assert get_statuses(playbook("pull", "--force", "--json", token=token)) == (0, ["replaced"])


def test_pull_leaves_a_stale_checkout_clean(playbook, repository):
    write(API, "api.yaml")
    old_commit = commit(WEB)
    commit(SLOWER)
    playbook("push")
    git("checkout", "-q", old_commit)
    assert get_statuses(playbook("pull", "--json")) == (5, ["unchanged", "conflict"])
    assert git("status", "--porcelain") == ""


def test_portal_url_may_include_the_api_path(playbook, published, monkeypatch):
    monkeypatch.setenv("PORTAL_URL", "https://portal.example/api/v1/")
    assert get_statuses(playbook("pull", "--json")) == (0, ["created"])


def test_pull_never_replaces_an_unrelated_file(playbook, published):
    write("kind: Deployment\n")
    assert get_statuses(playbook("pull", "--force", "--json")) == (5, ["conflict"])
    assert WEB_PATH.read_text() == "kind: Deployment\n"


def test_overlapping_changes_are_resolved_in_the_file(playbook, repository, rae):
    commit(WEB)
    playbook("push")
    edit_in_browser(SLOWER, rae)
    commit(WEB.replace("180", "300"))
    assert get_statuses(playbook("pull", "--json")) == (5, ["conflict"])
    assert ("240" in WEB_PATH.read_text(), "300" in WEB_PATH.read_text()) == (True, True)
    assert playbook("push", "--json").files[0]["findings"][0]["code"] == "merge_conflict"
    commit(WEB.replace("180", "270"))
    assert (playbook("push").code, list_contents()) == (0, [SLOWER, WEB.replace("180", "270")])


def test_pulled_edit_is_linked_without_a_new_revision(playbook, repository, rae):
    commit(WEB)
    playbook("push")
    for text in (RENAMED, WEB.replace("Web rollback", "Website rollback")):
        edit_in_browser(text, rae)
        assert get_statuses(playbook("pull", "--json")) == (0, ["updated"])
    commit()
    assert get_statuses(playbook("push", "--json")) == (0, ["linked"])
    assert list_contents() == [text]


def test_discarding_a_pull_does_not_resolve_the_conflict(playbook, repository, rae):
    commit(WEB)
    playbook("push")
    edit_in_browser(SLOWER, rae)
    playbook("pull")
    commit(WEB)
    assert playbook("push").code == 5


@pytest.mark.parametrize("state", ["<<<<<<< HEAD", "[]", '{"web.yaml": {"revision": "1"}}'])
def test_invalid_state_file_is_a_usage_error(playbook, published, state):
    write(RENAMED)
    write(state, ".rollback-portal.json")
    assert (playbook("pull").code, WEB_PATH.read_text()) == (2, RENAMED)


def test_merge_loses_no_added_line():
    generator = random.Random(40)

    def mutate(lines, side):
        lines = list(lines)
        for index in range(generator.randrange(4)):
            start = generator.randrange(len(lines))
            lines[start : start + generator.randrange(3)] = [f"{side} {index}"] * generator.randrange(2)
        return "\n".join(lines) + "\n"

    for _ in range(500):
        lines = [f"line {generator.randrange(8)}" for _ in range(12)]
        base, our_text, their_text = "\n".join(lines) + "\n", mutate(lines, "local"), mutate(lines, "portal")
        assert (
            merge(base, our_text, base)
            == merge(base, base, our_text)
            == merge(base, our_text, our_text)
            == (our_text, False)
        )
        added = {*our_text.splitlines(), *their_text.splitlines()} - set(lines)
        assert added <= set(merge(base, our_text, their_text)[0].splitlines())
