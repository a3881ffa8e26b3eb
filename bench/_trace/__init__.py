"""The parts of `python -m bench trace`. `workload`, `judge` and `references` use no code of the product."""
