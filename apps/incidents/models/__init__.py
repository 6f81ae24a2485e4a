"""Models for incidents and their search index."""

from apps.incidents.models.clients import Client
from apps.incidents.models.impact import (
    IMPACT_BY_SEVERITY,
    AffectedEnvironment,
    ImpactLevel,
    IncidentImpact,
    RetainedAssessment,
)
from apps.incidents.models.incidents import Incident, IncidentQuerySet, StartSource
from apps.incidents.models.notes import Attachment, Note
from apps.incidents.models.search import DocumentKind, SearchDocument
from apps.incidents.models.severities import URGENT_SEVERITIES, Severity, SeverityDefinition
