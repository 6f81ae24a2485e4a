from apps.deployments.production.account_usage import (
    AccountUse,
    find_production_use,
    get_roles_reaching_production,
    list_account_uses,
    list_production_environment_ids,
    list_production_uses,
    list_reached_environments,
    match_production_uses,
    reaches_production,
)
from apps.deployments.production.reach import Reach
from apps.deployments.production.separation import find_separable_use, find_shared_use, mark_separate
