"""The `rollback-portal` entry point: start or administer a local portal, or act on a remote one."""

import contextlib
import os
import sys

from rollback_portal.console import replace_unencodable_output
from rollback_portal.distribution import VERSION

USAGE = """Rollback Portal {version}

Local commands:
  demo          Start a demo with four organisations, simulated providers and a bad release to roll back.
  up            Start the portal. Prints a setup link on first run.
  runner        Run allowlisted jobs for a portal on this server or in this network.
  examples      List or print the files that the manual says to copy.
  doctor        Run health checks. See `rollback-portal help` for all local commands.

Remote commands (require PORTAL_URL and PORTAL_TOKEN):
{remote_commands}

Run `rollback-portal COMMAND --help` for details on a command.
"""


def main() -> None:
    """Dispatch the subcommand, importing only what it needs."""
    replace_unencodable_output()
    subcommand = sys.argv[1] if len(sys.argv) > 1 else "--help"
    arguments = sys.argv[2:]
    # Relative paths resolve against the caller's directory, whatever working directory the child processes use.
    with contextlib.suppress(FileNotFoundError):  # the working directory was deleted
        os.environ["PORTAL_CALLED_FROM"] = os.getcwd()
    # uv installs no bytecode. Let Python cache it, or every process would compile its modules again.
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
    sys.dont_write_bytecode = False
    if subcommand in {"--help", "-h"}:
        from rollback_portal.client.command_line import COMMANDS

        remote_commands = "\n".join(f"  {name:<13} {command.description}" for name, command in COMMANDS.items())
        print(USAGE.format(version=VERSION, remote_commands=remote_commands))
    elif subcommand == "runner":
        from rollback_portal.runner import command_line

        sys.exit(command_line.main(arguments))
    elif subcommand in {"demo", "up"}:
        from rollback_portal.instance.commands import launch, options

        launch.run(options.parse(subcommand, arguments))
    else:
        from rollback_portal.instance.commands import portal

        sys.exit(portal.main([subcommand, *arguments]))
