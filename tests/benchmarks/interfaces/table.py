"""Runs the features, and formats their times."""

from __future__ import annotations

import os
import signal
from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from statistics import median
from time import perf_counter

from django.conf import settings
from django.urls import reverse

from rollback_portal.instance import children
from rollback_portal.instance.environment import ListenAddress
from rollback_portal.simulators import Simulators
from tests.benchmarks.helpers import READY_TIMEOUT_SECONDS, start_workers
from tests.benchmarks.interfaces import incidents, records, releases, rollbacks
from tests.benchmarks.interfaces.feature import INTERFACES, Feature
from tests.benchmarks.interfaces.team import Portal, Team
from tests.benchmarks.runner import download
from tests.benchmarks.stack import BenchmarkStack
from tests.faults.servers import free_port
from tests.support.waiting import wait_until

GROWTH = 10
# Those that need the worker come first. It is stopped after them, so that its background work disturbs no other.
FEATURES: dict[str, type[Feature]] = {
    "run": rollbacks.Run,
    "script-output": rollbacks.ScriptOutput,
    "declare": incidents.Declare,
    "resolve": incidents.Resolve,
    "note": incidents.AddNote,
    "attach": incidents.AttachFiles,
    "update": incidents.PostUpdate,
    "subscribers": incidents.PostToSubscribers,
    "alerts": incidents.ReceiveAlerts,
    "checklist": incidents.CheckOffItem,
    "validate": rollbacks.ValidatePlaybook,
    "save": rollbacks.SavePlaybook,
    "push": rollbacks.PushPlaybooks,
    "pull": rollbacks.PullPlaybooks,
    "propose": rollbacks.Propose,
    "approve": rollbacks.Approve,
    "approve-history": rollbacks.ApproveAfterOthers,
    "propose-group": rollbacks.ProposeGroup,
    "approve-group": rollbacks.ApproveGroup,
    "register": releases.Register,
    "register-history": releases.RegisterAfterOthers,
    "gate": releases.CheckGate,
    "freeze": releases.Freeze,
    "postmortem": records.DraftPostmortem,
    "postmortem-export": records.ExportPostmortem,
    "evidence": records.ExportEvidence,
    "audit-export": records.ExportAuditLog,
    "audit-verify": records.VerifyAuditLog,
}


def iter_lines(stack: BenchmarkStack, names: Sequence[str], rounds: int) -> Iterator[str]:
    """Measure the named features, or all, and yield each line of the table when it is ready."""
    if unknown_names := set(names) - set(FEATURES):
        raise SystemExit(f"Unknown features: {', '.join(sorted(unknown_names))}. Choose from: {', '.join(FEATURES)}.")
    features = {name: feature for name, feature in FEATURES.items() if not names or name in names}
    settings.PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]  # users sign in in this process
    simulators = Simulators()
    simulators.start()
    try:
        portal = Portal(stack, simulators, free_port())
        stack.start(children.build_web(ListenAddress("127.0.0.1", portal.port, "up"), stack.env))
        has_worker = any(feature.needs_worker for feature in features.values())
        if has_worker:
            start_workers(stack, 1)
        wait_until(lambda: download(portal.url + reverse("client_file"), portal.cli_path), READY_TIMEOUT_SECONDS, 0.5)
        yield f"| Feature | Input | {' | '.join(f'{heading} (ms)' for heading in INTERFACES.values())} |"
        yield "|---" * (len(INTERFACES) + 2) + "|"
        for name, feature in features.items():
            if has_worker and not feature.needs_worker:
                os.kill(stack.pid("worker"), signal.SIGKILL)
                has_worker = False
            sizes = f"{feature.small_size:,} → {feature.small_size * GROWTH:,} {feature.unit}"
            yield f"| {feature.title} (`{name}`) | {sizes} | {' | '.join(measure(portal, feature, rounds))} |"
    finally:
        simulators.stop()


def measure(portal: Portal, feature: type[Feature], rounds: int) -> list[str]:
    """Return a cell for each interface. Each round calls every interface at both sizes, so noise affects all alike."""
    interfaces = [interface for interface in INTERFACES if hasattr(feature, interface)]
    seconds: dict[tuple[str, Feature], list[float]] = defaultdict(list)
    with ExitStack() as cleanup:
        small = feature(Team(portal), feature.small_size)
        cleanup.callback(small.close)
        large = feature(Team(portal), feature.small_size * GROWTH)
        cleanup.callback(large.close)
        for interface in interfaces * rounds:
            for instance in (small, large):
                seconds[interface, instance].append(time_call(instance, interface))
    cells = dict.fromkeys(INTERFACES, "")
    for interface in interfaces:
        small_ms, large_ms = (median(seconds[interface, instance]) * 1000 for instance in (small, large))
        cells[interface] = f"{small_ms:,.0f} → {large_ms:,.0f} (×{large_ms / small_ms:.1f})"
    return list(cells.values())


def time_call(feature: Feature, interface: str) -> float:
    feature.prepare()
    started_at = perf_counter()
    getattr(feature, interface)()
    seconds = perf_counter() - started_at
    assert feature.has_succeeded(), f"{feature.title} failed through the {interface} at size {feature.size}"
    feature.reset()
    return seconds
