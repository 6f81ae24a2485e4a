"""Local simulators of all providers, with persistent state and fault injection.

`python -m apps.providers.simulation --port N` serves them, and `run()` starts them for a test. See `control` for the
control API, `faults` for the fault types, and each simulator for its settings.
"""

from .process import SimulatorProcessError, Simulators, run

__all__ = ["SimulatorProcessError", "Simulators", "run"]
