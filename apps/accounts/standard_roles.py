"""The default roles of every organisation, with their duties and permissions."""

from __future__ import annotations

from dataclasses import dataclass

from apps.accounts.permission_codes import (
    ALL_PERMISSIONS,
    APPROVE,
    APPROVE_DESTRUCTION,
    APPROVE_RESTORES,
    CHECK_OFF_ITEMS,
    COMMUNICATE,
    DECLARE,
    EDIT_PLAYBOOKS,
    FREEZE,
    OPERATE,
    PROPOSE,
    PUBLISH_PLAYBOOKS,
    QUERY_DATABASES,
    REGISTER_DEPLOYMENTS,
    SEE,
    SEE_INTERNAL,
)


@dataclass(frozen=True)
class StandardRole:
    """The template of a role that is created for each new organisation."""

    slug: str
    name: str
    duties: str
    permissions: frozenset[str]


ADMINISTRATOR = "admin"
STAKEHOLDER = "stakeholder"

INTERNAL_PERMISSIONS = frozenset({SEE, SEE_INTERNAL, DECLARE, CHECK_OFF_ITEMS})
RESPONDER_PERMISSIONS = INTERNAL_PERMISSIONS | {PROPOSE, OPERATE, QUERY_DATABASES, FREEZE, REGISTER_DEPLOYMENTS}
APPROVER_PERMISSIONS = INTERNAL_PERMISSIONS | {APPROVE, APPROVE_DESTRUCTION, FREEZE, COMMUNICATE}

STANDARD_ROLES: tuple[StandardRole, ...] = (
    StandardRole(
        ADMINISTRATOR,
        "Administrator",
        "Looks after people, services and connections. Does not vote.",
        ALL_PERMISSIONS - {APPROVE, APPROVE_RESTORES, APPROVE_DESTRUCTION},
    ),
    StandardRole(
        "incident-commander",
        "Incident Commander",
        "Leads the response: judges severity, proposes or approves the rollback, keeps everybody told.",
        RESPONDER_PERMISSIONS | APPROVER_PERMISSIONS,
    ),
    StandardRole(
        "technical-lead",
        "Technical Lead",
        "Knows the release: finds the cause, chooses the target, carries out and proves the rollback.",
        RESPONDER_PERMISSIONS | {APPROVE, EDIT_PLAYBOOKS},
    ),
    StandardRole(
        "reliability-partner",
        "Reliability Partner",
        "Owns the playbooks, the drills and the lessons.",
        RESPONDER_PERMISSIONS | {APPROVE, EDIT_PLAYBOOKS, PUBLISH_PLAYBOOKS},
    ),
    StandardRole(
        "security-specialist",
        "Security Specialist",
        "Judges what an incident and a rollback mean for data and access.",
        INTERNAL_PERMISSIONS | {PROPOSE, APPROVE, APPROVE_RESTORES, APPROVE_DESTRUCTION, FREEZE},
    ),
    StandardRole(
        "founder",
        "Founder",
        "Approves a rollback for the business.",
        APPROVER_PERMISSIONS,
    ),
    StandardRole(
        "client-success-lead",
        "Client Success Lead",
        "Approves a rollback for the clients, and tells them.",
        APPROVER_PERMISSIONS - {FREEZE},
    ),
    StandardRole(
        "engineering-lead",
        "Engineering Lead",
        "Approves P1 rollbacks and sees them through.",
        RESPONDER_PERMISSIONS | APPROVER_PERMISSIONS | {EDIT_PLAYBOOKS, PUBLISH_PLAYBOOKS},
    ),
    StandardRole(
        "cto",
        "CTO",
        "Approves every restore of a database.",
        RESPONDER_PERMISSIONS | APPROVER_PERMISSIONS | {APPROVE_RESTORES, PUBLISH_PLAYBOOKS},
    ),
    StandardRole(
        "on-call-engineer",
        "On-Call Engineer",
        "Is called first, and may roll back at once where the rule says so.",
        RESPONDER_PERMISSIONS | {APPROVE},
    ),
    StandardRole(
        "engineering-manager",
        "Engineering Manager",
        "Is called when the on-call engineer does not answer.",
        RESPONDER_PERMISSIONS | APPROVER_PERMISSIONS,
    ),
    StandardRole(
        "human-owner",
        "Human Owner",
        "Answers for the production system, and authorises every rollback of it.",
        RESPONDER_PERMISSIONS | APPROVER_PERMISSIONS,
    ),
    StandardRole(
        "team-lead",
        "Team Lead",
        "Leads a team with access to production.",
        RESPONDER_PERMISSIONS | {APPROVE},
    ),
    StandardRole(
        "governance-liaison",
        "Governance Liaison",
        "Owns the rollback documents and reviews them each quarter.",
        INTERNAL_PERMISSIONS | {EDIT_PLAYBOOKS, PUBLISH_PLAYBOOKS},
    ),
    StandardRole(
        "auditor",
        "Auditor",
        "Reads the whole record and changes nothing.",
        frozenset({SEE, SEE_INTERNAL}),
    ),
    StandardRole(  # for agencies, clients and colleagues who only follow
        STAKEHOLDER,
        "Stakeholder",
        "Follows the status timeline.",
        frozenset({SEE}),
    ),
)
