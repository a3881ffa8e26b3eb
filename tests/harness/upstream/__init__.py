"""Programs of other projects, which judge or run beside the operator."""
