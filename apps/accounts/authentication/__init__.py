"""Sessions, re-authentication, the MFA policy, token secrets and limits on attempts."""
