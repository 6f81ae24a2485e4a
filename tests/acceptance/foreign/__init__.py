"""Independent fake providers: small HTTP servers that implement only the providers' documented behaviour.

They share no code with the product or its simulators. Each keeps a journal of all requests and supports injected
faults, once or repeatedly.
"""

from tests.acceptance.foreign.hook import FakeHook
from tests.acceptance.foreign.launchdarkly import FakeLaunchDarkly
from tests.acceptance.foreign.pagerduty import FakePagerDuty
from tests.acceptance.foreign.server import FakeProvider, Fault, JournalEntry
from tests.acceptance.foreign.site import FakeSite
from tests.acceptance.foreign.slack import FakeSlack
from tests.acceptance.foreign.upstash import FakeUpstash
from tests.acceptance.foreign.vercel import FakeVercel

__all__ = [
    "FakeHook",
    "FakeLaunchDarkly",
    "FakePagerDuty",
    "FakeProvider",
    "FakeSite",
    "FakeSlack",
    "FakeUpstash",
    "FakeVercel",
    "Fault",
    "JournalEntry",
]
