"""Text search for incidents. See docs/architecture/search.md."""

from apps.incidents.search.matching import get_readable_documents
from apps.incidents.search.similarity import find_similar_incidents
