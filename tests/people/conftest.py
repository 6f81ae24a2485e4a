from tests.accounts.conftest import _fast_password_hashing, ada, mallory, oidc_provider, rae, sam, team  # noqa: F401
