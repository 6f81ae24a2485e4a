"""The clients that an incident can affect."""

from django.db import models

from apps.timeline.isolation.foreign_keys import OrganisationRow


class Client(OrganisationRow):
    """A customer that is notified by name, such as an agency or a tenant. Retired clients stay on past incidents."""

    name = models.CharField(max_length=120)
    retired = models.BooleanField(default=False)

    class Meta:
        constraints = [models.UniqueConstraint(fields=["organisation", "name"], name="one_client_per_name")]
        ordering = ["name"]

    def __str__(self) -> str:
        return self.name
