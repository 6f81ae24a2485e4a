"""The columns in which a deployment stores the latest checks of it as a rollback target."""

from datetime import UTC, datetime

from django.db import models

ALWAYS_DUE = datetime(2000, 1, 1, tzinfo=UTC)


class DeploymentTrialFields(models.Model):
    """Read `stored_trial` with `get_stored_trial`. `next_trial_at` applies only while a proposal has this target."""

    stored_trial = models.JSONField(null=True)
    stored_mismatch = models.JSONField(null=True)  # see `releases.targets.mismatches`
    next_trial_at = models.DateTimeField(default=ALWAYS_DUE, db_default=ALWAYS_DUE)

    class Meta:
        abstract = True
