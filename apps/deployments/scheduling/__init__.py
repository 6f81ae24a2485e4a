"""The scheduled use of an environment: reservations, release windows and maintenance."""

from apps.deployments.scheduling.maintenance import find_maintenance
from apps.deployments.scheduling.reservations import get_active_reservations
from apps.deployments.scheduling.windows import find_window
