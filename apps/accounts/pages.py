"""Imports the modules that declare this app's pickers, search sources and live updates, so that pages find them."""

from apps.accounts import sessions
from apps.accounts.people import people_picker, search
