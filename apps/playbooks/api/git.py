"""API for playbooks that are kept in Git: list their text, compare and push files, and unlink a playbook."""

from __future__ import annotations

from collections.abc import Sequence

from ninja import Query, Router
from pydantic import ConfigDict, Field

from apps.accounts.permissions import Principal
from apps.core.exceptions import InvalidInputError
from apps.playbooks import defaults, lifecycle, permissions
from apps.playbooks.api.git_schemas import (
    ComparedPlaybookFile,
    PlaybookComparisonResponse,
    PlaybookFileResponse,
    PlaybookFileStatus,
    PlaybookPushResponse,
    PushedPlaybookFile,
)
from apps.playbooks.api.schemas import (
    PlaybookResponse,
)
from apps.playbooks.git import push, sources
from apps.playbooks.git.comparison import Comparison, compare_files, find_latest_revisions, get_playbooks
from apps.playbooks.git.files import Checkout, PlaybookFile
from apps.playbooks.lifecycle.publication import Justifications
from apps.playbooks.models import Playbook
from apps.web import rest_api
from apps.web.requests import Request

router = Router(tags=["playbooks"])
MAX_FILES = 200


class PlaybookFileBody(rest_api.Body):
    """A playbook file. The optional fields are evidence that it includes the portal's changes."""

    model_config = ConfigDict(str_strip_whitespace=False)  # the text is stored exactly

    path: str = Field(min_length=1, max_length=500, description="Relative to the root of the repository.")
    content: str
    base_version: str | None = Field(None, max_length=100, description="The `version` that the file is based on.")
    last_push_hash: str | None = Field(
        None, max_length=64, description="The `source.text_hash` that the client saw, or empty if there was none."
    )
    contains_last_push: bool | None = Field(None, description="Whether the checkout's history includes that push.")
    has_uncommitted_changes: bool = False


class PlaybookFileSet(rest_api.Body):
    """Playbook files, and the Git checkout that they come from, if any."""

    files: list[PlaybookFileBody] = Field(min_length=1, max_length=MAX_FILES)
    repository: str = Field("", max_length=500, description="The repository's http or https URL.")
    commit: str = Field("", pattern=r"^([0-9a-f]{7,64})?$")
    committed_at: rest_api.Timestamp | None = None


class PlaybookPush(PlaybookFileSet):
    """A push. To publish, each new warning needs an entry in `reasons`, by its `key` or `code`, or else `reason`."""

    publish: bool = False
    force: bool = False
    comment: str = Field("", max_length=lifecycle.MAX_COMMENT_LENGTH)
    reason: str = ""
    reasons: dict[str, str] = Field(default_factory=dict)
    publish_drafts: list[str] = Field(
        default_factory=list,
        max_length=MAX_FILES,
        description="With `publish`: the slugs of the files to publish although they have an `external_draft`.",
    )
    deleted: list[str] = Field(
        default_factory=list,
        max_length=MAX_FILES,
        description="With `publish`: the slugs of the playbooks to mark as deleted, as `commit` lacks their files.",
    )


@router.get(
    "/playbook-files", response=rest_api.Page[PlaybookFileResponse], summary="List the latest text of each playbook"
)
def list_playbook_files(request: Request, listing: Query[rest_api.Listing]) -> rest_api.Page[PlaybookFileResponse]:
    """Returns the YAML of each playbook's latest draft, or else of its published revision, oldest playbook first."""
    permissions.may_read(rest_api.get_actor(request)).raise_if_denied()
    playbooks, cursor = rest_api.get_keyset_page(request, get_playbooks(request.organisation.pk))
    latest = find_latest_revisions(playbooks)
    items = [
        PlaybookFileResponse.from_model(playbook, latest[playbook.pk], request.organisation)
        for playbook in playbooks
        if playbook.pk in latest
    ]
    return rest_api.Page(items=items, next=cursor)


@router.post(
    "/playbook-files/comparison",
    response=PlaybookComparisonResponse,
    auth=rest_api.BearerAuth(is_read_only=True),
    summary="Validate playbook files and compare them with the portal",
)
def compare_playbook_files(request: Request, body: PlaybookFileSet) -> PlaybookComparisonResponse:
    """Returns each file's findings and what a push would do with it. Nothing is saved, so the read scope is enough."""
    permissions.may_read(request.actor).raise_if_denied()
    comparisons = compare_files(_read_files(body), _read_checkout(body), by=request.actor)
    return PlaybookComparisonResponse(
        files=[ComparedPlaybookFile.from_comparison(entry) for entry in comparisons],
        default_changes=_predict_default_changes(comparisons, request.actor),
    )


@router.post("/playbook-files/pushes", response=PlaybookPushResponse, summary="Push playbook files")
@rest_api.idempotent
def push_playbook_files(request: Request, body: PlaybookPush) -> PlaybookPushResponse:
    """Saves each changed file as a draft, and with `publish` publishes it or requests its review. All or nothing.

    A 409 (`push_conflict`) or 422 (`invalid_files`, `reasons_missing`) has the details in `files`.
    """
    accepted_scopes = [rest_api.ADMIN] if body.publish else [rest_api.WRITE, rest_api.ADMIN]
    rest_api.require_scope(request, *accepted_scopes)
    person = rest_api.require_person(request)
    justifications = Justifications(by_finding=body.reasons, default=body.reason)
    options = push.PushOptions(
        body.publish, body.force, body.comment, justifications, frozenset(body.publish_drafts), frozenset(body.deleted)
    )
    earlier_options = defaults.load_options(person)
    try:
        comparisons = push.push_files(_read_files(body), _read_checkout(body), options, by=person)
    except push.PushRejectedError as rejection:
        # Raise the same kind of error again, with the status of each file added.
        error = rejection.error
        files = [PlaybookFileStatus.from_comparison(entry).model_dump() for entry in rejection.comparisons]
        error_class = type(error)
        raise error_class(error.message, code=error.code, files=files) from rejection
    changes = defaults.list_changes(earlier_options, defaults.load_options(person), person) if body.publish else []
    return PlaybookPushResponse(
        files=[PushedPlaybookFile.from_comparison(entry) for entry in comparisons],
        default_changes=[
            *(change.describe("This push changed") for change in changes),
            *_predict_default_changes(comparisons, person),
        ],
    )


@router.delete("/playbooks/{slug}/source", response=PlaybookResponse, summary="Unlink a playbook from Git")
def unlink_playbook(request: Request, slug: str) -> PlaybookResponse:
    """The playbook and its revisions are kept. Returns 409 if it is not managed in Git."""
    rest_api.require_scope(request, rest_api.WRITE, rest_api.ADMIN)
    person = rest_api.require_person(request)
    playbook = rest_api.get_or_404(Playbook.objects.all(), request, slug=slug)
    if playbook.file_deleted_at:  # unlinking then lets the playbook start automatically again
        rest_api.require_scope(request, rest_api.ADMIN)
    return PlaybookResponse.from_model(sources.unlink(playbook, by=person))


def _predict_default_changes(comparisons: Sequence[Comparison], viewer: Principal) -> list[str]:
    """Say which defaults would change if the files were published. One that is already published changes none."""
    drafts = [
        defaults.PlaybookOption(entry.playbook or Playbook(slug=entry.definition.slug), entry.definition)
        for entry in comparisons
        if entry.definition and not entry.has_errors
    ]
    return [change.describe("Publishing would change") for change in defaults.predict_changes(drafts, viewer)]


def _read_checkout(body: PlaybookFileSet) -> Checkout:
    return Checkout(sources.clean_repository_url(body.repository), body.commit, body.committed_at)


def _read_files(body: PlaybookFileSet) -> Sequence[PlaybookFile]:
    paths = [file.path for file in body.files]
    for index, path in enumerate(paths):
        has_invalid_segment = any(segment in ("", ".", "..") for segment in path.split("/"))
        is_duplicate = path in paths[:index]
        if not path.isprintable() or has_invalid_segment or is_duplicate:
            raise InvalidInputError(
                "Each path must be unique, printable and relative to the repository. Nothing was changed.",
                field=f"files.{index}.path",
            )
    return [PlaybookFile(**file.model_dump()) for file in body.files]
