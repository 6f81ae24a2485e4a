"""Test data: two organisations with one object of every kind and least-privilege personas."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import timedelta
from typing import Any
from uuid import uuid4

from allauth.mfa.models import Authenticator
from django.conf import settings
from django.utils import timezone

from apps.accounts import grants, lifecycle
from apps.accounts.models import Organisation, Person, Role, Token
from apps.accounts.permission_codes import (
    ALL_PERMISSIONS,
    APPROVE,
    CHECK_OFF_ITEMS,
    COMMUNICATE,
    DECLARE,
    EDIT_PLAYBOOKS,
    FREEZE,
    OPERATE,
    PROPOSE,
    PUBLISH_PLAYBOOKS,
    REGISTER_DEPLOYMENTS,
    SEE,
    SEE_INTERNAL,
)
from apps.approvals.models import ApprovalRequest, BreakGlass, PendingAcknowledgement, Rule
from apps.approvals.requests.ballot import Ballot
from apps.checklists import lifecycle as checklists
from apps.communications.incidents.routes import create_route
from apps.deployments.freezes import lifting
from apps.deployments.freezes.lifecycle import start_freeze
from apps.deployments.models import Deployment, Environment, Reservation, ScheduleInput
from apps.deployments.scheduling.windows import plan_window
from apps.deployments.services import lifecycle as deployments
from apps.detection import pre_approvals
from apps.detection.models import Alert, AlertRule, IncidentDetection, Watch
from apps.drills.models import Calendar, Drill
from apps.incidents import lifecycle as incidents
from apps.incidents.impact import scope
from apps.incidents.models import Incident
from apps.incidents.timeline import notes
from apps.notifications.models import ChatAccount, Device, Notification
from apps.paging.lifecycle import PageCause, build_page
from apps.people.on_call import rotations
from apps.people.roles import directory_groups
from apps.playbooks import lifecycle as playbooks
from apps.playbooks.models import Playbook, Revision
from apps.postmortems.models import Postmortem, PostmortemRevision
from apps.providers.runners.lifecycle import create_runner
from apps.rollbacks import lifecycle as rollbacks
from apps.rollbacks import proposals
from apps.rollbacks.groups import lifecycle as groups
from apps.rollbacks.groups import proposals as group_proposals
from apps.runbook_import.lifecycle import create_from_upload
from apps.status_pages.maintenance.publishing import Announcement, publish
from apps.status_pages.models import Component, Outage, PendingUpdate, Subscription
from apps.status_pages.status_page import shared_links
from apps.status_pages.updates import approval
from apps.status_pages.updates.lifecycle import post_update
from apps.timeline.audit_log import SYSTEM
from apps.webhooks import lifecycle as webhooks
from tests.accounts.factories import PASSWORD, PersonFactory, TokenFactory
from tests.approvals.baseline import approve_configuration
from tests.databases.factories import create_no_database_record
from tests.deployments.factories import DeploymentFactory
from tests.drills.factories import create_drill_schedule
from tests.incidents.factories import create_production_environment
from tests.providers.factories import ConnectionFactory
from tests.security.actors import CLIENT

INTERNAL_PERMISSIONS = frozenset({SEE, SEE_INTERNAL})
# Persona → permissions. `removed` had every permission until being deactivated.
PERSONAS: dict[str, frozenset[str]] = {
    "newcomer": frozenset(),
    "stakeholder": frozenset({SEE}),
    "viewer": INTERNAL_PERMISSIONS,
    "responder": INTERNAL_PERMISSIONS | {DECLARE, CHECK_OFF_ITEMS, COMMUNICATE, REGISTER_DEPLOYMENTS},
    "requester": INTERNAL_PERMISSIONS | {PROPOSE},
    "approver": INTERNAL_PERMISSIONS | {APPROVE},
    "founder": INTERNAL_PERMISSIONS | {APPROVE},  # the second required approver; `approver` has already voted
    "operator": INTERNAL_PERMISSIONS | {OPERATE, FREEZE},
    "editor": INTERNAL_PERMISSIONS | {EDIT_PLAYBOOKS, PUBLISH_PLAYBOOKS},
    "admin": ALL_PERMISSIONS - {APPROVE, OPERATE, PROPOSE},
    "everything": ALL_PERMISSIONS,
    "removed": ALL_PERMISSIONS,
}
PLAYBOOK = """
version: 1
slug: {slug}
name: By hand
approvals: {{all_of: [approver, founder], due_minutes: 5}}
steps:
  - {{name: Put the previous version back by hand, human: Turn the key}}
messages:
  - {{name: Started, audience: internal, text: We are rolling back.}}
"""


@dataclass
class Tenant:
    """An organisation and its objects: `own` to its members, `foreign` to other users."""

    organisation: Organisation
    people: dict[str, Person]
    environment: Environment
    object_ids: dict[str, Any] = field(default_factory=dict)
    tokens: dict[str, Token] = field(default_factory=dict)
    sessions: dict[str, str] = field(default_factory=dict)
    pending_acknowledgements: dict[str, PendingAcknowledgement] = field(default_factory=dict)
    factors: dict[str, int] = field(default_factory=dict)

    def get_object_ids(self, persona: str) -> dict[str, Any]:
        """Return all object IDs, including this persona's token, pending acknowledgement and MFA factor."""
        return {
            **self.object_ids,
            "token": self.tokens[persona].pk,
            "debt": self.pending_acknowledgements[persona].pk,
            "factor": self.factors[persona],
        }


def build_tenant(slug: str) -> Tenant:
    """Create a fully populated tenant with unique names and IDs."""
    organisation = lifecycle.create_organisation(slug, name=slug.title(), by=SYSTEM, has_legacy_approval_defaults=True)
    for persona, permissions in PERSONAS.items():
        _ensure_role(organisation, persona, permissions)
    people = {
        persona: PersonFactory(
            organisation=organisation, name=persona.title(), email=f"{persona}@{slug}.example", roles=[persona]
        )
        for persona in PERSONAS
    }
    tenant = Tenant(organisation, people, create_production_environment(organisation, slug=f"{slug}-portal"))
    _populate(tenant, slug)
    tenant.tokens = {persona: TokenFactory(person=person) for persona, person in people.items()}
    tenant.sessions = {persona: _create_session(person) for persona, person in people.items()}
    # Factors come last, because the password sign-ins above would otherwise require 2FA.
    tenant.factors = {persona: _create_mfa_factor(person) for persona, person in people.items()}
    lifecycle.deactivate_person(people["removed"], by=SYSTEM)
    return tenant


def _create_session(person: Person) -> str:
    """Sign the person in with their password and return the session cookie's value."""
    CLIENT.cookies.clear()
    CLIENT.post("/accounts/login/", {"login": person.email, "password": PASSWORD})
    return CLIENT.cookies[settings.SESSION_COOKIE_NAME].value


def _ensure_role(organisation: Organisation, slug: str, permissions: frozenset[str]) -> None:
    """Create a role with exactly these permissions, or adjust the built-in role with that slug."""
    role = Role.objects.filter(organisation=organisation, slug=slug).first()
    role = role or Role(organisation=organisation, slug=slug, name=slug.title())
    role.group = role.group or grants.create_group(role)
    role.permission_codes = sorted(permissions)
    role.save()
    grants.sync_permissions([role])


def _populate(tenant: Tenant, slug: str) -> None:
    """Create one object of every kind in the tenant."""
    environment, people = tenant.environment, tenant.people
    good_deployment, bad_deployment = _create_releases(environment)
    environment.refresh_from_db()
    incident = incidents.declare(
        tenant.organisation,
        by=SYSTEM,
        title="Links fail",
        severity="P1",
        service=environment.service,
        environment=environment,
    )
    draft = playbooks.create_draft(tenant.organisation, by=SYSTEM, content=PLAYBOOK.format(slug=f"{slug}-by-hand"))
    revision = playbooks.publish(draft, by=SYSTEM, comment="For the test")
    second_draft = playbooks.create_draft(
        tenant.organisation, by=SYSTEM, content=PLAYBOOK.format(slug=f"{slug}-by-hand") + "\n"
    )
    proposal_input, plan = proposals.prepare(
        incident, by=people["requester"], revision=revision, target=good_deployment, inputs={}
    )
    rollback = proposals.propose(proposal_input, plan)
    rollbacks.vote_on_run(rollback, Ballot("approve", rollback.plan_hash), by=people["approver"])
    approval_request = _request_kill_switch_lift(tenant)
    tenant.pending_acknowledgements = {
        persona: _create_pending_acknowledgement(approval_request, person) for persona, person in people.items()
    }
    due_at = timezone.now() + timedelta(hours=1)
    checklist = checklists.create_checklist(incident, uuid4(), "After", [{"text": "Look", "due_at": due_at}], by=SYSTEM)
    freeze = start_freeze(
        tenant.organisation,
        by=people["operator"],
        stops="deployments",
        scope="environment",
        service=environment.service,
        environment=environment,
        reason="Hold",
    )
    scheduled_freeze = start_freeze(
        tenant.organisation,
        by=people["operator"],
        stops="deployments",
        scope="environment",
        environment=environment,
        reason="Holiday",
        schedule=ScheduleInput(starts_at=timezone.now() + timedelta(days=365)),
    )
    connection = ConnectionFactory(
        organisation=tenant.organisation,
        provider="vercel",
        base_url="http://127.0.0.1:9",
        settings={"project_id": "prj_1"},
        credentials={"token": "t", "webhook_secret": "a-webhook-secret"},
    )
    # Keys are object kinds for URL parameters: "question" is an open approval request, "answered" one that the approver
    # has voted on, and "glass" a break-glass session.
    tenant.object_ids = {
        "person": people["viewer"].pk,
        "somebody": people["responder"].pk,
        "role": "viewer",
        "service": environment.service.slug,
        "environment": environment.name,
        "environment_id": environment.pk,
        "deployment": good_deployment.pk,
        "bad_deployment": bad_deployment.pk,
        "freeze": freeze.pk,
        "scheduled_freeze": scheduled_freeze.pk,
        "incident": incident.pk,
        "rollback": rollback.pk,
        **_create_rollback_group(tenant, incident, revision),
        "question": approval_request.pk,
        "answered": rollback.approval_request_id,
        "glass": _create_break_glass(tenant).pk,
        **_create_pending_update(tenant, incident),
        **_create_communications(tenant, incident),
        **_create_signals(tenant, incident, second_draft.playbook),
        **_create_drill_and_postmortem(tenant, incident, second_draft.playbook),
        "schema_exemption": create_no_database_record(environment, people["everything"]).pk,
        "organisation": slug,
        "part": "about",
        "invitation": _create_invitation(people["viewer"]).pk,
        "question_hash": approval_request.content_hash,
        **_create_schedules(tenant),
        "duty": "primary",
        "severity": "P1",
        "item": checklist.items.first().pk,
        "connection": connection.pk,
        "runner": create_runner(tenant.organisation, by=SYSTEM, name="web-1", environments=["production"])[0].pk,
        **_create_webhook(people["admin"]),
        "playbook": second_draft.playbook.slug,
        "draft": second_draft.number,
        "plan_hash": rollback.plan_hash,
        "position": 1,
        "provider": "vercel",
        "service_token": TokenFactory(person=None, organisation=tenant.organisation, scopes=["read"]).pk,
        "mapping": directory_groups.add_mapping(
            tenant.organisation,
            group="deciders",
            role=Role.objects.get(organisation=tenant.organisation, slug="viewer"),
            by=SYSTEM,
        ).pk,
    }


def _create_rollback_group(tenant: Tenant, incident: Incident, revision: Revision) -> dict[str, Any]:
    """Propose a rollback of two more environments of the service, which the approver has approved."""
    drafts = []
    for stage, name in enumerate(("eu", "us"), start=1):
        environment = deployments.create_environment(tenant.environment.service, by=SYSTEM, name=name)
        target, _ = _create_releases(environment)
        environment.refresh_from_db()
        scope.add_environments(incident, [environment], by=SYSTEM)
        # Not `group_proposals.prepare`: its threads would not see the rows of the test's transaction.
        prepared = proposals.prepare(
            incident,
            by=tenant.people["requester"],
            revision=revision,
            target=target,
            inputs={},
            environment=environment,
        )
        drafts.append(group_proposals.MemberDraft(stage, *prepared))
    group = group_proposals.propose(drafts)
    groups.vote_on_group(group, Ballot("approve", group.plan_hash), by=tenant.people["approver"])
    return {"rollback_group": group.pk, "group_plan_hash": group.plan_hash}


def _create_invitation(person: Person) -> Person:
    """Invite the person to a second organisation."""
    other_organisation = lifecycle.create_organisation(f"{person.organisation.slug}-guests", name="Guests", by=SYSTEM)
    inviter = PersonFactory(organisation=other_organisation, roles=["admin"])
    return lifecycle.add_person(other_organisation, email=person.email, by=inviter)


def _create_webhook(owner: Person) -> dict[str, Any]:
    """Create an endpoint and a delivery that is not due, so that nothing is sent."""
    endpoint = webhooks.create("http://127.0.0.1:9/events", ["rollback.superseded"], by=owner).endpoint
    delivery = webhooks.send_test(endpoint, by=owner)
    endpoint.deliveries.update(next_attempt_at=None)
    return {"webhook_endpoint": endpoint.pk, "webhook_delivery": delivery.pk}


def _create_schedules(tenant: Tenant) -> dict[str, Any]:
    """Put the viewer on call, reserve an environment for the responder and plan a release window."""
    now, people, environment = timezone.now(), tenant.people, tenant.environment
    in_one_hour = now + timedelta(hours=1)
    rotation = rotations.set_rotation(tenant.organisation, by=SYSTEM, duty="primary", people=[people["viewer"]])
    assert rotation
    override = rotations.create_override(
        rotation, by=SYSTEM, person=people["approver"], starts_at=now, ends_at=in_one_hour
    )
    reservation = Reservation.objects.create(
        organisation=tenant.organisation,
        environment=environment,
        person=people["responder"],
        reason="A drill",
        until=in_one_hour,
    )
    window = plan_window(environment, by=SYSTEM, name="A release", starts_at=now, ends_at=in_one_hour)
    # Keys are object kinds for URL parameters: "cover" is the on-call override, "occupancy" the reservation.
    return {"cover": override.pk, "occupancy": reservation.pk, "window": window.pk}


def _request_kill_switch_lift(tenant: Tenant) -> ApprovalRequest:
    """Create an approval request that has only the generic page: lifting the organisation's kill switch."""
    actor = tenant.people["operator"]
    kill_switch = start_freeze(tenant.organisation, by=actor, stops="rollbacks", scope="organisation", reason="Hold")
    return lifting.request_lift(kill_switch, by=actor, reason="Resolved")


def _create_pending_acknowledgement(approval_request: ApprovalRequest, person: Person) -> PendingAcknowledgement:
    due_at = timezone.now() + timedelta(hours=1)
    return PendingAcknowledgement.objects.create(
        organisation=person.organisation,
        approval_request=approval_request,
        person=person,
        reason="A rule says so",
        due_at=due_at,
    )


def _create_mfa_factor(person: Person) -> int:
    return Authenticator.objects.create(user=person.user, type=Authenticator.Type.TOTP, data={}).pk


def _create_break_glass(tenant: Tenant) -> BreakGlass:
    """Open a break-glass session for a person who is not a persona, then disable break-glass again."""
    now, organisation = timezone.now(), tenant.organisation
    Organisation.objects.filter(pk=organisation.pk).update(break_glass_allowed=True)
    approve_configuration()
    operator = PersonFactory(organisation=organisation, roles=["operator"])
    break_glass = BreakGlass.objects.create(
        organisation=organisation,
        person=operator,
        environment=tenant.environment,
        reason="Nobody answered",
        opened_at=now,
        ends_at=now + timedelta(minutes=30),
    )
    Organisation.objects.filter(pk=organisation.pk).update(break_glass_allowed=False)
    return break_glass


def _create_pending_update(tenant: Tenant, incident: Incident) -> dict[str, Any]:
    """Create an approval rule for external updates and an update by the responder that awaits approval."""
    requirement = {"any_of": ["approver"], "needed": 1}
    rule = Rule.objects.create(
        organisation=tenant.organisation,
        name="Words",
        kinds=[approval.UPDATE_REQUEST_KIND],
        required_approvers=requirement,
    )
    update_fields = {"audience": "stakeholder", "phase": "investigating", "text": "We look."}
    policy_decision = approval.get_required_approval(incident, "stakeholder")
    approval_request = approval.request_approval(
        incident,
        update_fields,
        by=tenant.people["responder"],
        next_update_minutes=None,
        policy_decision=policy_decision,
    )
    return {"rule": rule.pk, "waiting": PendingUpdate.objects.get(approval_request=approval_request).pk}


def _create_communications(tenant: Tenant, incident: Incident) -> dict[str, Any]:
    """Create a note with an attachment, an update and its route, a shared link and a document."""
    actor, superuser = tenant.people["responder"], tenant.people["everything"]
    note = notes.add_note(incident, by=actor, text="Seen", files=[notes.UploadedAttachment("log.txt", b"error")])
    chat = ConnectionFactory(
        organisation=tenant.organisation,
        provider="slack",
        base_url="http://127.0.0.1:9",
        settings={"channel": "incidents"},
        credentials={"bot_token": "t"},
    )
    route_fields = {"name": "Partners", "audience": "internal", "timing": "by_hand", "connection": chat}
    route = create_route(tenant.organisation, by=superuser, **route_fields)
    update = post_update(incident, by=actor, audience="internal", text="We look.")
    document = create_from_upload(
        tenant.organisation, by=superuser, data=b"# Rollback\n\n1. Put the previous version back\n", name="a.md"
    )
    account = ChatAccount.objects.create(
        organisation=tenant.organisation,
        person=actor,
        secret_fingerprint="s",
        team="T",
        account="U",
        name="responder",
        connection_name="Chat",
        token_nonce="t",
        expires_at=timezone.now() + timedelta(days=1),
    )
    device = Device.objects.create(
        organisation=tenant.organisation,
        person=actor,
        name="Phone",
        endpoint="https://push.example/1",
        public_key="k",
        secret="s",
    )
    message = Notification.objects.create(
        organisation=tenant.organisation,
        person=actor,
        delivery_channel="phone",
        device=device,
        deduplication_key="test",
        text="Look",
        scope_ids=[],
        link_url=incident.get_absolute_url(),
        state="delivered",
    )
    page = build_page(incident, PageCause("test", "P1", "Down", incident.environment, sender=incident.declared_by))
    page.save()
    component = Component.objects.create(
        organisation=tenant.organisation, environment=tenant.environment, name="The portal"
    )
    starts_at = timezone.now() + timedelta(days=1)
    announcement = Announcement("Upgrade", "", starts_at, starts_at + timedelta(hours=1), (component.pk,))
    times = dict.fromkeys(("since", "until", "checked_at"), timezone.now())
    return {
        "outage": Outage.objects.create(organisation=tenant.organisation, environment=tenant.environment, **times).pk,
        "maintenance": publish(tenant.organisation, announcement, by=actor).pk,
        "chat_account": account.pk,
        "device": device.pk,
        "push_app": "pushover",
        "message": message.pk,
        "on_call_page": page.pk,
        "note": note.pk,
        "file": note.attachments.get().pk,
        "route": route.pk,
        "update": update.pk,
        "link": shared_links.create_link(incident, by=actor, audience="public").pk,
        "document": document.pk,
        "subscription": Subscription.objects.create(
            organisation=tenant.organisation, email="a@b.example", requested_at=timezone.now()
        ).pk,
    }


def _create_signals(tenant: Tenant, incident: Incident, playbook: Playbook) -> dict[str, Any]:
    """Create a playbook watch, a pre-approval request for it, an alert rule and an alert."""
    scope = {"organisation": tenant.organisation, "environment": tenant.environment}
    watch = Watch.objects.create(
        **scope, playbook=playbook, severity="P1", person=tenant.people["requester"], next_check_at=timezone.now()
    )
    pre_approvals.request_approval(watch, by=tenant.people["requester"], days=7, every_minutes=60)
    IncidentDetection.objects.create(
        organisation=tenant.organisation, incident=incident, description="High error rate", severity="P1"
    )
    rule = AlertRule.objects.create(**scope, severity="P1", labels={"a": "b"})
    source = ConnectionFactory(
        organisation=tenant.organisation, name="Monitor", provider="webhook", credentials={"webhook_secret": "s" * 32}
    )
    alert = Alert.objects.create(
        **scope, connection=source, key="1", title="Errors", rule=rule, incident=incident, ended_at=timezone.now()
    )
    return {"watch": watch.pk, "alert_rule": rule.pk, "alert": alert.pk, "webhook_connection": source.pk}


def _create_drill_and_postmortem(tenant: Tenant, incident: Incident, playbook: Playbook) -> dict[str, Any]:
    """Create a drill, a drill calendar for the viewer and a postmortem of the open incident."""
    viewer, owner_fields = tenant.people["viewer"], {"organisation": tenant.organisation}
    postmortem = Postmortem.objects.create(**owner_fields, incident=incident)
    PostmortemRevision.objects.create(**owner_fields, postmortem=postmortem, number=1, author=viewer)
    return {
        "drill": Drill.objects.create(**owner_fields, playbook=playbook, day=timezone.localdate()).pk,
        "drill_schedule": create_drill_schedule(playbook, tenant.environment, tenant.people["requester"]).pk,
        "calendar": Calendar.objects.create(**owner_fields, author=viewer, name="Phone").pk,
        # Values for URL parameters: "notice" is the time-to-detect metric, and "people" is a picker.
        "measure": "notice",
        "picker": "people",
    }


def _create_releases(environment: Environment) -> tuple[Deployment, Deployment]:
    """Return (a known good release from four days ago, the current release from an hour ago)."""
    good_deployment = DeploymentFactory(
        environment=environment, version="v1", reference="dpl_1", hours_ago=96, good=True
    )
    return good_deployment, DeploymentFactory(environment=environment, version="v2", reference="dpl_2", hours_ago=1)
