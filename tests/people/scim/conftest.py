import pytest

from tests.accounts.support.scim import IdentityProvider


@pytest.fixture
def idp(ada):
    """An identity provider with a token that Ada created."""
    return IdentityProvider(ada)
