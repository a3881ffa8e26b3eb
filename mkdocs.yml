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
  - redirects:
      redirect_maps:
        autoscaling.md: tasks/autoscaling.md
        backup.md: tasks/backup.md
        benchmarks.md: design/benchmarks.md
        capacity.md: tasks/capacity.md
        cel.md: tasks/cel.md
        change-a-setting.md: tasks/change-a-setting.md
        compatibility.md: tasks/upgrade.md
        credentials.md: reference/installation.md
        decisions.md: design/index.md
        density.md: tasks/density.md
        design/decisions.md: design/index.md
        design/gpu-trace.md: design/benchmarks.md
        drain.md: tasks/drain.md
        driver-contract.md: reference/driver-contract.md
        drivers.md: tasks/drivers.md
        extended-resources.md: tasks/extended-resources.md
        faq.md: concepts.md
        files.md: tasks/files.md
        gpu-trace.md: design/benchmarks.md
        install.md: tasks/install.md
        kubernetes-versions.md: limitations.md
        kueue.md: tasks/kueue.md
        lock-limits.md: tasks/lock-limits.md
        monitoring.md: tasks/monitoring.md
        native.md: tasks/upgrade.md
        neighbours.md: limitations.md
        network-recipes.md: tasks/network-recipes.md
        nvidia.md: tasks/nvidia.md
        pending.md: troubleshooting.md
        placement.md: tasks/placement.md
        platforms.md: reference/installation.md
        preemption.md: tasks/preemption.md
        python-driver.md: tasks/python-driver.md
        real-hardware.md: tasks/python-driver.md
        reference/capacity.md: tasks/capacity.md
        reference/cel.md: tasks/cel.md
        reference/compatibility.md: tasks/upgrade.md
        reference/credentials.md: reference/installation.md
        reference/drain.md: tasks/drain.md
        reference/drivers.md: tasks/drivers.md
        reference/explain.md: troubleshooting.md
        reference/extended-resources.md: tasks/extended-resources.md
        reference/glossary.md: concepts.md
        reference/kubernetes-versions.md: limitations.md
        reference/kueue.md: tasks/kueue.md
        reference/lock-limit-rules.md: tasks/lock-limits.md
        reference/monitoring.md: tasks/monitoring.md
        reference/neighbours.md: limitations.md
        reference/node-groups.md: tasks/autoscaling.md
        reference/outages.md: troubleshooting.md
        reference/placement-rules.md: tasks/placement.md
        reference/preemption-rules.md: tasks/preemption.md
        reference/python-library.md: tasks/python-driver.md
        reference/repacking-rules.md: tasks/density.md
        reference/rollouts.md: tasks/change-a-setting.md
        reference/simulation.md: tasks/files.md
        rollouts.md: tasks/change-a-setting.md
        shared-devices.md: tasks/shared-devices.md
        tasks/change-extractors.md: tasks/cel.md
        tasks/example-driver.md: quick-start.md
        tasks/native.md: tasks/upgrade.md
        tasks/pending.md: troubleshooting.md
        tasks/platforms.md: reference/installation.md
        tasks/real-hardware.md: tasks/python-driver.md
        tasks/upgrade-from-0-1.md: reference/old-versions.md
        tasks/upgrade-nodes.md: tasks/drain.md
        uninstall.md: tasks/uninstall.md
        upgrade-nodes.md: tasks/drain.md
        upgrade.md: tasks/upgrade.md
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
  - tasks/your-cluster.md
  - Concepts:
      - concepts.md
      - limitations.md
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
          - tasks/capacity.md
          - tasks/rebalance.md
          - tasks/lock-limits.md
          - tasks/preemption.md
          - tasks/density.md
          - tasks/warm-devices.md
          - tasks/autoscaling.md
          - tasks/kueue.md
      - Maintain:
          - tasks/monitoring.md
          - tasks/drain.md
          - tasks/backup.md
          - tasks/upgrade.md
          - tasks/uninstall.md
      - Write a driver:
          - tasks/python-driver.md
  - troubleshooting.md
  - Reference:
      - reference/commands.md
      - reference/checks.md
      - reference/custom-resources.md
      - reference/installation.md
      - reference/helm-values.md
      - reference/metrics.md
      - reference/driver-contract.md
      - reference/tested.md
      - design/benchmarks.md
      - security.md
      - changelog.md
      - reference/old-versions.md
  - Contribute:
      - contributing.md
      - design/index.md
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn
