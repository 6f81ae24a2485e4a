"""The Celery app. Tasks are only wake-up hints: the work is stored in Postgres, which every worker polls."""

from celery import Celery

app = Celery("rollback_portal")
app.config_from_object("django.conf:settings", namespace="CELERY")
