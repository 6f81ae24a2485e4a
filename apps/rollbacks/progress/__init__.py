from apps.rollbacks.progress.chart import ChartData, build_chart
from apps.rollbacks.progress.container_logs import offers_logs
from apps.rollbacks.progress.forecast import get_duration
from apps.rollbacks.progress.pending_cleanup import list_active_toggles
