"""The link between a playbook and its file in Git: repository URLs, text comparison, and unlinking."""

from __future__ import annotations

import hashlib
import re
from urllib.parse import urlsplit

from django.db import transaction

from apps.accounts.models import Person
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.playbooks import events, lifecycle, permissions
from apps.playbooks.models import GitSource, Playbook, Revision
from apps.timeline.audit_log import record_event

SHORT_COMMIT_LENGTH = 7
HOST_RE = re.compile(r"[\w.:\[\]-]+")


def find_source(playbook: Playbook) -> GitSource | None:
    """Return the playbook's source, or None if it is not managed in Git."""
    return getattr(playbook, "git_source", None)


def hash_text(content: str) -> str:
    """Return the SHA-256 of normalised playbook text, ignoring final newlines. The CLI computes the same hash."""
    return hashlib.sha256(content.rstrip("\n").encode()).hexdigest()


def is_same_text(first: str, second: str) -> bool:
    return first.rstrip("\n") == second.rstrip("\n")


def get_version(revision: Revision) -> str:
    """Return an opaque value that changes with every save, even one that restores earlier text."""
    return f"{revision.pk}:{revision.edits}"


def has_portal_changes(source: GitSource, latest: Revision) -> bool:
    """Return True if the latest revision was edited in the portal since the last Git push, which `source` records."""
    if is_same_text(latest.content, source.content):
        return False
    # Discarding the pushed draft is not an edit. It leaves the revision that was published at the time of the push.
    was_draft_discarded = latest.number == source.published_number
    return not was_draft_discarded


def clean_repository_url(url: str) -> str:
    """Return the web URL without credentials, query or `.git`.

    Raises `InvalidInputError`, whose message omits the URL because it may contain credentials.
    """
    if not url:
        return ""
    error = InvalidInputError("The repository must be an http or https URL. Nothing was changed.", field="repository")
    try:
        parts = urlsplit(url)
        port = parts.port  # raises ValueError if it is invalid
    except ValueError:
        raise error from None

    _credentials, _, address = parts.netloc.rpartition("@")
    host = address.lower()
    has_valid_host = port != 0 and HOST_RE.fullmatch(host)
    if parts.scheme not in {"http", "https"} or not has_valid_host or not url.isprintable():
        raise error
    path = parts.path.rstrip("/").removesuffix(".git")
    return f"{parts.scheme}://{host}{path}"


def is_same_repository(source: GitSource, url: str) -> bool:
    """Compare repositories without their hosts, which can differ between SSH and HTTPS remotes."""
    return bool(url) and urlsplit(source.repository).path.casefold() == urlsplit(url).path.casefold()


def describe_source(source: GitSource) -> str:
    """Return a phrase such as "playbooks/web.yaml in acme/operations at 1a2b3c4"."""
    repository = f" in {source.repository_name}" if source.repository else ""
    commit = f" at {source.commit[:SHORT_COMMIT_LENGTH]}" if source.commit else ""
    changes = " with uncommitted changes" if source.has_uncommitted_changes else ""
    return f"{source.path}{repository}{commit}{changes}"


@transaction.atomic
def unlink(playbook: Playbook, *, by: Person) -> Playbook:
    """Stop managing the playbook in Git. Its revisions are kept. Raises `ForbiddenError` or `ApplicationError`."""
    permissions.may_edit(by, playbook).raise_if_denied()
    playbook = lifecycle.lock_playbook(playbook)
    if playbook.file_deleted_at:
        # Deleting its file in Git stopped it from starting automatically. Only a publisher may lift that block.
        permissions.may_publish(by, playbook).raise_if_denied()
    source = GitSource.objects.filter(playbook=playbook).first()
    if source is None:
        raise ApplicationError(f"{playbook.name} is not managed in Git. Nothing was changed.", code="not_linked")
    record_event(events.UNLINKED, playbook, by=by, playbook=playbook.name, source=describe_source(source))
    source.delete()
    playbook.file_deleted_at = None
    playbook.save(update_fields=["file_deleted_at"])
    return playbook
