"""Changes the extractors of pools in use, and foresees the effect on their holders."""
