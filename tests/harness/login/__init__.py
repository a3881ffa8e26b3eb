"""What tests of logins need: certificates, endpoints that record, and our clients."""
