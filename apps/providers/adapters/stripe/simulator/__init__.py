"""The Stripe simulator: one account for each organisation, of which the balance can be read.

The key may come as bearer token or as the user of Basic sign-in. Settings: `livemode` (true), `balance_right` (true:
whether restricted keys may read the balance), `failing_payments_percent` (5). A request over the limit answers 429 with
the code `rate_limit`.
"""

from apps.providers.simulation.messages import Request, Response
from apps.providers.simulation.world import Simulator, World

from .account import ROUTES, guard, refuse
from .seed import describe, start


def finish(world: World, request: Request, response: Response) -> Response:
    """Every answer names its request."""
    response.headers.update({"request-id": f"req_sim{world.now_ms()}", "stripe-version": "2026-01-28.clover"})
    return response


SIMULATOR = Simulator(
    slug="stripe", routes=ROUTES, start=start, describe=describe, refuse=refuse, guard=guard, finish=finish
)
