"""Models for the state of the whole installation: its workers, its database and its keys."""

from __future__ import annotations

from typing import Any

from django.contrib.postgres.fields import ArrayField
from django.db import models
from django.db.models import Q

from apps.core.ids import new_id


class Worker(models.Model):
    """A live worker process, with its heartbeat, schema epoch and latest self-test.

    The lease columns mirror those of `Rollback`: the self-test leases this row with the statements that lease a run.
    """

    id = models.UUIDField(primary_key=True, default=new_id, editable=False)
    owner = models.CharField(max_length=200, unique=True)
    started_at = models.DateTimeField()
    heartbeat_at = models.DateTimeField(db_column="beat_at")
    schema_epoch = models.PositiveIntegerField(default=1)
    details = models.JSONField(default=dict)
    fence = models.BigIntegerField(db_default=0)
    lease_owner = models.CharField(max_length=200, blank=True, db_default="")
    lease_expires_at = models.DateTimeField(null=True)
    lease_epoch = models.PositiveIntegerField(db_default=0)
    wake_at = models.DateTimeField(null=True)
    self_test_passed_at = models.DateTimeField(null=True)
    self_test_failure = models.CharField(max_length=32, blank=True, db_default="")  # a `WorkerStatus`; empty if passed
    self_test_padding = models.BinaryField(null=True)  # written and cleared to detect a full disk

    def __str__(self) -> str:
        return self.owner


class DatabaseIdentity(models.Model):
    """Singleton: the Postgres cluster and timeline that a worker last observed. Used to detect a restore."""

    fingerprint = models.CharField(max_length=80, db_column="stands_on")

    class Meta:
        db_table = "rollbacks_ground"
        constraints = [models.CheckConstraint(condition=Q(id=1), name="database_identity_is_singleton")]

    def __str__(self) -> str:
        return self.fingerprint


class KnownKeys(models.Model):
    """Singleton: fingerprints of the keys used with this database, and the instance name used in cookies."""

    secret_key = models.CharField(max_length=64)
    encryption_keys: Any = ArrayField(models.CharField(max_length=64))  # every key ever used, latest first
    # The list that the portal last started with. A management command that lacks these keys does not replace it.
    configured_keys = ArrayField(models.CharField(max_length=64), default=list, db_default=[])
    instance = models.TextField()

    class Meta:
        constraints = [models.CheckConstraint(condition=Q(id=1), name="known_keys_is_singleton")]

    def __str__(self) -> str:
        return self.instance
