"""Ways to run the command line."""
