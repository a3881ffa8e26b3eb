"""What the state says to people and policies. No decision depends on it."""
