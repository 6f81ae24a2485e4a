"""Imports the modules that declare this app's pickers, search sources and live updates, so that pages find them."""

from apps.deployments import pickers, search
from apps.deployments.views import service_stream
