"""Links to the pages that show readiness."""

from django.urls import reverse

from apps.deployments.models import Deployment, Environment
from apps.playbooks.library import get_definition
from apps.playbooks.models import Revision


def get_readiness_url(environment: Environment) -> str:
    """Return the path of the environment's checks on its service's page."""
    return f"{reverse('releases:service', args=[environment.service.slug])}#readiness-{environment.pk}"


def get_dry_run_url(environment: Environment, revision: Revision) -> str:
    """Return the path of a dry run of the revision in the environment."""
    query = {"environment": str(environment.pk), "revision": revision.number}
    return reverse("rollbacks:dry_run", args=[revision.playbook.slug], query=query)


def get_verdict_url(deployment: Deployment) -> str:
    """Return the path of the reason field with which a deployment is marked as known good or known bad."""
    query = {"deployment": str(deployment.pk)}
    return reverse("releases:service", args=[deployment.service.slug], query=query, fragment=f"why-{deployment.pk}")


def get_step_url(revision: Revision, step_name: str) -> str:
    """Return the path of the step in the editor, or of the playbook if a later revision may have moved it."""
    playbook = revision.playbook
    names = [step.name for step in get_definition(revision).steps]
    if step_name in names and not playbook.revisions.filter(number__gt=revision.number).exists():
        return reverse("playbooks:step", args=[playbook.slug, names.index(step_name) + 1])
    return reverse("playbooks:playbook", args=[playbook.slug])
