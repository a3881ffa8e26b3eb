apiVersion: v2
name: sharing-affinity
description: Sharing affinity for Kubernetes Dynamic Resource Allocation (KEP-5981) on stock clusters
type: application
version: 0.9.0
appVersion: 0.9.0
kubeVersion: ">=1.36.0-0"
keywords: [dra, device, scheduling]
