"""Imports the modules that declare this app's periodic tasks, so that the worker finds them."""

from apps.deployments.production import host_polling
from apps.deployments.releases import linking
from apps.deployments.targets import image_checks, probe
