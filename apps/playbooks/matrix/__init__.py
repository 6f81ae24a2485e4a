from apps.playbooks.matrix.matrix import (
    Assessment,
    MatrixRow,
    Symptoms,
    assess,
    build_matrix,
    filter_by_service,
    get_error_rate_boundaries,
    get_percent_boundaries,
    has_error_rate_range,
)
from apps.playbooks.matrix.wording import REACH_LABELS, SYMPTOM_LABELS, format_percent_range
