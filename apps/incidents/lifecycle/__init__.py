"""Declares, corrects, merges and resolves incidents, and keeps the severity definitions and clients that they use."""

from apps.incidents.lifecycle.corrections import correct
from apps.incidents.lifecycle.declaration import declare, declare_once, get_next_number
from apps.incidents.lifecycle.merging import (
    list_merge_suggestions,
    register_merge_check,
    register_merge_handler,
)
from apps.incidents.lifecycle.operations import (
    assign_command,
    change_severity,
    close,
    get_pending_handovers,
    halt_recovery,
    identify,
    monitor_fix,
    register_instruction_withdrawer,
    reopen,
    resolve,
    set_privacy_risk,
    start_monitoring,
    start_recovery,
    take_command,
)
from apps.incidents.lifecycle.terms import get_severity_choices, is_urgent, parse_severity
