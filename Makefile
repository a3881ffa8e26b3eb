# Everything starts here and needs make and Python >= 3.15 with venv. The first target that needs packages makes .venv.
#   make try                  who shares a device and who waits, without a cluster
#   make kind-up              a kind cluster with the operator and the example driver; needs Docker
#   make demo                 the story, on a real cluster of its own
#   make test                 the tests that need no Go, Docker or root
#   make test-all             all tests that this host can run
#   make help                 the rest

SHELL := /bin/sh
.DEFAULT_GOAL := help
.DELETE_ON_ERROR:
MAKEFLAGS += --no-print-directory --no-builtin-rules

PYTHON ?= python3
ROOT := $(CURDIR)
PY := $(ROOT)/.venv/bin/python

# A missing or read-only home: tools get one under .cache instead of writing to a folder named "~".
ifeq ($(shell [ -n "$$HOME" ] && [ -d "$$HOME" ] && [ -w "$$HOME" ] && echo yes),)
export HOME := $(ROOT)/.cache/home
endif
# Local clusters are never reached through a proxy.
comma := ,
export NO_PROXY := $(if $(NO_PROXY),$(NO_PROXY)$(comma),$(if $(no_proxy),$(no_proxy)$(comma)))localhost,127.0.0.1,::1
export no_proxy := $(NO_PROXY)
export PYTHONUNBUFFERED := 1
unexport PYTHONHOME PYTHONPATH PYTHONSAFEPATH VIRTUAL_ENV
# Without bytecode, every process compiles its imports again, which takes seconds.
unexport PYTHONDONTWRITEBYTECODE

.PHONY: help python bootstrap try kind-up kind-down demo test test-all test-long deflake ci lint format bench docs images release build lock clean

help: ## this list
	@awk -F ':.*## ' '/^[a-z-]*:.*## / { printf "  make %-13s%s\n", $$1, $$2 }' Makefile
	@echo '  variables: PYTHON=, FILE= (try), CLUSTER=auto|local|kind|current, KEEP=1 (demo), STAGES="unit integration", ARGS="-k word" (test)'

python:
	@"$(PYTHON)" -c 'import sys; sys.exit(sys.version_info < (3, 15))' || { \
		echo 'Python 3.15 or newer is needed, and $(PYTHON) is not. Name one: make PYTHON=/path/to/python3.15' >&2; exit 2; }
	@mkdir -p "$(ROOT)/.cache/home"

bootstrap: python ## make .venv from the lock file (all others do it themselves)
	@"$(PYTHON)" -m tools.bootstrap

try: python ## who shares a device, who waits and why, without a cluster; FILE= takes your manifests
	@"$(PYTHON)" -m tools.bootstrap cli
	@exec "$(PY)" -m tools.try_it

kind-up: python ## a kind cluster with the operator and the example driver; run it again after a change
	@"$(PYTHON)" -m e2e.dockerhost
	@"$(PYTHON)" -m tools.bootstrap cli
	@exec "$(PY)" -m e2e.quickstart up

kind-down: python ## remove the cluster of kind-up
	@"$(PYTHON)" -m tools.bootstrap cli
	@exec "$(PY)" -m e2e.quickstart down

demo: python ## the story on a real cluster; CLUSTER=local|kind|current picks one, KEEP=1 leaves it up
	@"$(PYTHON)" -m e2e.forecast "$(or $(CLUSTER),auto)"
	@"$(PYTHON)" -m tools.bootstrap
	@exec "$(PY)" -m e2e.demo --cluster "$(or $(CLUSTER),auto)"

test: bootstrap ## the tests that need no Go, Docker or root; with STAGES= or CLUSTER=, like test-all
	@exec "$(PY)" -m tools.run_tests --stages "$(or $(STAGES),$(if $(CLUSTER),,unit))" -- $(ARGS)

test-all: bootstrap ## all tests this host can run; STAGES= and ARGS= narrow it
	@exec "$(PY)" -m tools.run_tests --stages "$(STAGES)" -- $(ARGS)

test-long: bootstrap ## the tests that are too slow for make test-all; STAGES= picks groups, see tests/README.md
	@exec "$(PY)" -m tools.run_tests --stages "$(or $(STAGES),long 1.38)" -- $(ARGS)

deflake: bootstrap ## repeat make test-all with shuffled modules on busy cores; ROUNDS=3, SEED= repeats a round
	@exec "$(PY)" -m tools.deflake --stages "$(STAGES)" $(if $(SEED),--seed "$(SEED)") $(if $(ROUNDS),--rounds "$(ROUNDS)") -- $(ARGS)

ci: bootstrap ## lint and make test-all with the strictness of CI
	@exec env CI=true "$(PY)" -m tools.run_tests --lint --stages "$(STAGES)" -- $(ARGS)

lint: bootstrap ## ruff, mypy --strict, layers
	@exec "$(PY)" -m tools.run_tests --lint --stages none

format: bootstrap ## let ruff format and fix
	@exec "$(PY)" -m ruff check --fix-only --quiet .
	@exec "$(PY)" -m ruff format .

bench: bootstrap ## throughput and latency
	@if [ -d bench ]; then "$(PY)" -m bench $(ARGS); else echo 'no benchmarks in this tree yet' >&2; exit 2; fi

build: bootstrap ## cluster binaries, into a cache of this user (test-all and demo do it themselves)
	@exec "$(PY)" -m e2e build $(ARGS)

docs: bootstrap ## update the reference pages, and show the documentation at http://localhost:8000
	@"$(PY)" -m tools.reference
	@exec "$(PY)" -m mkdocs serve $(ARGS)

images: bootstrap ## container images as archives; ARGS=--architecture=amd64 for other nodes
	@exec "$(PY)" -m e2e images $(ARGS)

release: bootstrap ## images, chart, manifests and command line into dist/release; REGISTRY=, PUSH=1 pushes, VERSION= overrides
	@exec "$(PY)" -m tools.release $(if $(VERSION),--version "$(VERSION)") $(if $(REGISTRY),--registry "$(REGISTRY)") $(if $(PUSH),--push)

lock: python ## update uv.lock from pyproject.toml; ARGS=--upgrade takes the newest versions
	@exec "$(PYTHON)" -m tools.bootstrap --lock $(ARGS)

clean: ## remove .venv and caches of this clone; clusters: make kind-down, python -m e2e down
	@rm -rf .venv .cache .mypy_cache .ruff_cache .pytest_cache .hypothesis .import_linter_cache dist build
	@find . -name __pycache__ -type d -prune -exec rm -rf {} +
