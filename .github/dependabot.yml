# The base image needs no entry: its tag follows the patch releases of Python and Debian.
# The Go modules of e2e/go and tests/oracle change only together with e2e/versions.py.
version: 2
updates:
  - package-ecosystem: uv
    directory: /
    schedule:
      interval: weekly
    groups:
      python:
        update-types: [minor, patch]
  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
    groups:
      actions:
        patterns: ["*"]
  - package-ecosystem: gomod
    directory: /tests/actionlint
    schedule:
      interval: monthly
    allow:
      - dependency-name: github.com/rhysd/actionlint
        dependency-type: all
