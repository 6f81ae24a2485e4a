"""Seeds the demo from the simulators' data: organisations, people, services, history and an open incident.

Idempotent: existing data is left unchanged, except that the simulator URLs are updated.
"""

from __future__ import annotations

import secrets
from collections.abc import Iterable, Mapping
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

from django.conf import settings
from django.db import connection, transaction
from django.db.backends.base.base import BaseDatabaseWrapper
from django.db.backends.signals import connection_created
from django.utils import timezone

from apps.accounts import lifecycle as accounts
from apps.accounts.baseline_entries import EntryKind, Selector
from apps.accounts.dual_control import record_change
from apps.accounts.models import Organisation, Person, User
from apps.accounts.permission_codes import APPROVE_RESTORES
from apps.approvals.break_glass.rule import BreakGlassRule
from apps.approvals.break_glass.settings import set_rule
from apps.approvals.models import Rule
from apps.approvals.rules.standard_rules import create_missing_rules
from apps.demo import connections, practice_environment, scenarios, team_profiles
from apps.demo.access import PASSWORD_FILE, SIGN_INS_FILE, load_progress
from apps.demo.faults import get_simulators
from apps.demo.hashers import hash_shared_password
from apps.demo.history import verification
from apps.demo.history.probes import seed_probe_history
from apps.demo.history.replay import HistoryReplay
from apps.demo.history.schemas import backfill_schema_baselines
from apps.demo.history.services import MAIN_REGION, PROBE_INTERVAL_SECONDS, update_public_urls
from apps.demo.history.verification import Outage, verify_release
from apps.demo.profile_data import TEAM_PROFILES
from apps.demo.runner import enrol_runner
from apps.demo.simulator_info import SimulatorAccount, SimulatorInfo
from apps.demo.team_playbooks import publish_playbooks
from apps.demo.team_rules import BREAK_GLASS_TEAMS, CTO_FALLBACK_ROLES, FORMER_RULE_NAMES, SUBSTITUTES, TEAM_RULES
from apps.demo.teams import PHONE_PREFIXES, TEAMS, Team
from apps.demo.uptime import backfill_check_summaries
from apps.deployments.models import Deployment, Environment, MonitoringChange, ServiceComponent
from apps.deployments.services import lifecycle
from apps.deployments.services.trial_settings import TrialChange
from apps.detection.alerts import alert_rules
from apps.detection.monitors import watches
from apps.detection.response import wake
from apps.detection.response.loop import respond
from apps.incidents import lifecycle as incidents
from apps.incidents.models import Incident
from apps.paging.lifecycle import acknowledge
from apps.paging.models import Page
from apps.people.roles import changes
from apps.playbooks.models import Playbook
from apps.providers.models import Connection
from apps.releases.tracking.registration import register_deployment
from apps.status_pages.status_page import public_page
from apps.status_pages.subscribers.subscriptions import follow_incident
from apps.timeline.audit_log import SYSTEM
from apps.timeline.consumers import consume_events
from rollback_portal.instance import demo_progress
from rollback_portal.simulators import Simulators

MAIN_TEAM = TEAMS[0]
MAX_PREPARED_STATEMENTS = 2000
PROBE_HISTORY = timedelta(minutes=25)
REQUESTS_PER_ROUND = verification.REQUESTS_PER_SAMPLE
OUTAGE_DELAY = timedelta(minutes=3, seconds=40)
OUTAGE_FAILURE_PERCENT = 33
PASSWORD_WORDS = (
    "amber",
    "birch",
    "cedar",
    "delta",
    "ember",
    "fjord",
    "grove",
    "heron",
    "inlet",
    "juniper",
    "kelp",
    "larch",
)


def seed() -> None:
    """Create or complete the demo data. The simulators must be running at PORTAL_SIMULATORS_URL.

    In a new demo, the web server and workers start once the main team is complete.
    """
    if load_progress():  # a new embedded database, and a process that exits after seeding
        connection_created.connect(_tune_connection)
        connection.close()
    simulators = get_simulators()
    simulator_info = simulators.describe()
    password = get_or_create_password(settings.DATA_DIR)
    password_hash = hash_shared_password(password)
    for position, team in enumerate(TEAMS, start=1):
        if load_progress():
            demo_progress.save(settings.DATA_DIR, demo_progress.DemoProgress(team.name, position, len(TEAMS)))
        has_moved = False
        if organisation := Organisation.objects.filter(slug=team.slug).first():
            hosting_url = simulator_info["vercel"]["base_url"]
            has_moved = not Connection.objects.filter(organisation=organisation, base_url=hosting_url).exists()
            _update_team(team, organisation, simulator_info)
        else:
            staging_accounts = practice_environment.create_simulator_accounts(simulators, team)
            _seed_team(team, simulator_info, password_hash, staging_accounts)
        if team is MAIN_TEAM:
            _seed_history_and_incident(simulators)
            scenarios.renew_opening(is_outdated=has_moved)
            _write_sign_ins(settings.DATA_DIR, password)
        connections.check_new_connections(team)
        backfill_schema_baselines(team)


def _tune_connection(connection: BaseDatabaseWrapper, **kwargs: object) -> None:
    """Reuse query plans and do not wait for the disk. The tables are tiny, and a later commit flushes earlier ones."""
    connection.connection.prepared_max = MAX_PREPARED_STATEMENTS
    connection.connection.prepare_threshold = 1
    connection.connection.execute("SET plan_cache_mode = force_generic_plan")
    connection.connection.execute("SET synchronous_commit = off")
    # On a busy machine, a starting worker holds locks for longer than the default timeouts, which would stop the demo.
    connection.connection.execute("SET lock_timeout = 0")
    connection.connection.execute("SET statement_timeout = 0")


def get_or_create_password(data_dir: Path) -> str:
    """Return the demo password, generating it on first use and storing it in `data_dir` with mode 0600."""
    path = data_dir / PASSWORD_FILE
    if not path.exists():
        path.touch(mode=0o600)
        words = "-".join(secrets.choice(PASSWORD_WORDS) for _ in range(3))
        two_digit_number = secrets.randbelow(90) + 10
        path.write_text(f"{words}-{two_digit_number}\n")
    return path.read_text().strip()


@transaction.atomic
def _seed_team(
    team: Team, simulator_info: SimulatorInfo, password_hash: str, staging_accounts: Mapping[str, SimulatorAccount]
) -> None:
    """Create a demo team's organisation with its people, environments, playbooks and approval rules."""
    organisation = accounts.create_organisation(
        team.slug, name=team.name, by=SYSTEM, time_zone=team.time_zone, has_legacy_approval_defaults=True
    )
    people = {
        role: accounts.add_person(organisation, email=f"{role}@{team.slug}.example", name=name, roles=[role], by=SYSTEM)
        for role, name in team.people.items()
    }
    _assign_phone_numbers(team, people.values())
    User.objects.filter(people__organisation=organisation).update(password=password_hash)
    _grant_restore_approval(people)
    for role, substitute in SUBSTITUTES.get(team.slug, {}).items():
        changes.set_substitutes(people[role].roles.get(), [people[substitute]], by=SYSTEM)
    environment = _create_production(team, organisation, simulator_info)
    if staging_accounts:
        practice_environment.create_staging(team, environment, staging_accounts, simulator_info)
    team_profiles.apply_profile(organisation, environment, people)
    publish_playbooks(organisation)
    _create_approval_rules(organisation)
    if team.slug in BREAK_GLASS_TEAMS:
        set_rule(organisation, BreakGlassRule(enabled=True, covers_fix=True, covers_data_loss=True), by=SYSTEM)
    if team.slug == "pulse":  # this team demonstrates automatic incident detection
        _enable_signals(environment, people)


def _seed_history_and_incident(simulators: Simulators) -> None:
    """Give the main demo team its past activity, status page and open incident, unless that incident already exists.

    Creating the past activity is not atomic. If it was interrupted, it is left incomplete rather than repeated.
    """
    organisation = Organisation.objects.get(slug=MAIN_TEAM.slug)
    # Past incidents are backdated, so only the open one is newer than the organisation.
    if Incident.objects.filter(organisation=organisation, declared_at__gte=organisation.created_at).exists():
        return
    # Keyed by role, which is the local part of a demo user's email address.
    people = {person.email.partition("@")[0]: person for person in Person.objects.filter(organisation=organisation)}
    production = Environment.objects.filter(organisation=organisation, name=MAIN_REGION)
    main_environment = production.select_related("service", "live").get(service__slug=MAIN_TEAM.service.slug)
    # The team starts with one production environment, and replaying the history adds those of its other services.
    has_no_history = production.count() == 1
    if has_no_history:
        HistoryReplay(main_environment, people).run(simulators)
        enrol_runner(people["admin"], main_environment.connections.get(role="metrics").connection.base_url)
    with transaction.atomic():
        _open_status_page(production.select_related("service").order_by("service__name"), people["admin"])
        follow_incident(None, by=people["stakeholder"])
        _declare_incident(main_environment, people)
    scenarios.start_opening()
    for incident in Incident.objects.active().filter(organisation=organisation).select_related("environment"):
        _acknowledge_outage(incident.environment, people["incident-commander"])


def _acknowledge_outage(environment: Environment, commander: Person) -> None:
    """Answer the outage's page, which would otherwise come before the opening rollback on the overview."""
    wake([environment])
    respond(environment.pk)
    consume_events()
    for page in Page.objects.triggered().filter(environment=environment):
        acknowledge(page, by=commander)


def _assign_phone_numbers(team: Team, people: Iterable[Person]) -> None:
    for suffix, person in enumerate(people, start=10):
        person.phone = f"{PHONE_PREFIXES[team.time_zone]}{suffix}"
        person.save(update_fields=["phone"])


def _grant_restore_approval(people: Mapping[str, Person]) -> None:
    """If the team has no CTO, let its first fallback role approve restores. `people` is keyed by role slug."""
    if "cto" in people:
        return
    role_slug = next((slug for slug in CTO_FALLBACK_ROLES if slug in people), None)
    if role_slug:
        role = people[role_slug].roles.get()
        permissions = [*role.permission_codes, APPROVE_RESTORES]
        changes.change_role(role, name=role.name, duties=role.duties, permission_codes=permissions, by=SYSTEM)


def _create_production(team: Team, organisation: Organisation, simulator_info: SimulatorInfo) -> Environment:
    """Create the team's service and production environment, with its connections, synthetic check and releases."""
    service_spec = team.service
    service = lifecycle.create_service(
        organisation,
        by=SYSTEM,
        slug=service_spec.slug,
        name=service_spec.name,
        rto_minutes=service_spec.rto_minutes,
        audience=service_spec.audience,
    )
    simulated_site = simulator_info["site"]["organisations"][team.slug]["objects"]
    version_endpoint = {"path": simulated_site["serving"]["path"], "header": "x-version"}
    environment = lifecycle.create_environment(
        service,
        by=SYSTEM,
        name="production",
        public_url=simulator_info["site"]["base_url"] + simulated_site["path"],
        version_endpoint=version_endpoint,
        connections={
            role: connections.connect(organisation, slug, simulator_info) for role, slug in team.connections.items()
        },
        monitoring=MonitoringChange(
            paths=service_spec.probe_paths,
            interval_seconds=PROBE_INTERVAL_SECONDS,
            requests_per_path=REQUESTS_PER_ROUND // len(service_spec.probe_paths),
        ),
        target_trials=TrialChange(enabled=service_spec.tries_target),
    )
    connections.connect_extra_providers(team, organisation, simulator_info)
    hosting_account = simulator_info["vercel"]["organisations"][team.slug]
    register_releases(team, environment, hosting_account["objects"]["deployments"])
    return Environment.objects.select_related("service", "live").get(pk=environment.pk)


def _create_approval_rules(organisation: Organisation) -> None:
    """Create the team's approval rules, then each default rule whose name is not already taken."""
    existing_names = set(Rule.objects.filter(organisation=organisation).values_list("name", flat=True))
    team_rules = [  # an older demo may have created a rule under a former name
        rule
        for rule in TEAM_RULES[organisation.slug]
        if existing_names.isdisjoint(FORMER_RULE_NAMES.get(rule["name"], ()))
    ]
    create_missing_rules(organisation, team_rules)
    create_missing_rules(organisation)  # the default rules


def register_releases(team: Team, environment: Environment, hosted_deployments: list[dict[str, Any]]) -> None:
    """Register and verify past production releases, oldest first. Only the latest has details of what it changed."""
    released = sorted(
        (release for release in hosted_deployments if release["promoted_at"]),
        key=lambda release: release["promoted_at"],
    )
    for release in released:
        is_latest = release is released[-1]
        change_details: dict[str, Any] = {"migrations": []}  # means "none", whereas omitting it means "unknown"
        if is_latest:
            change_details = {
                "flags": team.service.flags,
                "losses": team.service.losses,
                "migrations": team.service.migrations,
                "env_changes": team.service.env_changes,
            }
        deployment = register_deployment(
            environment,
            by=SYSTEM,
            reference=release["id"],
            version=release["version"],
            commit=release["commit"],
            author=release["author"],
            summary=release["message"],
            deployed_at=datetime.fromtimestamp(release["promoted_at"] / 1000, UTC),
            preview_reviewed=True,
            **change_details,
        )
        verify_release(deployment, _get_outage(deployment) if release["broken"] else None)


def _get_outage(bad_release: Deployment) -> Outage:
    """Return the impact of the demo's bad release, as the simulated site shows it."""
    return Outage(min(bad_release.deployed_at + OUTAGE_DELAY, timezone.now()), OUTAGE_FAILURE_PERCENT)


def _open_status_page(environments: Iterable[Environment], by: Person) -> None:
    """Open the public status page and enable subscriptions."""
    organisation = by.organisation
    names = {environment.pk: environment.service.name for environment in environments}
    email_connection = Connection.objects.get(organisation=organisation, provider="resend")
    public_page.configure(organisation, by=by, open=True, intro="", names=names, email_connection=email_connection)


def _declare_incident(environment: Environment, people: Mapping[str, Person]) -> Incident:
    """Declare the incident caused by the bad release, and backfill its probe history."""
    assert environment.live is not None
    now = timezone.now()
    outage = _get_outage(environment.live)
    seed_probe_history(environment, now - PROBE_HISTORY, outage)
    backfill_check_summaries(environment.organisation, now)
    component_names = TEAM_PROFILES["motion-mavericks"].affected_components
    components = ServiceComponent.objects.filter(service=environment.service, name__in=component_names)
    return incidents.declare(
        environment.organisation,
        by=people["incident-commander"],
        title="Share links fail for agencies",
        severity="P1",
        service=environment.service,
        environment=environment,
        summary="The rest of the app is unaffected.",
        started_at=outage.started_at,
        externally_visible=True,
        affected_users_percent=65,
        components=list(components),
    )


def _enable_signals(environment: Environment, people: Mapping[str, Person]) -> None:
    """Watch the triggers of the team's fastest rollback playbook, and open incidents from critical alerts."""
    playbook = Playbook.objects.get(organisation=environment.organisation, slug="pulse-instant-rollback")
    watches.start(playbook, environment, by=people["technical-lead"], severity="P1")
    error_tracker = environment.connections.get(role="errors").connection
    alert_rules.create_rule(
        environment.organisation,
        by=people["admin"],
        environment=environment,
        connection=error_tracker,
        severity="P0",
        labels={"severity": "critical"},
        externally_visible=True,
    )


def _update_team(team: Team, organisation: Organisation, simulator_info: SimulatorInfo) -> None:
    """Point an existing demo team at the simulators' current URLs, and add what an older demo lacked."""
    connections.update_connections(team, organisation, simulator_info)
    publish_playbooks(organisation)
    _create_approval_rules(organisation)
    has_profile = bool(organisation.holiday_region)  # applying a team profile sets the region
    if not has_profile:
        team_profiles.backfill_profile(organisation)
    _update_site_urls(team, organisation, simulator_info)


def _update_site_urls(team: Team, organisation: Organisation, simulator_info: SimulatorInfo) -> None:
    """Point the public URLs of the team's environments at the simulated site's current address."""
    path = simulator_info["site"]["organisations"][organisation.slug]["objects"]["path"]
    base_url = simulator_info["site"]["base_url"]
    Environment.objects.filter(organisation=organisation, kind="production").update(public_url=base_url + path)
    if team is MAIN_TEAM:  # it has additional services
        update_public_urls(organisation, base_url)
    has_practice_staging = organisation.slug in practice_environment.STAGING_VERSIONS
    if has_practice_staging:
        staging = Environment.objects.filter(organisation=organisation, name=practice_environment.STAGING)
        staging = staging.exclude(public_url="")  # in an older demo, it may have no simulated site
        staging.update(public_url=f"{base_url}/{organisation.slug}{practice_environment.STAGING}")
    record_change(organisation.pk, SYSTEM, Selector(EntryKind.NAMES))


def _write_sign_ins(data_dir: Path, password: str) -> None:
    """Write the list of all accounts, with their shared password."""
    lines = [f"Password for all accounts: {password}", ""]
    for team in TEAMS:
        lines.append(team.name)
        lines += [f"  {role}@{team.slug}.example".ljust(52) + name for role, name in team.people.items()]
    path = data_dir / SIGN_INS_FILE
    path.touch(mode=0o600)
    path.write_text("\n".join(lines) + "\n")
