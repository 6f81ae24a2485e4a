"""Registers this app's callbacks with other apps' hooks, and imports the modules that declare its event handlers."""

from apps.accounts import lifecycle
from apps.accounts.authentication import DISABLE_MFA_ACTION, apply_approved_mfa_disable
from apps.accounts.dual_control import register_change_handler
from apps.people import provisioning
from apps.people.roles import changes, directory_groups
from apps.people.users import duplicate_accounts, invite_links

# Dual control: handlers that apply a change after a second person has approved it.
register_change_handler(DISABLE_MFA_ACTION, apply_approved_mfa_disable)
register_change_handler("role.give", lifecycle.apply_approved_roles)
register_change_handler("person.reactivate", lifecycle.apply_approved_reactivation)
register_change_handler("person.apart", duplicate_accounts.apply_approved_distinction)
register_change_handler(invite_links.COPY_ACTION, invite_links.apply_approved_copy)
register_change_handler("role.change", changes.apply_approved_change)
register_change_handler("role.grant", changes.apply_approved_grant)
register_change_handler("role.substitutes", changes.apply_approved_substitutes)
register_change_handler("group.map", directory_groups.apply_approved_mapping)
register_change_handler(provisioning.ACTION, provisioning.apply_approved_change)
