"""Seed data and connection details of the Clerk simulator."""

from rollback_portal.simulators.server.world import ConnectionDetails, State, default_settings
from rollback_portal.simulators.shared.organisations import ORGANISATIONS, Organisation

USER_COUNT = 40


def get_secret_key(organisation: Organisation) -> str:
    """Return the secret key of the organisation's production instance."""
    return f"sk_live_simulated{organisation.id_fragment}"


def build_initial_state(epoch: float) -> State:
    """Seed an instance with users for every organisation."""
    return {
        "simulation": default_settings(signing_keys=1),
        "keys": {get_secret_key(organisation): organisation.slug for organisation in ORGANISATIONS},
        "instances": {
            organisation.slug: [_build_user(organisation, number, int(epoch * 1000)) for number in range(USER_COUNT)]
            for organisation in ORGANISATIONS
        },
    }


def describe_connection(state: State, organisation: Organisation) -> ConnectionDetails:
    return {
        "settings": {"instance": "production"},
        "credentials": {"secret_key": get_secret_key(organisation)},
        "objects": {"users": len(state["instances"][organisation.slug])},
    }


def _build_user(organisation: Organisation, number: int, timestamp_ms: int) -> dict[str, object]:
    user_id = f"user_{organisation.id_fragment[:8]}{number:04d}"
    email = {
        "id": f"idn_{user_id}",
        "object": "email_address",
        "email_address": f"user{number}@{organisation.slug}.example",
        "reserved": False,
        "verification": None,
        "linked_to": [],
        "created_at": timestamp_ms,
        "updated_at": timestamp_ms,
    }
    null_fields = (
        "external_id",
        "primary_phone_number_id",
        "primary_web3_wallet_id",
        "username",
        "mfa_enabled_at",
        "mfa_disabled_at",
        "lockout_expires_in_seconds",
        "verification_attempts_remaining",
        "legal_accepted_at",
        "locale",
    )
    list_fields = (
        "phone_numbers",
        "web3_wallets",
        "passkeys",
        "external_accounts",
        "saml_accounts",
        "enterprise_accounts",
    )
    false_fields = (
        "has_image",
        "two_factor_enabled",
        "totp_enabled",
        "backup_code_enabled",
        "banned",
        "locked",
        "create_organization_enabled",
    )
    return {
        "id": user_id,
        "object": "user",
        "primary_email_address_id": email["id"],
        "first_name": "User",
        "last_name": str(number),
        "email_addresses": [email],
        "password_enabled": True,
        "public_metadata": {},
        "delete_self_enabled": True,
        "last_sign_in_at": timestamp_ms,
        "last_active_at": timestamp_ms,
        "created_at": timestamp_ms,
        "updated_at": timestamp_ms,
        **dict.fromkeys(null_fields),
        **{name: [] for name in list_fields},
        **dict.fromkeys(false_fields, False),
    }
