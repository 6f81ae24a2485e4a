"""A push marks the playbooks whose files were deleted, and only those."""

import pytest

from apps.playbooks.git import sources
from apps.playbooks.models import Playbook
from apps.timeline.models import Event
from tests.client.playbooks.conftest import API, REMOTE_URL, WEB, commit, git, write
from tests.playbooks.conftest import api_client_for, browser_for


@pytest.fixture
def api_file(playbook, repository):
    commit(WEB)
    path = write(API, "api.yaml")
    commit()
    assert playbook("push", "--publish").code == 0
    return path


@pytest.fixture
def deleted_file(playbook, api_file):
    api_file.unlink()
    commit()
    assert playbook("push").code == 0
    return api_file


def list_marked():
    return list(Playbook.objects.exclude(file_deleted_at=None).values_list("slug", flat=True))


def test_deletion_is_marked_once_and_not_pulled_back(playbook, deleted_file, rae):
    playbook("pull")
    playbook("push")
    assert not deleted_file.exists()
    assert list_marked() == ["api"]
    assert Event.objects.filter(kind="playbook.file_deleted").count() == 1
    for url in ("/playbooks/", "/playbooks/api/"):
        assert "deleted in Git" in browser_for(rae).get(url).text


def test_only_a_new_commit_restores_the_file(playbook, deleted_file):
    git("checkout", "-qf", "HEAD~")
    assert playbook("push").code == 0
    assert list_marked() == ["api"]
    git("checkout", "-qf", "main")
    commit(API, "api.yaml")
    playbook("push")
    assert list_marked() == []


def test_unlinking_clears_the_mark(deleted_file, rae):
    sources.unlink(Playbook.objects.get(slug="api"), by=rae)
    assert list_marked() == []


def test_changed_slug_marks_the_old_playbook(playbook, api_file):
    commit(API.replace("slug: api", "slug: backend"), "api.yaml")
    playbook("push")
    assert list_marked() == ["api"]


def test_renamed_file_is_not_marked(playbook, api_file):
    api_file.rename(api_file.with_name("backend.yaml"))
    commit()
    assert playbook("push").code == 0
    assert list_marked() == []


def test_uncommitted_deletion_and_older_checkout_mark_nothing(playbook, api_file):
    commit()
    api_file.unlink()
    assert playbook("push").code == 0
    git("checkout", "-qf", "HEAD~2")
    assert playbook("push").code == 0
    assert list_marked() == []


def test_partial_rejected_and_empty_pushes_mark_nothing(playbook, api_file):
    api_file.unlink()
    commit()
    assert playbook("push", "playbooks/web.yaml").code == 0
    broken_file = write(WEB + "unknown_field: 1\n")
    assert playbook("push").code == 3
    broken_file.unlink()
    commit()
    assert playbook("push").code == 2
    assert list_marked() == []


@pytest.mark.parametrize(
    "fields",
    [
        {"repository": "https://github.com/acme/other"},
        {"commit": ""},
        {"committed_at": "2020-01-01T00:00:00Z"},
        {"deleted": ["web", "unknown"]},
    ],
)
def test_portal_ignores_an_implausible_deletion(api_file, bot, fields):
    files = [{"path": "playbooks/web.yaml", "content": WEB}]
    body = {"files": files, "repository": REMOTE_URL, "commit": "a" * 40, "deleted": ["api"], **fields}
    response = api_client_for(bot).post("/api/v1/playbook-files/pushes", body, content_type="application/json")
    assert response.status_code == 200
    assert list_marked() == []


def test_unstorable_slug_is_rejected(bot):
    body = {"files": [{"path": "web.yaml", "content": WEB}], "deleted": ["\0"]}
    response = api_client_for(bot).post("/api/v1/playbook-files/pushes", body, content_type="application/json")
    assert response.status_code == 422
