"""Sign-in, and the management of users, roles, tokens, on-call rotations and provisioning."""
