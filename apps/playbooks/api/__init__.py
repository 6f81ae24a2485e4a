from apps.playbooks.api.bodies import (
    MARKDOWN_TYPES,
    OPENAPI_REQUEST_BODY,
    get_content_type,
    read_body,
    read_body_as_yaml,
)
from apps.playbooks.api.matrix import TriageAnswers
from apps.playbooks.api.playbooks import router
from apps.playbooks.api.schemas import RevisionResponse, get_revision_url
