"""A week of cluster life in minutes, on a real control plane with hand-made nodes.

`plan` draws from a seed what happens when; `manifests` has the Kubernetes objects for it; `player` does it;
`kubelets` stands in for the nodes; `feed` follows the API server; `judge`, `allocations` and `evictions` take
every change and say what was wrong. Each of them can be read without the others;
`tests/integration/histories/test_week.py` puts them together.
"""
