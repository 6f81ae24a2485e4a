"""Network faults between components (F9)."""

from __future__ import annotations

from typing import TYPE_CHECKING

from tests.faults.rig import WORKERS

if TYPE_CHECKING:
    from tests.faults.injecting import Injector

PG_LINKS = (*(f"{name}-pg" for name in WORKERS), "web-pg")
VIEWERS = "viewers"


def _choose_link(injector: Injector) -> str | None:
    """Return a random link, favouring the workers' database links, or None if it already has an active fault."""
    link = injector.rng.choice((*PG_LINKS, *PG_LINKS[:2], "broker", "provider"))
    return None if link in injector.busy else link


def partition(injector: Injector) -> None:
    """F9: block both directions of a link."""
    if link := _choose_link(injector):
        injector.rig.links.block(link)
        injector.heal_after(
            link, _choose_duration(injector, link), "F9", f"{link} partitioned", lambda: injector.rig.links.heal(link)
        )


def one_way(injector: Injector) -> None:
    """F9: block one direction of a link."""
    if link := _choose_link(injector):
        up = injector.rng.random() < 0.5
        injector.rig.links.block(link, up=up, down=not up)
        description = f"{link} only {'out' if up else 'in'}"
        injector.heal_after(
            link, _choose_duration(injector, link), "F9", description, lambda: injector.rig.links.heal(link)
        )


def slow_line(injector: Injector) -> None:
    """F9: add latency to a link."""
    if link := _choose_link(injector):
        injector.rig.links.add_latency(link, injector.rng.uniform(0.005, 0.15))
        injector.heal_after(
            link, _choose_duration(injector, link), "F9", f"{link} slow", lambda: injector.rig.links.heal(link)
        )


def reset_lines(injector: Injector) -> None:
    """F9: reset every connection on a link."""
    if link := _choose_link(injector):
        leased_runs = injector.list_leased_runs(link.removesuffix("-pg"))
        if injector.rig.links.reset(link):
            injector.tally.record_fault("F9", f"{link} reset", affected=leased_runs)


def cut_after_bytes(injector: Injector) -> None:
    """F9: reset the next connection after a random number of bytes."""
    link = injector.rng.choice((*PG_LINKS, "provider"))
    injector.rig.links.cut_after(link, injector.rng.randint(1, 4000))
    injector.tally.record_fault("F9", f"{link} cut after some bytes")


def cut_viewers(injector: Injector) -> None:
    """F9: reset viewer connections, immediately or mid-stream."""
    if VIEWERS in injector.busy:
        return
    if injector.rng.random() < 0.5:
        injector.rig.links.cut_after(VIEWERS, injector.rng.randint(1, 20_000))
    elif not injector.rig.links.reset(VIEWERS):
        return
    injector.tally.record_fault("F9", "viewers cut")


def silence_viewers(injector: Injector) -> None:
    """F9: block data to viewers, sometimes for longer than their heartbeat timeout."""
    if VIEWERS not in injector.busy:
        injector.rig.links.block(VIEWERS, up=True)
        seconds = injector.rng.uniform(0.5, 15.0)
        heal = injector.rig.links.heal
        injector.heal_after(VIEWERS, seconds, "F9", "viewers blocked", lambda: heal(VIEWERS), hits=False)


def _choose_duration(injector: Injector, link: str) -> float:
    max_seconds = 1.0 if link == "web-pg" else 5.0  # a web outage blocks every environment
    return min(max_seconds, injector.rng.choice((0.3, 0.6, 1.0, 1.0, 2.0, 3.0, 5.0)))
