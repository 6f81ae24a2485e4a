"""Amazon ECR: checks the images that a host other than Amazon ECS pulls from it."""

from __future__ import annotations

from rollback_portal.sdk.account_identity.account import Account
from rollback_portal.sdk.check_support import ReadOnlyProvider
from rollback_portal.sdk.contract import ConnectionConfig, Finding, ProviderError
from rollback_portal.sdk.shared import aws
from rollback_portal.sdk.shared.ecr import ECR, EcrImageChecks


class AwsEcrProvider(EcrImageChecks, ReadOnlyProvider):
    """An IAM identity that may describe images. It applies to every environment of the organisation."""

    slug = "aws_ecr"
    name = ECR.name
    settings = aws.AWS_SETTINGS
    credentials = aws.AWS_CREDENTIALS
    roles = ("registry",)
    address_example = "https://api.ecr.us-east-1.amazonaws.com"
    address_required = False
    uses_external_id = True
    support = "https://console.aws.amazon.com/support/home"

    def list_ambient_credentials(self, access: ConnectionConfig) -> tuple[Account, ...]:
        """Return the assumed role, if any."""
        return aws.list_ambient_credentials(access)

    def check_connection(self, access: ConnectionConfig) -> list[Finding]:
        """Check the credentials. Permissions are per repository, so only a lookup can test them."""
        try:
            identity = aws.get_caller_identity(access)
        except ProviderError as error:
            return [Finding.from_error(error, "sign-in")]
        return [Finding("ok", f"Signed in as {identity.arn}.", "sign-in")]
