# The documentation as a site: make docs. A test builds it strictly.
site_name: Sharing affinity for Kubernetes
docs_dir: docs
hooks: [tools/pages.py]
site_dir: .cache/site
theme:
  name: material
  font: false # nothing is fetched from elsewhere, neither when it is built nor when it is read
  features:
    - navigation.top
    - navigation.tabs
    - navigation.sections
    - content.code.copy
    - content.code.annotate
    - toc.follow
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
plugins:
  - search
markdown_extensions:
  - admonition
  - attr_list
  - md_in_html
  - tables
  - toc:
      permalink: true
  - pymdownx.highlight
  - pymdownx.superfences
# Pages that only keep old links working.
not_in_nav: /faq.md
nav:
  - Start:
      - What and why: index.md
      - Quick start: quick-start.md
      - Concepts: concepts.md
  - Use:
      - Use shared devices: shared-devices.md
      - Change a setting: change-a-setting.md
      - Where pods land: placement.md
      - Important pods get a device: preemption.md
      - Full devices: density.md
      - A GPU trace: gpu-trace.md
      - How rollouts get devices: rollouts.md
      - My pod is pending: pending.md
      - Try manifests: files.md
  - Operate:
      - Install: install.md
      - Platforms: platforms.md
      - Upgrade and roll back: upgrade.md
      - Kubernetes versions: kubernetes-versions.md
      - Back up and restore: backup.md
      - Uninstall: uninstall.md
      - Move to the native feature: native.md
      - Monitoring: monitoring.md
      - Capacity: capacity.md
      - Limit what tenants can lock: lock-limits.md
      - Autoscaling: autoscaling.md
      - Extended resources: extended-resources.md
      - Beside other programs: neighbours.md
      - Kueue: kueue.md
      - Drain a device: drain.md
      - Upgrade nodes: upgrade-nodes.md
      - Security: security.md
      - Limitations: limitations.md
  - Drivers:
      - Drivers: drivers.md
      - Share NVIDIA GPUs: nvidia.md
      - Recipes for network drivers: network-recipes.md
      - Write extractors: cel.md
      - Driver contract: driver-contract.md
      - Write a driver in Python: python-driver.md
      - Give containers a device: real-hardware.md
  - Reference:
      - Troubleshooting: troubleshooting.md
      - Credentials: credentials.md
      - Compatibility: compatibility.md
      - Custom resources: reference/custom-resources.md
      - Commands: reference/commands.md
      - Helm values: reference/helm-values.md
      - Metrics: reference/metrics.md
  - Contribute:
      - Contribute: contributing.md
      - Design: design.md
      - Decisions: decisions.md
      - Benchmarks: benchmarks.md
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn
