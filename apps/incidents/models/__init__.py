"""Models for incidents and their search index."""

from apps.incidents.models.incidents import (
    IMPACT_BY_SEVERITY,
    URGENT_SEVERITIES,
    AffectedEnvironment,
    Attachment,
    Client,
    ImpactLevel,
    Incident,
    IncidentImpact,
    IncidentQuerySet,
    Note,
    RetainedAssessment,
    Severity,
    SeverityDefinition,
)
from apps.incidents.models.search import DocumentKind, SearchDocument
