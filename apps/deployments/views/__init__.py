from apps.deployments.views.forms import LinesField, NamesField, TokensField
from apps.deployments.views.lookup import get_environment_or_404, get_service_or_404, redirect_if_renamed
from apps.deployments.views.monitoring_forms import MonitoringForm, ScaleToZeroField
from apps.deployments.views.reservation_forms import get_default_reservation_end
from apps.deployments.views.services import render_form
from apps.deployments.views.trial_forms import EditMonitoringForm
