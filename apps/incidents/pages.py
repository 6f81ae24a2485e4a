"""Imports the modules that declare this app's pickers, search sources and live updates, so that pages find them."""

from apps.incidents import pickers
from apps.incidents.search import results
from apps.incidents.timeline import streams
