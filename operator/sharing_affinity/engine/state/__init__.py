"""What the engine knows of the cluster. Events change it; decisions and reports read it."""
