from apps.approvals.api.schemas import ApprovalRequestResponse, ApprovalStatus
