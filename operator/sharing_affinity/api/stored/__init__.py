"""What the operator stores on claims and pods. Each later release has to read it."""
