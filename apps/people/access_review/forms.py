"""Forms of the access review page."""

from django import forms


class ConfirmationForm(forms.Form):
    """The digest of the access list that was displayed."""

    reviewed_digest = forms.CharField(required=False, strip=False)


class MfaRequirementForm(forms.Form):
    """Enables or disables the MFA requirement."""

    mfa_required = forms.CharField(required=False, strip=False)

    def clean_mfa_required(self) -> bool:
        return bool(self.cleaned_data["mfa_required"] == "yes")
