from apps.deployments.api.freezes import router as freeze_router
from apps.deployments.api.lookup import get_environment_or_404, get_service_url
from apps.deployments.api.monitoring import MonitoringSettings, MonitoringSettingsChange
from apps.deployments.api.reservations import router as reservation_router
from apps.deployments.api.target_trials import TargetTrialSettings, TargetTrialSettingsChange
