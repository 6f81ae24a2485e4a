"""A push marks the playbooks whose files were deleted, and only those."""

from datetime import timedelta

import pytest
from django.db.models import F

from apps.accounts.lifecycle import assign_role
from apps.accounts.permission_codes import EDIT_PLAYBOOKS, SEE_INTERNAL
from apps.people.roles.changes import create_role
from apps.playbooks.git import sources
from apps.playbooks.models import Playbook
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.client.playbooks.conftest import API, REMOTE_URL, WEB, commit, git, write
from tests.support.clients import make_api_client, sign_in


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
    assert playbook("push", "--publish").code == 0
    return api_file


def list_marked():
    return list(Playbook.objects.exclude(file_deleted_at=None).values_list("slug", flat=True))


def test_deletion_is_marked_once_and_not_pulled_back(playbook, deleted_file, rae):
    playbook("pull")
    playbook("push", "--publish")
    assert not deleted_file.exists()
    assert list_marked() == ["api"]
    assert Event.objects.filter(kind="playbook.file_deleted").count() == 1
    for url in ("/playbooks/", "/playbooks/api/"):
        assert "deleted in Git" in sign_in(rae, force=True).get(url).text


def test_only_a_new_commit_restores_the_file(playbook, deleted_file):
    git("checkout", "-qf", "HEAD~")
    assert playbook("push", "--publish").code == 0
    assert list_marked() == ["api"]
    git("checkout", "-qf", "main")
    commit(API, "api.yaml")
    playbook("push", "--publish")
    assert list_marked() == []


def test_unlinking_clears_the_mark(deleted_file, rae):
    sources.unlink(Playbook.objects.get(slug="api"), by=rae)
    assert list_marked() == []


def test_changed_slug_marks_the_old_playbook(playbook, api_file):
    commit(API.replace("slug: api", "slug: backend"), "api.yaml")
    playbook("push", "--publish")
    assert list_marked() == ["api"]


def test_renamed_file_is_not_marked(playbook, api_file):
    api_file.rename(api_file.with_name("backend.yaml"))
    commit()
    assert playbook("push", "--publish").code == 0
    assert list_marked() == []


def test_uncommitted_deletion_and_older_checkout_mark_nothing(playbook, api_file):
    commit()
    api_file.unlink()
    assert playbook("push", "--publish").code == 0
    git("checkout", "-qf", "HEAD~2")
    assert playbook("push", "--publish").code == 0
    assert list_marked() == []


def test_partial_rejected_and_empty_pushes_mark_nothing(playbook, api_file):
    api_file.unlink()
    commit()
    assert playbook("push", "--publish", "playbooks/web.yaml").code == 0
    broken_file = write(WEB + "unknown_field: 1\n")
    assert playbook("push", "--publish").code == 3
    broken_file.unlink()
    commit()
    assert playbook("push", "--publish").code == 2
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
    body = {"files": files, "repository": REMOTE_URL, "commit": "a" * 40, "deleted": ["api"], "publish": True, **fields}
    response = make_api_client(bot).post("/api/v1/playbook-files/pushes", body, content_type="application/json")
    assert response.status_code == 200
    assert list_marked() == []


def test_unstorable_slug_is_rejected(bot):
    body = {"files": [{"path": "web.yaml", "content": WEB}], "deleted": ["\0"]}
    response = make_api_client(bot).post("/api/v1/playbook-files/pushes", body, content_type="application/json")
    assert response.status_code == 422


@pytest.fixture(params=["editor", "write_scope"])
def draft_api(request, bot):
    """An API client that may save drafts but not retire a playbook."""
    if request.param == "write_scope":
        return make_api_client(bot, "write")
    role = create_role(
        bot.organisation, name="Editor", duties="", permission_codes=[EDIT_PLAYBOOKS, SEE_INTERNAL], by=SYSTEM
    )
    editor = PersonFactory(organisation=bot.organisation)
    assign_role(editor, role, by=SYSTEM)
    return make_api_client(editor)


def test_marking_requires_permission_to_publish(api_file, draft_api):
    files = [{"path": "playbooks/web.yaml", "content": WEB}]
    for publish, status in ((False, 200), (True, 403)):
        body = {"files": files, "repository": REMOTE_URL, "commit": "a" * 40, "deleted": ["api"], "publish": publish}
        response = draft_api.post("/api/v1/playbook-files/pushes", body, content_type="application/json")
        assert response.status_code == status
        assert list_marked() == []


def test_unlinking_a_marked_playbook_requires_permission_to_publish(deleted_file, draft_api):
    assert draft_api.delete("/api/v1/playbooks/api/source").status_code == 403
    assert draft_api.delete("/api/v1/playbooks/web/source").status_code == 200


@pytest.mark.parametrize("text", [API, API + "# Restored\n"], ids=["same", "edited"])
def test_restored_file_stays_marked_until_it_is_published(playbook, deleted_file, text):
    Playbook.objects.update(file_deleted_at=F("file_deleted_at") - timedelta(seconds=1))  # Git stores whole seconds
    commit(text, "api.yaml")
    assert playbook("push", "--force").code == 0
    assert list_marked() == ["api"]
    assert playbook("push", "--publish").code == 0
    assert list_marked() == []
    assert Event.objects.filter(kind="playbook.file_restored").count() == 1
