"""Creates, changes, finds and archives services and their environments."""

from apps.deployments.freezes.lifting import request_lift
from apps.deployments.services.archive_guard import (
    ArchivedError,
    format_archived_reason,
    lock_if_active,
    require_active,
    require_locked_active,
)
from apps.deployments.services.archiving import (
    ArchiveBlocker,
    archive_environment,
    archive_service,
    get_dependents,
    register_archive_blocker,
    restore_environment,
    restore_service,
)
from apps.deployments.services.description import DependencySpec, change_service, list_components, list_dependencies
from apps.deployments.services.event_names import get_deployment_names, get_environment_names
from apps.deployments.services.lifecycle import change_environment, create_environment, create_service
from apps.deployments.services.locks import lock_environment
from apps.deployments.services.lookup import resolve_deployment_id, resolve_environment, resolve_scope, resolve_service
from apps.deployments.services.monitoring_settings import (
    apply_change,
    clean_headers,
    confirm_required_text,
    describe_monitoring,
    load_headers,
)
from apps.deployments.services.runner_assignments import find_probe_route, find_unmonitored_url, list_assigned_runners
from apps.deployments.services.secret_headers import NO_HEADERS, SecretHeaders, SelectedHeaders, get_origin
from apps.deployments.services.trial_settings import TrialChange, load_trial_headers
