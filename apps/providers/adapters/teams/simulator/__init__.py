"""The Teams simulator: a workflow's address and a bot for one channel of each organisation, and a page that shows it.

A workflow takes whatever is a message with a card, answers 202 and posts it afterwards: a card over 28 KB, or one that
Teams cannot draw, is a failed run and no message. A GET is refused as Power Automate refuses it. The bot signs in with
the app's secret, creates conversations, answers and changes. `/view/<organisation>` shows a channel in the browser.

Settings: `switched_on` (true: whether the workflows are).
"""

from apps.providers.simulation.messages import Response, answer
from apps.providers.simulation.routing import Routes
from apps.providers.simulation.world import Refusal, Simulator

from . import connector, view, workflows
from .seed import describe, start

NAMES = {400: "BadArgument", 401: "Unauthorized", 403: "Forbidden", 404: "NotFound", 405: "MethodNotAllowed"}


def refuse(refusal: Refusal) -> Response:
    """An error in the shape that all three of Microsoft's services have."""
    extra = {"retry_after": refusal.retry_after} if refusal.retry_after else {}
    code = NAMES.get(refusal.status, "ServiceError")
    return answer(refusal.status, {"error": {"code": code, "message": refusal.message}}, **extra)


SIMULATOR = Simulator(
    slug="teams",
    routes=Routes().merge(workflows.ROUTES, connector.ROUTES, view.ROUTES),
    start=start,
    describe=describe,
    refuse=refuse,
)
