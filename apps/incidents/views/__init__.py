from apps.incidents.views.corrections import render_action_form
from apps.incidents.views.forms import DeclareForm, NoteForm, ResolveForm
from apps.incidents.views.lookup import (
    get_incident_or_404,
    get_incident_to_edit,
    get_internal_incident,
    render_incident_page,
)
from apps.incidents.views.notes import submit_note
