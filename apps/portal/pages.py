"""Imports the modules that declare this app's pickers, search sources and live updates, so that pages find them."""

from apps.portal.navigation import page_search
