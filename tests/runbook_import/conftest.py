from tests.playbooks.conftest import ada, ivo, mallory, mavericks, rae, sam  # noqa: F401
