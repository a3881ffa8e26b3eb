"""What the API server does to the objects of files: validation, defaults, admission and apply."""
