"""Makes an installation of a demonstration in which people work by now, after everything that was shown has ended."""

from typing import Any

from django.conf import settings
from django.core.management.base import BaseCommand, CommandError

from apps.accounts.models import Organisation, Person
from apps.accounts.permission_codes import ADMINISTER
from apps.demo import people
from apps.demo.seed import PASSWORD_FILE, SIGN_INS_FILE


class Command(BaseCommand):
    """retire-demo"""

    help = "End every sign-in and token of a demonstration for good, so that what people added can go on."
    requires_system_checks = []  # they read every address of the portal, and somebody waits

    def handle(self, *args: Any, **options: Any) -> None:
        """Close the doors first; only then does the directory count as an installation."""
        signs = [settings.DATA_DIR / name for name in (PASSWORD_FILE, SIGN_INS_FILE)]
        if not people.is_demo() and not any(sign.exists() for sign in signs):
            raise CommandError("There is no demonstration here. Nothing was changed.")
        ended, tokens = people.retire()
        for sign in signs:
            sign.unlink(missing_ok=True)
        (settings.DATA_DIR / "was-set-up").touch()
        self.stdout.write(f"{ended} people of the demonstration can no longer sign in, and {tokens} tokens ended.")
        administrators = Person.objects.filter(active=True, roles__rights__contains=[ADMINISTER])
        for team in Organisation.objects.exclude(pk__in=administrators.values("organisation")):
            self.stdout.write(
                f"Nobody administers {team.name} now. If you need it: "
                f"{settings.CALLED('portal person create')} EMAIL --organisation {team.slug} --role admin"
            )
        self.stdout.write(f"Stop the demonstration if it runs, and start the product with {settings.CALLED('up')}.")
