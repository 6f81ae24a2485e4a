"""Imports the modules that declare this app's pickers, search sources and live updates, so that pages find them."""

from apps.people.users import people_picker, search
