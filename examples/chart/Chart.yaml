apiVersion: v2
name: shop
description: Two Deployments on one subnet, which one helm upgrade can change in a full cluster
version: 0.1.0
