from tests.adapters.conftest import (  # noqa: F401
    allow_loopback,
    attempt_context,
    connect,
    forbidden_server,
    log,
    no_retry_backoff,
    serve,
)
