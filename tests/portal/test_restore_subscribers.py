"""A restore does not resume the emails that a subscriber stopped."""

import pytest
from django.utils import timezone

from apps.accounts.models import Person
from apps.people.users import erasure
from apps.portal.backup.revocations import journal
from apps.status_pages.models import Component, Subscription
from apps.status_pages.subscribers import subscriptions
from apps.status_pages.subscribers.email_texts import get_subscription_token
from apps.status_pages.subscribers.unsubscribing import unsubscribe
from tests.deployments.factories import EnvironmentFactory
from tests.incidents.factories import IncidentFactory
from tests.portal.support.backups import Backup, NewerBackup, admin, colleague, reload, single_connection

__all__ = ["admin", "colleague", "single_connection"]
pytestmark = pytest.mark.django_db
EMAIL = "reader@example.com"


def subscribe(admin: Person, email: str = EMAIL, **fields: object) -> Subscription:
    now = timezone.now()
    return Subscription.objects.create(
        organisation=admin.organisation, email=email, requested_at=now, confirmed_at=now, **fields
    )


def declare(admin: Person):
    return IncidentFactory(environment=EnvironmentFactory(service__organisation=admin.organisation))


@pytest.mark.parametrize("skips_all", [False, True])
def test_unsubscribe_and_mute_are_kept_without_the_address(admin: Person, skips_all: bool) -> None:
    earlier, incident = declare(admin), declare(admin)
    page, single = subscribe(admin, muted_incident_ids=[earlier.pk]), subscribe(admin, incident=incident)
    other = subscribe(admin, "other@example.com")
    backup = Backup()
    unsubscribe(get_subscription_token(single))

    for _ in range(2):
        assert EMAIL not in journal.build_save_sql(backup.made_at, backup.heads)
        report = backup.restore(backup.time if skips_all else None)
        assert set(Subscription.objects.all()) == {page, other}
        assert (set(reload(page).muted_incident_ids), reload(other).muted_incident_ids) == (
            {earlier.pk, incident.pk},
            [],
        )
        assert (len(report.reapplied), report.to_review) == (2, [])
        assert EMAIL not in "".join(report.format_lines())


def test_mute_survives_a_backup_that_lacks_its_incident(admin: Person) -> None:
    page = subscribe(admin)
    older = Backup()
    incident = declare(admin)
    single = subscribe(admin, incident=incident)
    newer = NewerBackup()
    unsubscribe(get_subscription_token(single))
    older.restore()
    newer.restore()
    assert reload(page).muted_incident_ids == [incident.pk]


def test_skipped_erasures_bring_back_every_subscription_of_the_address(admin: Person, colleague: Person) -> None:
    rows = [
        subscribe(admin),
        subscribe(admin, incident=declare(admin)),
        subscribe(admin, colleague.email, person=colleague),
    ]
    backup = Backup()
    subscriptions.erase(rows[0], by=admin)
    erasure.erase(colleague, by=admin)
    backup.restore(backup.time)
    assert set(Subscription.objects.all()) == set(rows)


def test_deselected_component_stays_deselected_but_a_removed_one_returns(admin: Person) -> None:
    selected, deselected, removed, _ = (
        Component.objects.create(organisation=admin.organisation, environment=declare(admin).environment, name=name).pk
        for name in "abcd"
    )
    follows_all, follows_some = subscribe(admin), subscribe(admin, "other@example.com")
    subscriptions.confirm(follows_some, [selected, deselected, removed])
    backup = Backup()
    subscriptions.confirm(follows_all, [selected])
    subscriptions.confirm(follows_some, [selected, removed])
    Component.objects.filter(pk=removed).delete()
    backup.restore()
    selections = [set(row.components.values_list("component", flat=True)) for row in (follows_all, follows_some)]
    assert selections == [{selected}, {selected, removed}]
