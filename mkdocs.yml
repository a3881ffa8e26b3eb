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
extra_css: [site.css]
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
  - pymdownx.quotes:
      callouts: true # `> [!WARNING]` is a box, as on GitHub
  - pymdownx.superfences
nav:
  - Overview: index.md
  - quick-start.md
  - stories.md
  - First month with GPUs:
      - tasks/your-cluster.md
      - concepts.md
      - tasks/capacity.md
      - tasks/rebalance.md
      - tasks/drain.md
      - troubleshooting.md
  - Tasks:
      - Set up:
          - tasks/install.md
          - tasks/configure.md
          - tasks/pod-webhook.md
          - tasks/drivers.md
          - tasks/gitops.md
          - tasks/cel.md
          - tasks/pilot.md
          - tasks/idle-gpus.md
          - tasks/nvidia.md
          - tasks/similar-pods.md
          - tasks/network-recipes.md
          - tasks/extended-resources.md
      - Run workloads:
          - tasks/shared-devices.md
          - tasks/change-a-setting.md
          - tasks/placement.md
          - tasks/files.md
      - Manage capacity:
          - tasks/lock-limits.md
          - tasks/preemption.md
          - tasks/density.md
          - tasks/warm-devices.md
          - tasks/autoscaling.md
          - tasks/kueue.md
      - Maintain:
          - tasks/monitoring.md
          - tasks/backup.md
          - tasks/upgrade.md
          - tasks/uninstall.md
      - Write a driver:
          - tasks/python-driver.md
  - Reference:
      - limitations.md
      - reference/commands.md
      - reference/checks.md
      - reference/custom-resources.md
      - reference/installation.md
      - reference/helm-values.md
      - reference/metrics.md
      - reference/driver-library.md
      - reference/driver-contract.md
      - reference/tested.md
      - design/benchmarks.md
      - security.md
      - changelog.md
  - Contribute:
      - contributing.md
      - design/index.md
      - design/decisions.md
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn
