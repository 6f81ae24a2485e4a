"""Reports the runner's state to systemd with the sd_notify protocol."""

from __future__ import annotations

import errno
import logging
import os
import socket

logger = logging.getLogger(__name__)


def notify_ready(status: str, *, is_connected: bool) -> None:
    """Complete `systemctl start`, and set the text that `systemctl status` shows. Does nothing outside systemd."""
    #: NOTIFY_SOCKET [internal]: Set by systemd. The runner reports its status to this socket.
    address = os.environ.get("NOTIFY_SOCKET", "")
    if not address:
        return
    if address.startswith("@"):  # the abstract namespace
        address = "\0" + address[1:]
    error_number = 0 if is_connected else errno.ENOTCONN
    status_line = " ".join(status.split())
    message = f"STATUS={status_line}\nERRNO={error_number}\nREADY=1"
    try:
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as connection:
            connection.sendto(message.encode(errors="replace"), address)
    except OSError as error:
        logger.warning("Could not notify systemd (%s).", error.strerror)
