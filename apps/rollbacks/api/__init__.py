from apps.rollbacks.api.rollbacks import RollbackListing, get_rollback, list_rollbacks, require_published_revision
from apps.rollbacks.api.schemas.dry_runs import DryRunResponse
from apps.rollbacks.api.schemas.outcomes import PlannedEffect
from apps.rollbacks.api.schemas.rollbacks import RollbackBase
