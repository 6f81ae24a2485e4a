"""The response loop's schedule and latest decision for each environment."""

from django.db import models

from apps.timeline.clock_state import PastTimeField
from apps.timeline.isolation.foreign_keys import OrganisationRow, TenantOneToOneField


class EnvironmentResponse(OrganisationRow):
    """When the response loop next looks at an environment, and its latest decision, for display.

    `start_blocker` is why a pre-approved rollback would not start. `next_check_at` is null while there is nothing to
    follow, and `is_woken` keeps the row due if something changes during a pass. Only `detection.response` writes it.
    """

    environment = TenantOneToOneField("deployments.Environment", related_name="response", on_delete=models.CASCADE)
    next_check_at = models.DateTimeField(null=True)
    leased_until = models.DateTimeField(null=True)
    is_woken = models.BooleanField(default=False)
    decided_at = PastTimeField(null=True)
    problem = models.CharField(max_length=30, blank=True)  # a `ProblemKind`, or "" if nothing is wrong
    cause = models.CharField(max_length=30, blank=True)
    action = models.CharField(max_length=30, default="nothing")
    reason = models.CharField(max_length=30, default="no_problem")
    wait_reason = models.TextField(blank=True, db_default="")  # quotes a refusal or a doubt that `reason` does not give
    run_id = models.UUIDField(null=True)
    start_blocker = models.TextField(blank=True)

    class Meta:
        db_table = "detection_environmentresponse"
        indexes = [models.Index(fields=["next_check_at"], name="responses_due")]
