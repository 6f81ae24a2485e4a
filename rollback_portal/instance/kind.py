"""Whether a data directory holds a demonstration or an installation: the one is never started as the other.

A demonstration shows its sign-ins to everybody. What was made in it would open whatever is added later.
"""

from rollback_portal.distribution import called
from rollback_portal.instance import environment
from rollback_portal.instance.data_dir import Places
from rollback_portal.instance.terminal import Trouble

DEMO, UP = "demo", "up"


def kind_of(places: Places) -> str:
    """Return `demo` or `up`, told by what lies there, whatever version has made it; nothing where neither was."""
    if places.demo_password.exists() or places.sign_ins.exists():
        return DEMO
    if places.was_set_up.exists():
        return UP
    return environment.kept_door(places.door).mode if places.door.exists() else ""


def demand(places: Places, wanted: str) -> None:
    """Raise Trouble where the directory holds the other kind."""
    there = kind_of(places)
    if there in ("", wanted):
        return
    if there == DEMO:
        raise Trouble(
            f"{places.data} holds a demonstration: whoever has seen its sign-in page could open what you add. Nothing "
            "was started or changed. Give the product a folder of its own with --data-dir, or go on with the "
            f"demonstration: {called('demo')} --data-dir '{places.data}'. If people work in it already, first run "
            f"{called('portal retire-demo')} --data-dir '{places.data}'."
        )
    raise Trouble(
        f"{places.data} holds an installation, which a demonstration would open to everybody. Nothing was started or "
        "changed. Give the demonstration a folder of its own with --data-dir."
    )
