"""Imports the modules that declare this app's pickers, search sources and live updates, so that pages find them."""

from apps.rollbacks import search
from apps.rollbacks.groups.views import shared_context
from apps.rollbacks.views import playbook_picker, run_page
