"""The Twilio simulator: texts, calls and numbers of one account for each organisation.

It refuses as Twilio does: numbers that are none, countries that are switched off, people who answered STOP, and in a
trial whatever is not verified. Texts are delivered and calls answered after five seconds.

Settings: `trial` (false), `verified` (list), `stopped` (list), `countries_off` (list of prefixes, such as +7).
Deed: `report` {sid, status, address}: the form that Twilio sends to an address, and its signature.
"""

from apps.providers.simulation.messages import Response, answer
from apps.providers.simulation.world import Refusal, Simulator

from . import orders
from .seed import describe, start

CODES = {401: 20003, 403: 20005, 404: 20404, 405: 20004, 429: 20429}


def refuse(refusal: Refusal) -> Response:
    """An error in Twilio's shape."""
    extra = {"retry_after": refusal.retry_after} if refusal.retry_after else {}
    code = CODES.get(refusal.status, 20001)
    more = f"https://www.twilio.com/docs/errors/{code}"
    said = {"code": code, "message": refusal.message, "more_info": more, "status": refusal.status}
    return answer(refusal.status, said, **extra)


SIMULATOR = Simulator(
    slug="twilio",
    routes=orders.ROUTES,
    start=start,
    describe=describe,
    refuse=refuse,
    controls={"report": orders.report},
)
