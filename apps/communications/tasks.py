"""Imports the modules that declare this app's periodic tasks, so that the worker finds them."""

from apps.communications import delivery, direct_messages, runner_outages, token_expiry
from apps.communications.approvals import break_glass
from apps.communications.incidents import incident_notices
from apps.communications.runs import stopped_runs
