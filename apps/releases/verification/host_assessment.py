"""Judges a release by the restarts of its processes. The host can fail a release, but never pass it. No I/O."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from datetime import datetime, timedelta

from apps.health.models import StoredProcess, VerificationSample
from apps.releases.verification.findings import Finding, Status
from rollback_portal.text import format_count

MIN_CRASH_SIGHTINGS = 3
MIN_CRASH_LOOP_DURATION = timedelta(seconds=30)  # a few quick restarts are common while a dependency starts
RUNNING = StoredProcess(restarts=0, is_crashing=False)


def assess_host(samples: Sequence[VerificationSample], live_problem: str) -> Finding:
    """Judge the host's reports, which are in time order. `live_problem` is the fault that it reports now, if any."""
    reports = list({sample.measured_at: sample for sample in samples if not sample.problem}.values())
    sightings = sorted(_list_crash_sightings(reports).items(), key=lambda item: -len(item[1]))
    for name, times in sightings:
        if len(times) >= MIN_CRASH_SIGHTINGS and times[-1] - times[0] >= MIN_CRASH_LOOP_DURATION:
            return Finding(Status.FAILED, f"{name} keeps crashing or restarting{_count_restarts(reports, name)}.")
    for name, times in sightings:
        if len(times) > 1 or reports[-1].processes.get(name, RUNNING)["is_crashing"]:
            explanation = f"{name} crashed or restarted{_count_restarts(reports, name)}."
            return Finding(Status.IN_DOUBT, explanation, looks_faulty=True, may_resolve=True)
    if live_problem:
        return Finding(Status.IN_DOUBT, f"It reports a fault: {live_problem.rstrip('.')}.", looks_faulty=True)
    if samples and samples[-1].problem:
        return Finding(Status.IN_DOUBT, "It stopped reporting on the release's processes.", may_resolve=True)
    if sightings:
        return Finding(Status.NO_EVIDENCE, f"{sightings[0][0]} was interrupted once, and recovered.")
    return Finding(Status.NO_EVIDENCE, "No process restarted." if reports else "")


def _list_crash_sightings(reports: Sequence[VerificationSample]) -> dict[str, list[datetime]]:
    """Return when each process was crashing, or had restarted since the previous report."""
    times_by_name = defaultdict(list)
    for index, report in enumerate(reports):
        earlier_processes = reports[max(index - 1, 0)].processes  # restarts before the first report are start-up
        for name, process in report.processes.items():
            earlier = earlier_processes.get(name, RUNNING)
            has_restarted = process["restarts"] > earlier["restarts"] and not earlier["is_crashing"]
            if process["is_crashing"] or has_restarted:
                times_by_name[name].append(report.measured_at)
    return times_by_name


def _count_restarts(reports: Sequence[VerificationSample], name: str) -> str:
    counts = [report.processes.get(name, RUNNING)["restarts"] for report in reports]
    count = max(counts) - counts[0]
    return f" ({format_count(count, 'restart')} in the window)" if count else ""
