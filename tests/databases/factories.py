from apps.databases.models import ExemptionKind, SchemaExemption


def create_no_database_record(environment, person, *, reason="A static site", **fields):
    """Store the record without its approval request."""
    return SchemaExemption.objects.create(
        organisation_id=environment.organisation_id,
        environment=environment,
        kind=ExemptionKind.NO_DATABASE,
        reason=reason,
        created_by=person,
        **fields,
    )
