"""Imports the modules that declare this app's periodic tasks, so that the worker finds them."""

from apps.releases.identity import linking
from apps.releases.targets import image_checks, probe
from apps.releases.tracking import host_polling
from apps.releases.verification import contradictions, page_learning, polling, retries
