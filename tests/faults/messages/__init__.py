"""The message campaign: processes are killed between an audit event and the delivery of its messages."""
