"""The Jira simulator: issues, comments, links and workflows, in the cloud (version 3 of the API) and elsewhere (2).

The cloud signs in by an e-mail address and a token, and writes texts as documents; a data center takes the token alone,
and plain texts. A project has one workflow, whose every status leads to every other one.

Settings: `language` (en | de: of the statuses), `rights` (write | read), `wants_team` (false; true: each issue needs a
team), `asks_resolution` (false; true: who ends the work must say how), `search_delay_seconds` (0: until an issue is
found). Deeds: `move` {issue, status, resolution?}, `join` {organisation, versions}.
"""

from apps.providers.simulation.world import Simulator

from .access import guard, refuse
from .control_actions import DEEDS
from .seed import describe, start
from .serving import ROUTES

SIMULATOR = Simulator(
    slug="jira", routes=ROUTES, start=start, describe=describe, refuse=refuse, controls=DEEDS, guard=guard
)
