"""Local simulators of all providers, with persistent state and fault injection.

`python -m rollback_portal.simulators --port N` serves them, and `run()` starts them for a test. See `server.control`
for the control API, `server.faults` for the fault types, and each simulator for its settings.
"""

from .server.process import SimulatorProcessError, Simulators, run

__all__ = ["SimulatorProcessError", "Simulators", "run"]
