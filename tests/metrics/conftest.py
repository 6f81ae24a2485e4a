"""The stage of the figures: an environment with a past."""

import pytest

from tests.incidents.stage import environment, ian, mallory, page, program, stella
from tests.metrics.past import Past

__all__ = ["environment", "ian", "mallory", "page", "program", "stella"]


@pytest.fixture
def past(environment):
    return Past(environment)
