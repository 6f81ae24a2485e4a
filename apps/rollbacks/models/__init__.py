"""Models for runs and coordinated rollbacks, and the types of their stored JSON."""

from apps.rollbacks.models.attempts import Attempt, AttemptEvidence, LogLine
from apps.rollbacks.models.comparisons import Comparison
from apps.rollbacks.models.group_status import GroupStatus
from apps.rollbacks.models.groups import RollbackGroup
from apps.rollbacks.models.installation import DatabaseIdentity, KnownKeys, Worker
from apps.rollbacks.models.response import EnvironmentResponse
from apps.rollbacks.models.row_counts import RowCount
from apps.rollbacks.models.runs import FollowUpStage, Plan, Rollback, RollbackQuerySet, Step
from apps.rollbacks.models.stored_types import (
    Finding,
    Indicator,
    ReleaseBaseline,
    StepBaseline,
    StoredBuild,
    StoredChange,
    StoredCheckStatus,
    StoredComparison,
    StoredEffect,
    StoredHold,
    StoredRecentChanges,
)
