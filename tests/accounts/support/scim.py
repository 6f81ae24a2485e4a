"""A SCIM client that acts as the identity provider, and helpers for the approvals that it requests."""

from django.test import Client

from apps.accounts.models import Person, Role
from apps.approvals.models import ApprovalRequest
from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.lifecycle import cast_vote
from apps.people.roles import directory_groups
from apps.people.scim import tokens
from apps.timeline.audit_log import SYSTEM

USER_SCHEMA = "urn:ietf:params:scim:schemas:core:2.0:User"
GROUP_SCHEMA = "urn:ietf:params:scim:schemas:core:2.0:Group"
ENTERPRISE_SCHEMA = "urn:ietf:params:scim:schemas:extension:enterprise:2.0:User"
PATCH_SCHEMA = "urn:ietf:params:scim:api:messages:2.0:PatchOp"
SETTINGS_PATH = "/people/provisioning/"


class IdentityProvider:
    def __init__(self, owner):
        self.secret = tokens.create_token(by=owner).secret
        self.client = Client(headers={"Authorization": f"Bearer {self.secret}"}, enforce_csrf_checks=True)

    def send(self, method, path, body=None, status=200):
        """Send a request, check its status and format, and return the JSON body."""
        options = {} if method == "get" else {"content_type": "application/scim+json; charset=utf-8"}
        response = getattr(self.client, method)(f"/scim/v2/{path}", body or "", **options)
        assert response.status_code == status, response.content
        assert response["Content-Type"] == "application/scim+json"
        if status >= 400:
            assert response.json()["schemas"] == ["urn:ietf:params:scim:api:messages:2.0:Error"]
            assert response.json()["status"] == str(status)
        return response.json() if response.content else None

    def find_ids(self, endpoint, expression):
        return [resource["id"] for resource in self.send("get", endpoint, {"filter": expression})["Resources"]]

    def create_user(self, user_name, **attributes):
        body = {"schemas": [USER_SCHEMA], "userName": user_name, **attributes}
        return Person.objects.get(pk=self.send("post", "Users", body, 201)["id"])

    def create_group(self, name, *people, **attributes):
        body = {"schemas": [GROUP_SCHEMA], "displayName": name, "members": to_members(*people), **attributes}
        return self.send("post", "Groups", body, 201)["id"]

    def patch_user(self, person, *operations, status=200):
        body = self.send("patch", f"Users/{person.pk}", {"schemas": [PATCH_SCHEMA], "Operations": operations}, status)
        person.refresh_from_db()
        return body

    def patch_group(self, group_id, *operations, status=204):
        self.send("patch", f"Groups/{group_id}", {"schemas": [PATCH_SCHEMA], "Operations": operations}, status)


def replace(path, value):
    return {"op": "Replace", "path": path, "value": value}


def replace_email(address):
    return replace('emails[type eq "work"].value', address)


def to_members(*people):
    return [{"value": str(person.pk)} for person in people]


def map_group(organisation, group, slug):
    role = Role.objects.get(organisation=organisation, slug=slug)
    return directory_groups.add_mapping(organisation, group=group, role=role, by=SYSTEM)


def get_role_slugs(person):
    return set(person.roles.values_list("slug", flat=True))


def get_open_requests():
    return ApprovalRequest.objects.filter(state="open")


def vote(person, decision="approve"):
    """Vote on the only open request."""
    approval_request = get_open_requests().get()
    cast_vote(approval_request, Ballot(decision, approval_request.content_hash, note="Checked"), by=person)


def deprovision(person, *, admin):
    IdentityProvider(admin).patch_user(person, replace("active", "False"))
