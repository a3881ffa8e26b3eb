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
  - Overview: index.md
  - quick-start.md
  - Concepts:
      - concepts.md
      - limitations.md
  - Tasks:
      - Run workloads:
          - tasks/shared-devices.md
          - tasks/change-a-setting.md
          - tasks/placement.md
          - tasks/pending.md
          - tasks/files.md
      - Set up:
          - tasks/install.md
          - tasks/platforms.md
          - tasks/pod-webhook.md
          - tasks/example-driver.md
          - tasks/drivers.md
          - tasks/gitops.md
          - tasks/cel.md
          - tasks/change-extractors.md
          - tasks/nvidia.md
          - tasks/similar-pods.md
          - tasks/network-recipes.md
          - tasks/extended-resources.md
      - Manage capacity:
          - tasks/capacity.md
          - tasks/lock-limits.md
          - tasks/preemption.md
          - tasks/density.md
          - tasks/warm-devices.md
          - tasks/autoscaling.md
          - tasks/kueue.md
      - Maintain:
          - tasks/monitoring.md
          - tasks/drain.md
          - tasks/upgrade-nodes.md
          - tasks/backup.md
          - tasks/upgrade.md
          - tasks/upgrade-from-0-1.md
          - tasks/native.md
          - tasks/uninstall.md
      - Write a driver:
          - tasks/python-driver.md
          - tasks/real-hardware.md
  - troubleshooting.md
  - Reference:
      - Interfaces:
          - reference/commands.md
          - reference/custom-resources.md
          - reference/helm-values.md
          - reference/metrics.md
          - reference/glossary.md
      - Workloads:
          - reference/placement-rules.md
          - reference/rollouts.md
          - reference/preemption-rules.md
          - reference/repacking-rules.md
          - reference/lock-limit-rules.md
          - reference/explain.md
          - reference/simulation.md
      - Clusters:
          - reference/installation.md
          - reference/monitoring.md
          - reference/capacity.md
          - reference/outages.md
          - reference/node-groups.md
          - reference/kueue.md
          - reference/drain.md
          - reference/credentials.md
          - reference/neighbours.md
          - security.md
      - Drivers:
          - reference/drivers.md
          - reference/cel.md
          - reference/extended-resources.md
          - reference/driver-contract.md
          - reference/python-library.md
      - Support:
          - reference/kubernetes-versions.md
          - reference/compatibility.md
          - reference/tested.md
  - Contribute:
      - contributing.md
      - design/index.md
      - design/decisions.md
      - design/benchmarks.md
      - design/gpu-trace.md
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn
