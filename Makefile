# "make help" lists the targets. The steps of CI and of the release check are in tests/steps.sh.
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

# Timeout for one package's tests. The simulation gets only the CPU time that the others leave. A step sets its own.
TEST_TIMEOUT ?= 55m

# How many packages, or mutants, are tested at a time. Many tests mostly wait, for example
# until a lease ends or a process gives up. So there are twice as many as cores.
AT_ONCE ?= $(shell echo $$((2 * $$(nproc))))

.PHONY: help
help: ## list the targets
	@sed -nE 's/^([a-z-]+):.*## (.*)/\1:\2/p' $(MAKEFILE_LIST) | while IFS=: read -r name text; do printf '  make %-15s %s\n' "$$name" "$$text"; done

.PHONY: build
build: programs ## compile every package, and the commands into bin/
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
install: programs ## install programs, units and completions (PREFIX=/usr DESTDIR=)
	BIN=bin PREFIX='$(PREFIX)' DESTDIR='$(DESTDIR)' deploy/install.sh

.PHONY: run
run: export RAFTLOCK_SLOW := # the agent would report it as an unknown setting
run: programs ## start one agent to try it out; prints its socket and what to type next
	./bin/raftlock-sidecar --dev

.PHONY: demo
demo: programs ## a cluster of seven agents on this host, until Ctrl-C
	./bin/raftlock demo

.PHONY: packages
packages: ## build the .deb and .rpm into dist/; needs only Go (ARCHITECTURES='amd64 arm64'; default: this host's)
	@$(HOST) go
	@$(COMPILE) ./cmd/sidecar ./cmd/raftlock
	SYSTEMS=linux ARCHITECTURES="$${ARCHITECTURES:-$$($(GO) env GOARCH)}" $(RELEASE) $(VERSION) dist packages

TEST = GO='$(GO)' MAKE='$(MAKE)' AT_ONCE=$(AT_ONCE) TEST_TIMEOUT=$(TEST_TIMEOUT) tools/test.sh

.PHONY: test test-slow test-all
test: build ## run the quick tests, which need only Go
	@$(TEST) first
test-slow: build ## run the slow tests: simulated stories, real clusters, the manual, the previous release, all clients
	@$(TEST) second
test-all: build ## run both
	@$(TEST) first second

.PHONY: release-check
release-check: ## run everything that CI leaves out (STEPS='search site', or FROM=step)
	@tools/steps.sh release $(if $(FROM),--from $(FROM),$(STEPS))

BASE ?= main

.PHONY: repeat
repeat: programs ## repeat the Go tests that have changed since BASE (main): 300 times on virtual time, else 20
	RAFTLOCK_SEED=1 RAPID_SEED=1 RAFTLOCK_PROGRAMS='$(CURDIR)/bin' $(GO) run ./tests/helpers/repeat -base '$(BASE)'

# These build programs of their own, which no cache has at first.
define go-run
@$(HOST) go
@echo 'The first run compiles for some minutes before it says anything.'
$(GO) run
endef

.PHONY: mutants sim replay outages
mutants: ## remove each safety rule, and check that its test notices (MUTANT=regexp), or with SEEDS=n that random schedules do
	$(go-run) ./tests/helpers/mutant/cmd/mutants -run '$(or $(MUTANT),.)' $(if $(SEEDS),-seeds $(SEEDS),-jobs $(AT_ONCE))
sim: ## run random schedules of faults on a simulated cluster (SEEDS=100 SEED=first)
	$(go-run) ./tests/sim/replay -seeds $(or $(SEEDS),100) $(SEED:%=-first %)
replay: ## run one seed of make sim again, event by event (SEED=n OMIT=3,5)
	$(if $(SEED),,$(error Say which seed to run again: make replay SEED=7))
	$(go-run) ./tests/sim/replay -seed $(SEED) $(OMIT:%=-omit %)
outages: ## check the whole table of docs/outages.md on a simulated cluster
	RAFTLOCK_OUTAGES=all GO='$(GO)' tools/marked.sh outages -v

# clients.mk comes first, because the others use its variables.
include tools/make/clients.mk
include tools/make/lint.mk
include tools/make/publish.mk
