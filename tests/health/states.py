"""Names the state of an environment's measurements."""

from apps.health.status import get_health


def get_health_state(health):
    if health.is_failing:
        return "broken"
    return "in_order" if health.is_healthy else "unmeasured"


def get_state_or_warning(environment):
    """Return the name of the first warning if no threshold is breached, and otherwise the state."""
    health = get_health(environment)
    return health.warnings[0].kind.name.lower() if health.warnings and not health.breaches else get_health_state(health)
