"""Twilio simulator: one account per organisation, with texts, calls and phone numbers.

Like Twilio, it rejects invalid numbers, disabled countries and recipients who replied STOP. A trial account cannot send
custom text or call unverified numbers. Texts are delivered and calls completed after five seconds, but a text between
+1 numbers is accepted and then fails unless the sender is registered.

Settings: `trial` (false), `verified` (list), `stopped` (list), `countries_off` (list of prefixes, such as +7),
`registered` (true), `extra_numbers` (list of additional sender numbers).

Control action: `report` {sid, status, address} returns the status callback form for that URL and its signature.
"""

from rollback_portal.simulators.server.messages import Response
from rollback_portal.simulators.server.world import ErrorDetails, Simulator

from . import messaging
from .seed import build_initial_state, describe_connection

ERROR_CODES = {401: 20003, 403: 20005, 404: 20404, 405: 20004, 429: 20429}


def error_response(error: ErrorDetails) -> Response:
    """Build an error response in Twilio's format."""
    code = ERROR_CODES.get(error.status, 20001)
    docs_url = f"https://www.twilio.com/docs/errors/{code}"
    payload = {"code": code, "message": error.message, "more_info": docs_url, "status": error.status}
    return error.to_response(payload)


SIMULATOR = Simulator(
    slug="twilio",
    routes=messaging.ROUTES,
    build_initial_state=build_initial_state,
    describe_connection=describe_connection,
    error_response=error_response,
    control_actions={"report": messaging.build_status_callback},
)
