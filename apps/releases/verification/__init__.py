"""Release verification: observes each release after its rollout and reaches a verdict."""

from apps.releases.verification.baseline import (
    began_during_outage,
    follows_failed_release,
    is_faulty,
    is_known_good,
    load_live_baseline,
)
from apps.releases.verification.charts import Chart, load_charts
from apps.releases.verification.conditions import is_smoke_test_failure, list_deployment_events
from apps.releases.verification.connection_errors import load_connection_errors
from apps.releases.verification.ended_failures import withdraw_ended_failures
from apps.releases.verification.hooks import register_verification_blocker
from apps.releases.verification.interference import find_blocker
from apps.releases.verification.observations import NO_SOURCE_ADVICE, can_verify
from apps.releases.verification.open_incidents import list_blind_spots
from apps.releases.verification.page_tracking import accept_pages, track_pages
from apps.releases.verification.smoke_history import compare_smoke_tests
from apps.releases.verification.stored_series import list_judged_series
