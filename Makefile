# What a user or a first change needs. The other targets are in tools/make, by subject.
#
# All need GNU make, bash, and Go with its module proxy. A target that needs more checks for it
# first (tools/host.sh). The tests do not: they leave out what this host cannot run.

SHELL       := bash
.SHELLFLAGS := -euo pipefail -c
MAKEFLAGS   += --no-builtin-rules
.DELETE_ON_ERROR:
.DEFAULT_GOAL := help

GO     ?= go
PYTHON ?= python3

# Tools, virtual environments and their caches. The path is relative, because
# make splits names at spaces and the directory of the clone may have one.
BIN := .bin

HOST := GO='$(GO)' PYTHON='$(PYTHON)' tools/host.sh

# Go, pip and "make run" keep files below HOME. If it is missing or read-only
# (some containers and build users), a directory in the clone takes its place.
ifneq ($(shell test -w "$$HOME" && echo yes),yes)
export HOME    := $(CURDIR)/.cache/home
export GOFLAGS := $(GOFLAGS) -modcacherw
$(shell mkdir -p '$(CURDIR)/.cache/home')
$(info There is no HOME that can be written to: using $(HOME))
endif

# Everything is compiled in one way, so that Go's cache has each package once: without
# C, because the programs have to run on any host, and without the directory's name.
# Only the race detector needs C.
export CGO_ENABLED := 0
export GOFLAGS     := $(GOFLAGS) -trimpath

# Go asks git for the commit that it writes into programs. If git refuses, as it
# does in a clone that belongs to another user, they are built without.
ifneq ($(shell git status --porcelain Makefile >/dev/null 2>&1 && echo yes),yes)
export GOFLAGS := $(GOFLAGS) -buildvcs=false
endif

# Every target runs the slow tests of the packages that it names (tests/helpers/needs). Only the first tier turns this off.
export RAFTLOCK_SLOW := 1

# Timeout for one package's tests. The simulation gets only the CPU time that the others leave. A step of
# tests/steps.txt sets a shorter one. Targets that may run for hours have OPEN_TIMEOUT, which is none outside a step.
OPEN_TIMEOUT := $(or $(TEST_TIMEOUT),0)
TEST_TIMEOUT ?= 55m

# How many packages, or mutants, are tested at a time. Many tests mostly wait, for example
# until a lease ends or a process gives up. So there are twice as many as cores.
AT_ONCE ?= $(shell echo $$((2 * $$(nproc))))

# python.mk comes first, because the other files use its variables.
include tools/make/python.mk
include tools/make/node-java.mk
include tools/make/generate.mk
include tools/make/lint.mk
include tools/make/tests.mk
include tools/make/clients.mk
include tools/make/platforms.mk
include tools/make/faults.mk
include tools/make/site.mk
include tools/make/release.mk

.PHONY: help help-all
help: ## use: list the main targets
	@awk -f tools/help.awk Makefile
help-all: ## use: list all targets, also those that test clients and platforms, search for bugs and publish
	@awk -f tools/help.awk $(MAKEFILE_LIST)

.PHONY: build
build: programs ## use: compile every package, and the commands into bin/
	@$(COMPILE) ./...

# Compiles packages into Go's cache and says how far it is.
COMPILE := GO='$(GO)' tools/compile.sh

.PHONY: programs
programs:
	@$(HOST) go
	@$(COMPILE) ./cmd/sidecar ./cmd/raftlock
	$(GO) build -o bin/raftlock-sidecar ./cmd/sidecar
	$(GO) build -o bin/raftlock ./cmd/raftlock

# Where make install puts things.
PREFIX  ?= /usr
DESTDIR ?=

.PHONY: install
install: programs ## use: install programs, units and completions (PREFIX=/usr DESTDIR=)
	BIN=bin PREFIX='$(PREFIX)' DESTDIR='$(DESTDIR)' deploy/install.sh

.PHONY: run
run: export RAFTLOCK_SLOW := # the agent would report it as an unknown setting
run: programs ## use: start one agent to try it out; prints its socket and what to type next
	./bin/raftlock-sidecar --dev

.PHONY: demo
demo: programs ## use: a cluster of seven agents on this host, until Ctrl-C
	./bin/raftlock demo

.PHONY: trace
trace: ## use: one trace of a contended acquire, on real processes: printed, and as OTLP JSON for Jaeger
	@$(HOST) go cluster
	@$(COMPILE) ./cmd/sidecar ./cmd/raftlock
	RAFTLOCK_TRACE='$(CURDIR)/bin/trace.json' $(GO) test -count=1 -run 'TestTrace$$' -v ./tests/processes

.PHONY: packages
packages: ## use: build the .deb and .rpm into dist/; needs only Go (ARCHITECTURES='amd64 arm64'; default: this host's)
	@$(HOST) go
	@$(COMPILE) ./cmd/sidecar ./cmd/raftlock
	SYSTEMS=linux ARCHITECTURES="$${ARCHITECTURES:-$$($(GO) env GOARCH)}" $(RELEASE) $(VERSION) dist packages

.PHONY: python-venv
python-venv: $(PYTHON_DEV)/$(MADE) ## use: make .bin/python, a virtual environment with the Python SDK in it

# What test and test-all leave out: "first" for that tier, or directories, such as tests/sim/replay or deploy/...
WITHOUT ?=

TEST = GO='$(GO)' MAKE='$(MAKE)' AT_ONCE=$(AT_ONCE) TEST_TIMEOUT=$(TEST_TIMEOUT) SEARCHES='$(SEARCHES)' WITHOUT='$(WITHOUT)' tools/test.sh

.PHONY: test
test: build ## check: the first tier: the packages' own tests, a dozen simulated stories, one real agent; needs only Go
	@$(TEST) first

.PHONY: test-all
test-all: build ## check: both tiers: also all simulated stories, real clusters, the manual, the previous release, all clients
	@$(TEST) first second

.PHONY: test-soon test-rest
test-soon: build ## check: the part of the second tier that CI runs
	@$(TEST) soon
test-rest: build ## check: the tests that neither CI nor another step of the release check runs
	@$(TEST) rest

.PHONY: lint
lint: lint-format lint-vet python-lint node-lint java-lint site-lint lint-scripts lint-static ## check: check formatting, and run the linters and type checkers of all languages

.PHONY: generate
generate: $(GENERATORS) $(PYTHON_GENERATE)/$(MADE) ## check: regenerate the code of every .proto, the Kubernetes manifests and the reference pages
	$(call go-generate,.)
	$(call python-generate,sdk/python/src/raftlock/_proto)
	@$(MAKE) reference
	if hash helm 2>/dev/null; then deploy/helm/render.sh deploy; else echo 'Helm is missing: deploy/kubernetes stays as it is.'; fi

.PHONY: release-check
release-check: ## check: everything that .ci/run leaves out, once and short (STEPS='fuzz site', or FROM=step)
	@tools/steps.sh release $(if $(FROM),--from $(FROM),$(STEPS))
