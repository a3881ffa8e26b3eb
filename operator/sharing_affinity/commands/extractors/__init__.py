"""Changes the extractors of pools that are in use, and predicts the effect on the allocated claims."""
