"""Entry points for zygote forks: a worker, a web process or a single function call.

Settings are loaded before the fork; a child overrides only its proxy URLs, failpoint and clock skew.
"""

from __future__ import annotations

import ctypes
import datetime as date_and_time
import importlib
import json
import os
import signal
import sys
import time
from collections.abc import Mapping
from typing import Any

THREADS = "4"
PRELOADED_MODULES = (
    *("celery.apps.worker", "celery.bin.celery", "celery.concurrency.thread"),
    *("kombu.transport.redis", "psycopg_pool", "uvicorn.lifespan.off", "uvicorn.loops.uvloop"),
    *("uvicorn.protocols.http.httptools_impl", "rollback_portal.asgi", "rollback_portal.celery"),
    *("apps.portal.urls", "tests.faults.stage", "django.template.defaulttags"),
)
# Periodic tasks that watch environments. They neither advance a run nor deliver a message.
MONITORING_MODULES = {
    "apps.checks.probe",
    "apps.detection.response.loop",
    "apps.incidents.impact.recovery",
    "apps.readiness.scheduler",
    "apps.releases.targets.probe",
    "apps.releases.verification.page_learning",
    "apps.releases.verification.polling",
    "apps.rollbacks.outcomes.effectiveness",
}


def preload_modules() -> None:
    """Import whatever a worker or a web process would import, and open nothing."""
    os.environ.setdefault("DJANGO_SETTINGS_MODULE", "rollback_portal.settings")
    for name in PRELOADED_MODULES:
        importlib.import_module(name)
    from apps.providers import registry
    from rollback_portal.celery import app

    app.loader.import_default_modules()
    app.finalize()
    for slug in registry.BUILT_IN_PROVIDERS:
        registry.get_provider(slug)


def set_parent_death_signal() -> None:
    """Ask the kernel to kill this process when the zygote ends (Linux only)."""
    if sys.platform == "linux":
        # 1 is PR_SET_PDEATHSIG.
        ctypes.CDLL(None).prctl(1, int(signal.SIGKILL), 0, 0, 0)


def run_role(role: str, env: Mapping[str, str], options: Mapping[str, Any]) -> int:
    """Run the role and return its exit code. `options` has the database, broker, clock and role settings."""
    os.environ.update(env)
    _apply_overrides(options)
    if env.get("CRASH_POINTS"):
        from tests.faults.messages import crash_points

        crash_points.install()
    if skew := options.get("clock"):
        skew_clock(skew["ahead"], skew.get("rate", 1.0))
    return {"worker": _run_worker, "web": _run_web, "call": _run_function}[role](options)


def _apply_overrides(options: Mapping[str, Any]) -> None:
    """Apply this process's database and broker URLs, settings and schema epoch."""
    from django.conf import settings
    from django.db import connections

    from rollback_portal import environment
    from rollback_portal.celery import app

    if url := options.get("database"):
        db_config = environment.build_database_config(url)
        db_settings = connections.settings["default"]
        db_settings.update({name: db_config[name] for name in ("HOST", "PORT", "USER", "PASSWORD", "NAME")})
        db_settings["OPTIONS"] = db_config["OPTIONS"]
    if url := options.get("broker"):
        settings.CELERY_BROKER_URL = app.conf.broker_url = environment.build_celery_broker_url(url)
        settings.REDIS_URL = url
    for name, value in options.get("settings", {}).items():
        setattr(settings, name, value)
    if epoch := options.get("epoch"):
        _set_schema_epoch(epoch)


def _set_schema_epoch(epoch: int) -> None:
    """Simulate code that supports only this schema epoch."""
    from apps.rollbacks.engine import worker
    from apps.rollbacks.lease import lease

    for module in (lease, worker):
        module.SCHEMA_EPOCH = epoch  # type: ignore[attr-defined]


def _disable_monitoring() -> None:
    from apps.rollbacks.engine import worker

    tasks = [task for task in worker.list_periodic_tasks() if task.function.__module__ not in MONITORING_MODULES]
    worker.list_periodic_tasks = lambda: tasks


def _run_worker(options: Mapping[str, Any]) -> int:
    from rollback_portal.celery import app

    if not options.get("monitoring", True):
        _disable_monitoring()
    pool = ["--pool", "threads", "--concurrency", THREADS, "-Q", "rollback,default"]
    quiet = ["--without-gossip", "--without-mingle", "--loglevel", "INFO", "-n", f"{options['name']}@faults"]
    app.worker_main(["worker", *pool, *quiet])
    return 0


def _run_web(options: Mapping[str, Any]) -> int:
    import uvicorn

    from rollback_portal.asgi import application

    config = uvicorn.Config(
        application, host="127.0.0.1", port=options["port"], access_log=False, timeout_graceful_shutdown=1
    )
    uvicorn.Server(config).run()
    return 0


def _run_function(options: Mapping[str, Any]) -> int:
    """Call `module:function` with its arguments and write what it returns to a file."""
    module, _, function = options["function"].partition(":")
    result = getattr(importlib.import_module(module), function)(**options.get("arguments", {}))
    temp_path = f"{options['result']}.new"
    with open(temp_path, "w") as file:
        json.dump(result, file, default=str)
    os.replace(temp_path, options["result"])
    return 0


def skew_clock(ahead: float, rate: float) -> None:
    """Skew this process's wall clock by `ahead` seconds and run it at `rate` times normal speed.

    The monotonic clock is unaffected, as when an administrator sets the system time.
    """
    true_time, started_at, true_class = time.time, time.time(), date_and_time.datetime

    def skewed_time() -> float:
        now = true_time()
        return now + ahead + (now - started_at) * (rate - 1.0)

    class WrongDatetime(true_class):  # type: ignore[misc, valid-type]
        @classmethod
        def now(cls, tz: Any = None) -> Any:
            return true_class.fromtimestamp(skewed_time(), tz)

        @classmethod
        def utcnow(cls) -> Any:
            return true_class.fromtimestamp(skewed_time(), date_and_time.UTC).replace(tzinfo=None)

    time.time = skewed_time
    for name, module in list(sys.modules.items()):
        should_patch = name.startswith(("apps.", "rollback_portal", "django.utils.timezone", "celery.", "kombu."))
        if should_patch and getattr(module, "datetime", None) is true_class:
            module.datetime = WrongDatetime  # type: ignore[attr-defined]
