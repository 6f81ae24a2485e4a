"""Settings, entry points, and the packages that need no Django project: the SDK, adapters, runner, CLI and launcher."""
