"""The controllers of workloads: Deployments, StatefulSets, Jobs and the like."""
