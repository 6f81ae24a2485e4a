from apps.rollbacks.interventions.failure_summary import build_summary, load_summary
from apps.rollbacks.interventions.options import list_options
from apps.rollbacks.interventions.unattended_drills import abandon_stopped_run, cancel_drill_run
