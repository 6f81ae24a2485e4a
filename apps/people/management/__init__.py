from apps.people.management.errors import as_command_error, ask_confirmation, get_organisation
