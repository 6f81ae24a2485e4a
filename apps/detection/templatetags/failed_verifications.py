"""Tells the pages of apps that cannot import this one whether a live release has failed."""

from django import template

from apps.detection.failed_releases.failed_verifications import find_live_failure

register = template.Library()
register.filter("live_failure", find_live_failure)
