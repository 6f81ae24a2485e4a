from apps.providers.views.connections import build_detail_context, get_connection_provider, visible_connections
from apps.providers.views.forms import (
    CredentialsForm,
    LinesField,
    NumberField,
    ReplaceCredentialsForm,
    SecretTextarea,
    bind_check_form,
    build_connection_field,
    build_parameter_field,
    call_with_form_errors,
    render_field_help,
)
from apps.providers.views.runner_forms import build_runner_field, list_selectable_runners
from apps.providers.views.runner_protocol import authenticate_runner, parse_message, runner_endpoint
from apps.providers.views.tiles import ProviderTile, get_role_category, get_tile_query, search_tiles
