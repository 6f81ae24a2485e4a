"""AWS credentials and the CloudWatch adapter."""
