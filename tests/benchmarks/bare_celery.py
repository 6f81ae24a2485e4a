"""Two no-op Celery tasks that use the product's broker settings, without Django or the poller.

Run with `celery -A tests.benchmarks.bare_celery worker`.
"""

import os

import redis
from celery import Celery, shared_task, signals

from rollback_portal import celery, settings

signals.worker_init.disconnect(celery.start_polling)
os.environ.pop("DJANGO_SETTINGS_MODULE", None)  # otherwise Celery sets up Django and runs its hooks between tasks

app = Celery("bare")
app.conf.update(
    {
        name.removeprefix("CELERY_").lower(): value
        for name, value in vars(settings).items()
        if name.startswith("CELERY_")
    }
)
app.conf.update(task_default_queue="bare", task_routes=None)
_redis_client = redis.Redis.from_url(os.environ["REDIS_URL"])


@shared_task(name="bare.nothing")
def nothing() -> None:
    """Do nothing."""


@shared_task(name="bare.ring")
def ring(name: str) -> None:
    """Signal that the chain has finished."""
    _redis_client.lpush(name, "done")


app.set_default()
