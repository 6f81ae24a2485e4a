"""Imports the modules that declare this app's live updates, so that pages find them."""

from apps.releases.views import service_stream
