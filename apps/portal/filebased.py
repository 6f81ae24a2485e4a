"""The email backend without an EMAIL_URL. Unlike Django's, it keeps links whole, so that they can be copied."""

import email.policy

from django.core.mail import EmailMessage
from django.core.mail.backends import filebased

UNWRAPPED = email.policy.default.clone(max_line_length=998)  # the limit of RFC 5322


class EmailBackend(filebased.EmailBackend):
    def write_message(self, message: EmailMessage) -> None:
        content = message.message(policy=UNWRAPPED).as_bytes() + b"\n" + b"-" * 79 + b"\n"
        self.stream.write(content)  # type: ignore[arg-type]  # django-stubs has the console backend's text stream
