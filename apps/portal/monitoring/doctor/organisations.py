"""Checks of each organisation's accounts and configuration."""

from __future__ import annotations

from collections.abc import Iterator

from django.conf import settings

from apps.accounts.models import Organisation, Role
from apps.approvals.baseline.unreviewed import list_unconfirmed_waivers
from apps.approvals.break_glass.rule_review import has_unread_upgrade
from apps.approvals.rules.removed_approvers import is_team_of_one
from apps.core.clock import format_timestamp
from apps.demo import people
from apps.notifications.channel_health import ChannelHealth
from apps.notifications.models import ChannelFailure
from apps.people.roles.prerequisites import list_missing_prerequisites, load_grants
from apps.portal.monitoring.doctor import integrations, playbooks
from apps.portal.monitoring.doctor.findings import ERROR, WARNING, Finding
from rollback_portal.distribution import format_command


def check_demo_accounts() -> Iterator[Finding]:
    has_demo_accounts = people.is_demo()
    if not has_demo_accounts:
        return
    if settings.MODE == "demo":
        yield Finding(WARNING, "Demo mode is on and the sign-in credentials are public. Do not store real data here.")
    else:
        yield Finding(
            ERROR,
            "Demo accounts with a publicly known password can still sign in. Run "
            f"`{format_command('portal retire-demo')}`.",
        )


def check_waivers() -> Iterator[Finding]:
    for organisation in Organisation.objects.order_by("slug"):
        names = [repr(entry.live["name"]) for entry in list_unconfirmed_waivers(organisation.pk)]
        if names and not is_team_of_one(organisation.pk):
            yield Finding(
                WARNING,
                f"In {organisation.slug}, only one user saw these approval waivers, which are in force: "
                f"{', '.join(names)}. Have them reviewed under "
                "Settings → Approval rules → Unreviewed changes, or retire them.",
            )


def check_channels() -> Iterator[Finding]:
    """Report failing notification channels. They are warnings, because they stop no rollback."""
    organisations = Organisation.objects.filter(pk__in=ChannelFailure.objects.values("organisation"))
    for organisation in organisations.order_by("slug"):
        for failure in ChannelHealth(organisation.pk).list_failures():
            yield Finding(
                WARNING,
                f"In {organisation.slug}, as of {format_timestamp(failure.failed_at)}: {failure.summary} "
                f"{failure.remedy} See More features → Notification rules → Failing channels.",
            )


def check_configuration() -> Iterator[Finding]:
    """Run the checks that yield a message, with its remedy, for each problem of an organisation."""
    checks = (
        _check_emergency_rule,
        _check_role_permissions,
        integrations.check_runner_versions,
        integrations.check_service_roles,
        integrations.check_monitored_paths,
        integrations.check_datadog_payloads,
        integrations.check_scim_identifiers,
        playbooks.check_step_conditions,
        playbooks.check_commit_status_access,
        playbooks.check_unsaved_input,
    )
    for organisation in Organisation.objects.order_by("slug"):
        for check in checks:
            for message in check(organisation):
                yield Finding.for_organisation(organisation.slug, message)


def _check_emergency_rule(organisation: Organisation) -> Iterator[str]:
    if organisation.break_glass_allowed and has_unread_upgrade(organisation.pk):
        yield (
            "Break-glass covers more since the upgrade. Have an administrator confirm or change the emergency rule "
            "under Settings → Approval rules."
        )


def _check_role_permissions(organisation: Organisation) -> Iterator[str]:
    for role in Role.objects.filter(organisation=organisation).order_by("name"):
        for gap in list_missing_prerequisites(role, load_grants(role)):
            yield f"{gap.message} Members who cannot read a request are not asked to approve it."
