"""Text search for incidents."""

from apps.incidents.search.matching import get_readable_documents
from apps.incidents.search.similarity import find_similar_incidents
