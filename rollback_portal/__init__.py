"""Project wiring only: settings, URLs, the API root, the ASGI application, Celery and the launcher."""
