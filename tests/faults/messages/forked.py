"""The parts of the message campaign that use the database. Each runs in a zygote fork."""

from __future__ import annotations

from dataclasses import asdict, replace
from pathlib import Path
from typing import Any

from apps.accounts import lifecycle as accounts
from apps.accounts.models import Organisation, Person
from apps.communications.incidents.routes import create_route
from apps.deployments.models import Environment
from apps.incidents.models import Incident
from apps.notifications.models import Notification
from apps.people.on_call.rotations import set_rotation
from apps.playbooks import lifecycle as playbooks
from apps.status_pages.status_page import public_page
from apps.status_pages.subscribers import subscriptions
from apps.timeline.audit_log import SYSTEM
from apps.timeline.consumers import consume_events
from tests.detection.support.alert_state import connect
from tests.detection.support.alerts import create_rule
from tests.detection.support.large_alert_groups import AUTHORIZATION
from tests.faults.checks.disclosure import v14_notifications_sent_once
from tests.faults.checks.messages import v28_claimed_messages_arrive, v29_events_consumed_once
from tests.faults.collecting import collect, read_journal
from tests.faults.evidence import Email, Mailbox
from tests.faults.stage import ROLES
from tests.incidents.factories import create_production_environment
from tests.providers.factories import ConnectionFactory

PLAYBOOK = """
version: 1
slug: escalating
name: Escalating
approvals:
  all_of: [founder, client-success-lead]
  due_minutes: 30
  escalation_policy: [{minutes: 20, roles: [technical-lead]}]
steps:
  - {name: Turn the flags off, use: flags.flags_off, with: {flags: [alpha, beta]}}
"""
CHECKS = (v14_notifications_sent_once, v28_claimed_messages_arrive, v29_events_consumed_once)


def seed(*, mail_port: int, on_call_services: dict[str, list[str]]) -> dict[str, Any]:
    """Add to the rig's seed data. Return the mailboxes, and each organisation's alert source with its headers.

    `on_call_services` are created without a pager, by organisation, so that their alerts page the user on call.
    """
    mailboxes, sources = [], {}
    for slug, services in on_call_services.items():
        organisation = Organisation.objects.get(slug=slug)
        for service in services:
            create_production_environment(organisation, slug=service)
        environments = list(Environment.objects.filter(organisation=organisation))
        Incident.objects.filter(organisation=organisation).update(externally_visible=True)
        source = connect(environments[0], "alertmanager")
        sources[slug] = str(source.pk)
        for environment in environments:
            create_rule(environment, source, service=environment.service.slug)
        playbooks.publish(playbooks.create_draft(organisation, by=SYSTEM, content=PLAYBOOK), by=SYSTEM, comment="New")

        admin = accounts.add_person(
            organisation, email=f"admin@{slug}.example", name="Admin", roles=["admin"], by=SYSTEM
        )
        people = {name: Person.objects.get(organisation=organisation, name=name.capitalize()) for name in ROLES}
        set_rotation(organisation, by=admin, duty="primary", people=[people["success"]])
        set_rotation(organisation, by=admin, duty="secondary", people=[people["commander"]])
        mailboxes += [
            Mailbox(str(organisation.pk), person.email, str(person.pk), person.name, ROLES[name][0])
            for name, person in people.items()
        ]
        mailboxes += _add_followers(admin, environments, mail_port)
    consume_events()
    return {"mailboxes": [asdict(mailbox) for mailbox in mailboxes], "sources": sources, "alert_headers": AUTHORIZATION}


def _add_followers(admin: Person, environments: list[Environment], mail_port: int) -> list[Mailbox]:
    """Create a notification rule and a subscriber, which both get public updates by email."""
    organisation = admin.organisation
    rule, subscriber = (
        Mailbox(str(organisation.pk), f"{role}@{organisation.slug}.example", role=role)
        for role in ("rule", "subscriber")
    )
    mail = ConnectionFactory(
        organisation=organisation,
        provider="mail",
        base_url=f"127.0.0.1:{mail_port}",
        settings={"sender": "status@portal.example", "encryption": "none"},
        credentials={},
    )
    create_route(organisation, by=admin, name="Clients", audience="public", connection=mail, recipients=[rule.address])
    names = {environment.pk: environment.service.name for environment in environments}
    public_page.configure(organisation, by=admin, open=True, intro="", names=names, email_connection=mail)
    subscriptions.confirm(subscriptions.request_subscription(organisation, subscriber.address))
    # The subscription is confirmed already, and no event claims its confirmation email.
    Notification.objects.filter(connection=mail).update(state="given_up", next_attempt_at=None)
    return [rule, subscriber]


def judge(
    *, folder: str, healed_at: float, mailboxes: list[dict[str, str]], emails: list[dict[str, str]]
) -> dict[str, Any]:
    """Return the violations, and the kind of every audit event."""
    evidence = replace(
        collect(journal=read_journal(Path(folder, "simulators")), healed_at=healed_at),
        mailboxes=[Mailbox(**fields) for fields in mailboxes],
        emails=[Email(**fields) for fields in emails],
    )
    return {
        "violations": [asdict(violation) for check in CHECKS for violation in check(evidence)],
        "event_kinds": [event.kind for event in evidence.events],
    }
