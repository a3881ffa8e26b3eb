"""What administrators write to adopt a driver, and the objects that the operator makes for it."""
