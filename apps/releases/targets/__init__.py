"""Rollback targets: which earlier deployments are eligible and still available."""

from apps.releases.targets.availability import IS_UNAVAILABLE
from apps.releases.targets.candidates import (
    Target,
    check_availability,
    describe_verdict,
    explain_no_target,
    list_targets,
    select_default_target,
    select_proposal_target,
)
from apps.releases.targets.eligibility import (
    FAULTY_STATUSES,
    MAY_BE_KNOWN_GOOD,
    VERDICT_STATUSES,
    TargetStatus,
    annotate_eligibility,
    filter_default_targets,
    filter_eligible,
    filter_only_skipped,
    get_eligibility,
    match_incident_cause,
    select_fault,
)
from apps.releases.targets.history import annotate_history, get_history
from apps.releases.targets.hosted_releases import (
    MARKED_GOOD_REASON,
    import_releases,
    list_importable_releases,
    store_earlier_releases,
)
from apps.releases.targets.identifiers import get_by_identifier, list_unstored_builds, list_unstored_releases
from apps.releases.targets.image_checks import check_default_target, check_target
from apps.releases.targets.mismatches import describe_mismatches, store_mismatches
from apps.releases.targets.pagination import TargetPage, get_target_page
from apps.releases.targets.probe import probe_targets
from apps.releases.targets.staleness import count_releases_behind, describe_staleness
from apps.releases.targets.trial_results import Trial, get_stored_trial
from apps.releases.targets.trials import try_target
