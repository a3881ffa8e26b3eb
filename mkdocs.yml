# The documentation as a site: make docs. A test builds it strictly.
site_name: Sharing affinity for Kubernetes
docs_dir: docs
hooks: [tools/pages.py]
site_dir: .cache/site
# Messages of earlier releases name these files, so each points to its page. The site has redirects instead.
exclude_docs: |
  /autoscaling.md
  /cel.md
  /drivers.md
  /extended-resources.md
  /install.md
  /kueue.md
  /uninstall.md
  /upgrade.md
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
extra_css: [site.css]
plugins:
  - search
  - redirects:
      redirect_maps:
        autoscaling.md: tasks/autoscaling.md
        backup.md: tasks/backup.md
        benchmarks.md: design/benchmarks.md
        capacity.md: tasks/capacity.md
        cel.md: tasks/cel.md
        change-a-setting.md: tasks/change-a-setting.md
        compatibility.md: reference/compatibility.md
        credentials.md: reference/credentials.md
        decisions.md: design/decisions.md
        density.md: tasks/density.md
        drain.md: tasks/drain.md
        driver-contract.md: reference/driver-contract.md
        drivers.md: tasks/drivers.md
        extended-resources.md: tasks/extended-resources.md
        faq.md: concepts.md
        files.md: tasks/files.md
        gpu-trace.md: design/gpu-trace.md
        install.md: tasks/install.md
        kubernetes-versions.md: reference/kubernetes-versions.md
        kueue.md: tasks/kueue.md
        lock-limits.md: tasks/lock-limits.md
        monitoring.md: tasks/monitoring.md
        native.md: tasks/native.md
        neighbours.md: reference/neighbours.md
        network-recipes.md: tasks/network-recipes.md
        nvidia.md: tasks/nvidia.md
        pending.md: tasks/pending.md
        placement.md: tasks/placement.md
        platforms.md: tasks/platforms.md
        preemption.md: tasks/preemption.md
        python-driver.md: tasks/python-driver.md
        real-hardware.md: tasks/real-hardware.md
        rollouts.md: reference/rollouts.md
        shared-devices.md: tasks/shared-devices.md
        uninstall.md: tasks/uninstall.md
        upgrade-nodes.md: tasks/upgrade-nodes.md
        upgrade.md: tasks/upgrade.md
markdown_extensions:
  - admonition
  - attr_list
  - md_in_html
  - tables
  - toc:
      permalink: true
  - pymdownx.highlight
  - pymdownx.superfences
nav:
  - Start:
      - What and why: index.md
      - Quick start: quick-start.md
      - Concepts: concepts.md
  - Use:
      - Use shared devices: tasks/shared-devices.md
      - Change a setting: tasks/change-a-setting.md
      - Where pods land: tasks/placement.md
      - Important pods get a device: tasks/preemption.md
      - Full devices: tasks/density.md
      - A GPU trace: design/gpu-trace.md
      - How rollouts get devices: reference/rollouts.md
      - My pod is pending: tasks/pending.md
      - Try manifests: tasks/files.md
  - Operate:
      - Install: tasks/install.md
      - Platforms: tasks/platforms.md
      - Upgrade and roll back: tasks/upgrade.md
      - Kubernetes versions: reference/kubernetes-versions.md
      - Back up and restore: tasks/backup.md
      - Uninstall: tasks/uninstall.md
      - Move to the native feature: tasks/native.md
      - Monitoring: tasks/monitoring.md
      - Capacity: tasks/capacity.md
      - Limit what tenants can lock: tasks/lock-limits.md
      - Autoscaling: tasks/autoscaling.md
      - Extended resources: tasks/extended-resources.md
      - Beside other programs: reference/neighbours.md
      - Kueue: tasks/kueue.md
      - Drain a device: tasks/drain.md
      - Upgrade nodes: tasks/upgrade-nodes.md
      - Security: security.md
      - Limitations: limitations.md
  - Drivers:
      - Drivers: tasks/drivers.md
      - Share NVIDIA GPUs: tasks/nvidia.md
      - Recipes for network drivers: tasks/network-recipes.md
      - Write extractors: tasks/cel.md
      - Driver contract: reference/driver-contract.md
      - Write a driver in Python: tasks/python-driver.md
      - Give containers a device: tasks/real-hardware.md
  - Reference:
      - Troubleshooting: troubleshooting.md
      - Credentials: reference/credentials.md
      - Compatibility: reference/compatibility.md
      - Custom resources: reference/custom-resources.md
      - Commands: reference/commands.md
      - Helm values: reference/helm-values.md
      - Metrics: reference/metrics.md
      - Glossary: reference/glossary.md
      - What was tested: reference/tested.md
  - Contribute:
      - Contribute: contributing.md
      - Design: design/index.md
      - Decisions: design/decisions.md
      - Benchmarks: design/benchmarks.md
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn
