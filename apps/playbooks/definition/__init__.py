from apps.playbooks.definition.approval_rule import (
    build_playbook_rule,
    build_rule,
    get_playbook_impacts,
    get_step_impacts,
    is_restore,
)
from apps.playbooks.definition.catalogue import Catalogue, get_installed_catalogue
from apps.playbooks.definition.checklist_preview import (
    DOCUMENTATION_CHECKLIST_TITLE,
    list_checklists,
    preview_checklists,
)
from apps.playbooks.definition.conditions import CONNECTED_PREFIX, FACT_DESCRIPTIONS, Condition
from apps.playbooks.definition.drill_dates import add_drill_interval, can_run_in, get_next_drill_date
from apps.playbooks.definition.durations import DEFAULT_CHECK_SECONDS, DEFAULT_MANUAL_SECONDS, estimate_step_seconds
from apps.playbooks.definition.effects import (
    BRANCH_ACTIONS,
    DATA_ROLES,
    RELEASING_ROLES,
    RESTORE_ACTIONS,
    EffectKind,
    Operation,
    StepTraits,
    classify_steps,
    may_revert_code,
    only_starts_service,
    predict_kinds,
    predict_operations,
    predict_step_operations,
    refers_to_target,
    restores_release,
    reverts_configuration,
    starts_service,
)
from apps.playbooks.definition.guidance import Checklist, ChecklistItem, Message, Targets, Trigger
from apps.playbooks.definition.placeholders import (
    INTERNAL_PLACEHOLDERS,
    PLACEHOLDER_LABELS,
    escape_braces,
    escape_reserved,
    iter_names,
    iter_nested_names,
    to_template,
)
from apps.playbooks.definition.playbook import (
    MESSAGE_ROLES,
    SEVERITIES,
    ActionStep,
    Check,
    CheckStep,
    Definition,
    GateStep,
    HumanStep,
    Input,
    PromotionStep,
    Stage,
    Step,
    makes_changes,
)
from apps.playbooks.definition.rendering import (
    RenderError,
    describe_unset,
    format_value,
    is_blank,
    label_placeholders,
    render_free_text,
    render_name,
    render_parameters,
    render_text,
    substitute,
    substitute_known,
)
from apps.playbooks.definition.step_comparison import (
    GENERIC_HTTP_PROVIDER,
    adds_changes,
    get_references,
    list_missing_gates,
    resolve_step,
    skips_safeguards,
)
from apps.playbooks.definition.vocabulary import (
    CHECK_BY_SIGNAL,
    Audience,
    DataLoss,
    InputKind,
    OnFailure,
    PlaybookKind,
    Recommendation,
    RollbackScope,
    Symptom,
    TriggerLevel,
)
