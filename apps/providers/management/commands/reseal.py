"""The deprecated name of `reencrypt`."""

from apps.providers.management.commands import reencrypt


class Command(reencrypt.Command):
    """Runs `reencrypt`."""

    help = "Deprecated. Use `reencrypt`."
