"""Linking runs under its caller's locks, so waiting for a release's row could deadlock."""

from contextlib import closing

from django.db import connection

from tests.deployments.factories import DeploymentFactory, EnvironmentFactory


def test_release_gains_a_commit_while_another_transaction_refers_to_it(transactional_db):
    first = DeploymentFactory(version="v1.0.0")
    staging = EnvironmentFactory(service=first.service, name="staging")
    with closing(connection.copy()) as other_connection, other_connection.cursor() as cursor:
        other_connection.set_autocommit(False)
        for _ in range(2):  # a second update checks the foreign key, which locks the release FOR KEY SHARE
            cursor.execute("UPDATE deployments_deployment SET summary = 'Checkout' WHERE id = %s", [first.pk])
        second = DeploymentFactory(environment=staging, version="v1.0.0", commit="a1" * 20)
        other_connection.rollback()

    assert second.release_id == first.release_id
    assert second.release.key == f"commit:{second.commit}"
