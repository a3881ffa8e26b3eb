"""What the state says to people and policies."""
