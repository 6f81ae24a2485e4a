"""Connects scim2-server, which implements the protocol, to the user and group stores."""

from __future__ import annotations

from typing import Any, Protocol

import scim2_models as scim
from django.db import DataError, transaction
from django.db.models import Q, QuerySet
from django.http import HttpRequest
from scim2_server.conditions import Conditions
from scim2_server.handler import ScimHandler
from scim2_server.requests import ScimRequest
from scim2_server.responses import ScimResponse
from scim2_server.service import ScimService
from scim2_server.storage import ScimStorage, SearchPage

from apps.accounts.models import ScimDirectory, Token
from apps.core.api.problems import UnauthenticatedError
from apps.people import provisioning
from apps.people.scim.groups import GroupStore, apply_group_patch
from apps.people.scim.resources import EnterpriseUser, Group, User, UserResource, parse_id, translate_filter
from apps.people.scim.tokens import INVALID_TOKEN_MESSAGE
from apps.people.scim.users import UserStore

MAX_PAGE_SIZE = 200
BEARER_SCHEME = scim.AuthenticationScheme(
    type=scim.AuthenticationScheme.Type.oauthbearertoken, name="Bearer token", description="The SCIM token."
)
CONFIG = scim.ServiceProviderConfig(
    patch=scim.Patch(supported=True),
    filter=scim.Filter(supported=True, max_results=MAX_PAGE_SIZE),
    bulk=scim.Bulk(supported=False, max_operations=0, max_payload_size=0),
    change_password=scim.ChangePassword(supported=False),
    sort=scim.Sort(supported=False),
    etag=scim.ETag(supported=False),
    authentication_schemes=[BEARER_SCHEME],
)
# Entra ID sends its own schemas, names what to remove in `value`, and adds values through filters that match nothing.
POLICY = scim.ScimPolicy(
    unknown=scim.ScimPolicy.Unknown.ignore,
    remove_value_as_filter=scim.ScimPolicy.RemoveValue.apply,
    unmatched_path_filter=scim.ScimPolicy.UnmatchedPathFilter.create,
)
RESOURCE_TYPES = [scim.ResourceType.from_resource(UserResource), scim.ResourceType.from_resource(Group)]


class Service(ScimService):
    """The protocol, with our own handling of member changes."""

    def apply_patch(
        self, current: scim.Resource[Any], patch_op: scim.PatchOp[Any], conditions: Conditions
    ) -> scim.Resource[Any] | None:
        """Patch a resource. Groups bypass the library, whose member matching is slow and misses some removals."""
        if not isinstance(current, Group):
            return super().apply_patch(current, patch_op, conditions)
        self.check_preconditions(current, "PATCH", conditions)
        apply_group_patch(current, patch_op)
        return current


SERVICE = Service(scim.ScimProvider([User, EnterpriseUser, Group], RESOURCE_TYPES, CONFIG, POLICY))


class Store(Protocol):
    """What `UserStore` and `GroupStore` have in common."""

    def get_queryset(self) -> QuerySet[Any]: ...
    def match_attribute(self, path: str, value: str) -> Q | None: ...
    def to_resource(self, row: Any, /) -> scim.Resource[Any]: ...
    def create(self, resource: Any) -> Any: ...
    def update(self, row: Any, resource: Any, /) -> None: ...
    def delete(self, row: Any, /) -> None: ...


class DirectoryStorage(ScimStorage):
    """One organisation's resources. Writes hold the organisation lock, so `expected_version` is not needed."""

    def __init__(self, directory: ScimDirectory) -> None:
        self.directory = directory

    def get(self, resource_type: scim.ResourceType, resource_id: str, **options: Any) -> scim.Resource[Any]:
        store = self._get_store(resource_type, options.get("response_parameters"))
        return store.to_resource(_get_row(store, resource_id))

    def search(self, resource_types: list[scim.ResourceType], search_request: Any, **options: Any) -> SearchPage:
        """Return one page of matches. With several resource types, it is a slice of their concatenated results."""
        total = 0
        resources: list[scim.Resource[Any]] = []
        for resource_type in resource_types:
            store = self._get_store(resource_type, search_request)
            rows = store.get_queryset().order_by("pk")
            if search_request.filter:
                rows = rows.filter(translate_filter(search_request.filter.ast, store.match_attribute))
            row_count = rows.count()
            page_offset = search_request.start_index - 1  # SCIM counts from 1
            start = max(page_offset - total, 0)  # so far, `total` counts the rows of the earlier types
            remaining_page_size = search_request.count - len(resources)
            stop = start + remaining_page_size
            if start < row_count:
                resources += [store.to_resource(row) for row in rows[start:stop]]
            total += row_count
        return SearchPage(total, resources)

    def create(self, resource_type: scim.ResourceType, resource: scim.Resource[Any]) -> scim.Resource[Any]:
        store = self._get_store(resource_type)
        row = store.create(resource)
        return store.to_resource(row)

    def update(
        self, resource_type: scim.ResourceType, resource: scim.Resource[Any], **options: Any
    ) -> scim.Resource[Any]:
        store = self._get_store(resource_type)
        row = _get_row(store, resource.id)
        store.update(row, resource)
        return store.to_resource(row)

    def delete(self, resource_type: scim.ResourceType, resource_id: str, **options: Any) -> None:
        store = self._get_store(resource_type)
        store.delete(_get_row(store, resource_id))

    def _get_store(
        self, resource_type: scim.ResourceType, parameters: scim.ResponseParameters[Any] | None = None
    ) -> Store:
        if resource_type.name == "User":
            return UserStore(self.directory)
        excluded_paths = parameters.excluded_attributes if parameters else None
        excludes_members = any(str(path) == "members" for path in excluded_paths or [])
        return GroupStore(self.directory, includes_members=not excludes_members)


def _get_row(store: Store, resource_id: str | None) -> Any:
    row = store.get_queryset().filter(pk=parse_id(resource_id)).first()
    if row is None:
        raise scim.NotFoundException(detail="Not found.")
    return row


def handle(request: HttpRequest, token: Token, *, base_url: str, path: str) -> ScimResponse:
    """Serve an authenticated request in one transaction, so that a failed one changes nothing."""
    query = {name: request.GET.get(name, "") for name in request.GET}
    if request.method == "PATCH" and path.startswith("Users/") and "attributes" not in query:
        # Entra ID expects a response body, but the library sends one only if the query includes or excludes an
        # attribute. Excluding the password, which is never returned anyway, forces a body.
        query.setdefault("excludedAttributes", "password")
    scim_request = ScimRequest(str(request.method), base_url, f"/{path}", query, request.headers, request.body)
    load_directory = provisioning.find_directory if request.method == "GET" else provisioning.lock_directory
    try:
        with transaction.atomic():
            directory = load_directory(token.organisation_id)
            if directory is None or directory.token != token or directory.token.revoked_at:
                raise UnauthenticatedError(INVALID_TOKEN_MESSAGE)  # revoked while this request waited for the lock
            return ScimHandler(SERVICE, DirectoryStorage(directory)).handle(scim_request)
    except scim.SCIMException as error:
        return SERVICE.error_response(error)
    except DataError, UnicodeEncodeError:
        detail = "A value is too long or contains an invalid character."
        return SERVICE.error_response(scim.InvalidValueException(detail=detail))
