"""Converts a demo that is now in real use into an installation, after revoking all demo credentials."""

import shlex

from django.conf import settings
from django.core.management.base import BaseCommand, CommandError

from apps.accounts.models import Organisation, Person
from apps.accounts.permission_codes import ADMINISTER
from apps.demo import people
from apps.demo.access import PASSWORD_FILE, SIGN_INS_FILE


class Command(BaseCommand):
    """The retire-demo command."""

    help = "Permanently disable all demo accounts and tokens, keeping the data that users added."
    requires_system_checks = []  # they load every URL pattern, which is slow

    def handle(self, *args: object, **options: object) -> None:
        """Revoke the demo's access first, and only then mark the data directory as an installation."""
        credential_files = [settings.DATA_DIR / name for name in (PASSWORD_FILE, SIGN_INS_FILE)]
        if not people.is_demo() and not any(path.exists() for path in credential_files):
            raise CommandError("No demo found. Nothing was changed.")
        retired = people.retire_demo_accounts()
        for path in credential_files:
            path.unlink(missing_ok=True)
        (settings.DATA_DIR / "was-set-up").touch()  # marks it as a real installation
        self.stdout.write(f"Deactivated {retired.people} demo users and revoked {retired.tokens} tokens.")

        format_command = settings.CALLED  # returns a command as it must be typed in this kind of installation
        data_option = f"--data-dir {shlex.quote(str(settings.DATA_DIR))}"  # a demo's is not the default
        administrators = Person.objects.filter(active=True, roles__permission_codes__contains=[ADMINISTER])
        for organisation in Organisation.objects.exclude(pk__in=administrators.values("organisation")):
            self.stdout.write(
                f"{organisation.name} now has no administrator. To add one, run: "
                f"{format_command('portal person create')} EMAIL --organisation {organisation.slug} --role "
                f"admin {data_option}"
            )
        self.stdout.write(f"Stop the demo if it is running, then run: {format_command('up')} {data_option}")
