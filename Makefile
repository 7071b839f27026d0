# Everything that a person or a CI job runs by hand. It needs GNU make, bash, and
# Go with its module proxy. A target that needs more checks for it first
# (tools/host.sh). The tests do not: they leave out what this host cannot run.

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

# Timeout for one package's tests. The simulation gets only the CPU time that the others leave.
TEST_TIMEOUT ?= 55m

# How many packages, or mutants, are tested at a time. Many tests mostly wait, for example
# until a lease ends or a process gives up. So there are twice as many as cores.
AT_ONCE ?= $(shell echo $$((2 * $$(nproc))))

# The race detector runs only on packages with goroutines: these, and the simulator. The core (fsm, lease) has none.
RACE_DIRS     ?= agent cmd consensus gossip internal link sdk/go telemetry trust uds
RACE_PACKAGES ?= $(patsubst %,./%/...,$(wildcard $(RACE_DIRS)))

FUZZ_TIME  ?= 20s
BENCH      ?= .
BENCH_TIME ?= 1s
# Where make install puts things.
PREFIX  ?= /usr
DESTDIR ?=
# For make mutants: a regular expression of rule names.
MUTANT     ?= .

# Each nested module is tidy by itself.
MODULES := . tools deploy/schematest bench/others
# These too, but their libraries take minutes to load and compile, so only "make adapters-test"
# checks them whole.
ADAPTERS := sdk/go/guard/sqltest sdk/go/kubelock

.PHONY: help
help: ## use: list these targets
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

# PREFIX and DESTDIR as usual.
.PHONY: install
install: programs ## use: install programs, units and completions (PREFIX=/usr DESTDIR=)
	BIN=bin PREFIX='$(PREFIX)' DESTDIR='$(DESTDIR)' deploy/install.sh

.PHONY: run
run: programs ## use: start one agent to try it out; prints its socket and what to type next
	./bin/raftlock-sidecar --dev

.PHONY: demo
demo: programs ## use: a cluster of seven agents on this host, until Ctrl-C
	./bin/raftlock demo

.PHONY: trace
trace: ## use: one trace of a contended acquire, on real processes: printed, and as OTLP JSON for Jaeger
	@$(HOST) go cluster
	@$(COMPILE) ./cmd/sidecar ./cmd/raftlock
	RAFTLOCK_TRACE='$(CURDIR)/bin/trace.json' $(GO) test -count=1 -run 'TestTrace$$' -v ./sim/processes

# What test and test-all leave out: "first" for that tier, or directories as tests/tiers.txt has them.
WITHOUT ?=

TEST = GO='$(GO)' MAKE='$(MAKE)' AT_ONCE=$(AT_ONCE) TEST_TIMEOUT=$(TEST_TIMEOUT) SEARCHES='$(SEARCHES)' WITHOUT='$(WITHOUT)' tools/test.sh

.PHONY: test
test: build ## check: the first tier: the packages' own tests, a dozen simulated stories, one real agent; needs only Go
	@$(TEST) first

.PHONY: test-all
test-all: build ## check: both tiers: also all simulated stories, real clusters, the manual, old releases, all clients
	@$(TEST) first second

.PHONY: release-check
release-check: ## check: everything that .ci/run leaves out, once and short (STEPS='fuzz site', or FROM=step)
	@tools/steps.sh release $(if $(FROM),--from $(FROM),$(STEPS))

# The packages whose tests run the programs of a release.
WITH_RELEASES = ./tests/released $$($(GO) list -f '{{range .TestImports}}{{if eq . "github.com/raftlock/raftlock/tests/released"}}{{$$.ImportPath}}{{end}}{{end}}' ./...)

.PHONY: old-releases-test
old-releases-test: python-venv node-driver java-driver programs ## platforms: upgrade under load from every release, and run the other tests with old agents
	while read -r version _; do $(GO) run ./tests/released/cmd/build $$version; done <tests/released/releases.txt
	RAFTLOCK_RELEASES=all RAFTLOCK_PROGRAMS='$(CURDIR)/bin' $(GO) test -vet=off -count=1 -timeout $(TEST_TIMEOUT) -run OldRelease $(WITH_RELEASES)

RELEASED ?= $(shell awk 'END { print $$1 }' tests/released/releases.txt)

.PHONY: compare
compare: python-venv programs ## platforms: run the tables of stops and waits on a release, and compare with today's results (RELEASED=the previous)
	RAFTLOCK_COMPARE=$(RELEASED) $(GO) test -vet=off -count=1 -p 1 -timeout $(TEST_TIMEOUT) -run '^Test(Stops|GoWaits|PythonWaits|RunWaits)$$' ./cmd/internal/cli ./tests/contract

BASE ?= main

.PHONY: repeat
repeat: programs ## check: repeat the Go tests that are new or changed since BASE (main): 300 times on virtual time, else 20
	RAFTLOCK_SEED=1 RAPID_SEED=1 RAFTLOCK_PROGRAMS='$(CURDIR)/bin' $(GO) run ./tests/repeat -base '$(BASE)'

.PHONY: deploy-check
deploy-check: ## platforms: test the systemd units, the image and the manifests (mostly as root)
	$(GO) test -count=1 -v -timeout $(TEST_TIMEOUT) ./deploy/...
	$(GO) -C deploy/schematest test -count=1 -timeout $(TEST_TIMEOUT) ./...

.PHONY: kubernetes-test
kubernetes-test: programs ## platforms: follow the Kubernetes guides, and disrupt pods and nodes, in a throw-away Kubernetes (as root; RUN=regexp)
	GO='$(GO)' tests/kubernetes/run.sh all -test.run='$(RUN)'

.PHONY: docker-test
docker-test: programs ## platforms: build the image, run Compose and follow the guide to containers, in a throw-away Docker (as root; RUN=regexp)
	GO='$(GO)' tests/docker/run.sh -test.run='$(RUN)'

.PHONY: adapters-test
adapters-test: ## clients: test the lock for client-go, and tokens in SQLite and PostgreSQL (which must be installed)
	for module in $(ADAPTERS); do \
		$(GO) -C $$module mod tidy -diff; $(GO) -C $$module vet ./...; $(GO) -C $$module test -timeout $(TEST_TIMEOUT) ./...; done

adapters-test: go-recipes-test
.PHONY: go-recipes-test
go-recipes-test: ## clients: run the manual's recipes for controller-runtime and gocron
	$(GO) -C tests/gorecipes mod tidy -diff
	$(GO) -C tests/gorecipes test -tags recipe -count=1 -timeout 30m .

adapters-test: endings-test
.PHONY: endings-test
endings-test: python-venv node-driver java-driver ## clients: check the records of every way in which a hold ends, in every client
	RAFTLOCK_ENDINGS=all $(GO) test -count=1 -timeout $(TEST_TIMEOUT) -run 'Endings$$' ./tests/contract

adapters-test: spring-test
.PHONY: spring-test
spring-test: java-driver ## clients: run the recipes for ShedLock and Spring's leader initiator in Spring
	$(GO) test -count=1 -timeout $(TEST_TIMEOUT) -tags adapters -run '^TestSpring$$' ./tests/clients

.PHONY: portable-test
portable-test: ## platforms: run the code for macOS on Linux, and vet what only a Mac can run
	$(GO) test -count=1 -timeout $(TEST_TIMEOUT) ./tests/portable
	$(GO) test -count=1 -timeout $(TEST_TIMEOUT) -tags portable -run 'TestSocket' ./sdk/go
	GO='$(GO)' tools/vet_macos.sh

# A socket's path is too long in the temporary directory of macOS.
.PHONY: macos-test
macos-test: programs ## platforms: run tests/portable on a Mac
	TMPDIR=/tmp $(GO) test -count=1 -timeout $(TEST_TIMEOUT) ./tests/portable

.PHONY: vulncheck
vulncheck: ## check: look up the code that the programs and the Go SDK call in Go's vulnerability database
	$(GO) run golang.org/x/vuln/cmd/govulncheck@v1.11.0 ./cmd/... ./sdk/go/...

# With more CPUs for each package, the race detector finds more. But that of Go 1.26 can then crash
# when two timers on virtual time fire at once (https://go.dev/issue/78156). Go 1.27 has the fix.
RACE_CPUS ?= 1

# Without vet and debug information, less is compiled.
RACE_TEST = CGO_ENABLED=1 RAFTLOCK_SEED=1 RAPID_SEED=1 RAFTLOCK_PROGRAMS='$(CURDIR)/bin' \
	$(GO) test -race -cpu $(RACE_CPUS) -p $(AT_ONCE) -short -count=1 -vet=off -gcflags=all=-dwarf=false -timeout $(TEST_TIMEOUT)

# The simulator changes voters' addresses, and the Raft library then has a harmless race (docs/raft-library.md).
RACE_SIM = GORACE='suppressions="$(CURDIR)/sim/testdata/races.txt"' $(RACE_TEST)

.PHONY: race-packages
race-packages: host-race programs python-venv
	$(RACE_TEST) $(RACE_PACKAGES)

.PHONY: race
race: race-packages ## check: run the tests of packages with goroutines under the race detector, with -short
	$(RACE_SIM) -skip '^TestSpeedOfAgents$$' ./sim/... # it measures speed

# The simulator's other stories take a quarter of an hour under the race detector.
RACE_STORIES := TestSeed|TestStory(DisksAreFull|DrainedLeaderIsReplaced|ForgottenConnections|MinimumTimeChangesWhileLinksBreak|SlowLeaderWhoseTransferFails|TransferLeader|VotersMove)

.PHONY: race-soon
race-soon: race-packages ## check: make race with only a few of the simulator's stories
	$(RACE_SIM) -run '^($(RACE_STORIES))$$' ./sim

.PHONY: host-race
host-race:
	@$(HOST) go cc

.PHONY: lint
lint: lint-format lint-vet python-lint node-lint java-lint site-lint lint-static ## check: check formatting, and run the linters and type checkers of all languages

.PHONY: lint-format
lint-format:
	@bad=$$(gofmt -l */); if [[ -n "$$bad" ]]; then echo 'not formatted (gofmt -w mends it):'; echo "$$bad"; exit 1; fi

.PHONY: lint-vet
lint-vet:
	$(GO) vet -tags adapters,docker,kubernetes,release,schemathesis,site,stepwise ./...
	$(GO) -C deploy/schematest vet ./...
	$(GO) -C bench/others vet ./...
	GO='$(GO)' tools/vet_macos.sh

.PHONY: lint-static
lint-static:
	GOGC=400 $(GO) tool -modfile=tools/go.mod staticcheck -tags adapters,docker,kubernetes,release,schemathesis,site,stepwise ./... # in 0.8 GB, and a fifth faster

# The Python SDK has three virtual environments: one with today's dependencies, to
# work with; one with the oldest that the package supports; and one to generate
# code.
PYTHON_DEV      := $(BIN)/python
PYTHON_OLDEST   := $(BIN)/python-oldest
PYTHON_GENERATE := $(BIN)/python-generate

PYTHON_SOURCES := sdk/python/pyproject.toml $(shell find sdk/python/src -name '*.py' -o -name '*.pyi')

# A virtual environment works only with the Python that created it. So the name of its marker file has
# the Python version, and another version recreates it.
PYTHON_VERSION := $(shell $(PYTHON) -c 'import sys; print("%d.%d" % sys.version_info[:2])' 2>/dev/null)
MADE           := .made-$(PYTHON_VERSION)

export PYTHONPYCACHEPREFIX := $(CURDIR)/$(BIN)/pycache
export PIP_CACHE_DIR       := $(CURDIR)/$(BIN)/pip
# A user's pip settings may ask for --user, which fails in a virtual environment.
export PIP_USER := 0

# pip has its own environment, and installs into the others. That is faster than a pip in each, and
# allows a newer, faster pip than the one in Python 3.11.
PYTHON_PIP := $(BIN)/python-pip

$(PYTHON_PIP)/$(MADE):
	@$(HOST) python
	@rm -rf $(PYTHON_PIP)
	@$(PYTHON) -m venv $(PYTHON_PIP)
	$(PYTHON_PIP)/bin/python -m pip --quiet --disable-pip-version-check --no-input install --no-compile pip==26.3.1
	@touch $@

# PIP installs into the environment in whose directory the target is. Python compiles a module when
# it is first imported, and most of them never are.
PIP = $(PYTHON_PIP)/bin/python -m pip --python $(@D)/bin/python --quiet --disable-pip-version-check --no-input install --no-compile

# The environment .bin/NAME gets the packages in the first file of NAME.needs.
REQUIREMENTS          := sdk/python/requirements
python.needs          := $(REQUIREMENTS)/dev.txt sdk/python/pyproject.toml
python-oldest.needs   := $(REQUIREMENTS)/oldest.txt
python-generate.needs := $(REQUIREMENTS)/generate.txt
python-recipes.needs  := $(REQUIREMENTS)/recipes.txt $(REQUIREMENTS)/dev.txt
python-docs.needs     := $(REQUIREMENTS)/docs.txt $(REQUIREMENTS)/dev.txt
python-release.needs  := $(REQUIREMENTS)/dev.txt
python-fence.needs    := tests/fence/testdata/requirements.txt $(REQUIREMENTS)/dev.txt
python-openapi.needs  := tests/openapi/testdata/requirements.txt
python-site.needs     := site/requirements.txt

PIP_PACKAGES = -r $<

.SECONDEXPANSION:
$(BIN)/%/$(MADE): $$($$*.needs) | $(PYTHON_PIP)/$(MADE)
	@$(HOST) python
	@echo 'Installing $< into $(@D), from PyPI.'
	@rm -rf $(@D)
	@$(PYTHON) -m venv --without-pip $(@D)
	$(PIP) $(PIP_PACKAGES)
	$(if $(filter python,$*),$(PIP) --no-build-isolation --no-deps -e sdk/python)
	@touch $@

# As a user installs it.
$(PYTHON_OLDEST)/.installed: $(PYTHON_OLDEST)/$(MADE) $(PYTHON_SOURCES) | $(PYTHON_PIP)/$(MADE)
	$(PIP) --force-reinstall --no-deps ./sdk/python
	@touch $@

.PHONY: python-venv
python-venv: $(PYTHON_DEV)/$(MADE) ## use: make .bin/python, a virtual environment with the Python SDK in it

PYTEST := bin/python -m pytest -p no:cacheprovider sdk/python/tests

.PHONY: python-oldest
python-oldest: $(PYTHON_OLDEST)/.installed

# Since Python 3.12 a fork beside threads prints a warning. The tests fork on purpose.
python-test: export PYTHONWARNINGS := ignore:This process:DeprecationWarning

.PHONY: python-test
python-test: python-venv python-oldest programs ## clients: run only the Python SDK's tests, also with its oldest dependencies
	failed=0; for env in $(PYTHON_DEV) $(PYTHON_OLDEST); do $$env/$(PYTEST) || failed=1; done; exit $$failed

PYTHON_RECIPES := $(BIN)/python-recipes

adapters-test: python-recipes-test
.PHONY: python-recipes-test
python-recipes-test: $(PYTHON_RECIPES)/$(MADE) programs ## clients: run the recipes for APScheduler, Celery and uvicorn in those frameworks
	RAFTLOCK_SIDECAR='$(CURDIR)/bin/raftlock-sidecar' PYTHONPATH='$(CURDIR)/sdk/python/src' \
		$(PYTHON_RECIPES)/bin/python -m pytest -p no:cacheprovider sdk/python/recipes

PYTHON_FENCE := $(BIN)/python-fence

adapters-test: fence-recipes-test
.PHONY: fence-recipes-test
fence-recipes-test: $(PYTHON_FENCE)/$(MADE) node-driver java-driver ## clients: run the fencing recipes for Django, SQLAlchemy, pgx and Spring
	RAFTLOCK_PYTHON='$(CURDIR)/$(PYTHON_FENCE)/bin/python' \
		$(GO) test -count=1 -timeout $(TEST_TIMEOUT) -tags adapters -run '^TestFrameworks$$' ./tests/fence

PYTHON_USERS := examples site tests/conformance tests/contract tests/fence tests/impatient tests/leaks

.PHONY: python-lint
python-lint: $(PYTHON_DEV)/$(MADE) ## clients: check the Python SDK and examples by ruff and mypy --strict
	$(PYTHON_DEV)/bin/ruff check --quiet --cache-dir $(BIN)/ruff sdk/python
	$(PYTHON_DEV)/bin/ruff format --quiet --check --diff --cache-dir $(BIN)/ruff sdk/python
	cd sdk/python && ../../$(PYTHON_DEV)/bin/mypy --cache-dir ../../$(BIN)/mypy
	$(PYTHON_DEV)/bin/ruff check --quiet --cache-dir $(BIN)/ruff --config sdk/python/pyproject.toml $(PYTHON_USERS)
	$(PYTHON_DEV)/bin/ruff format --quiet --check --diff --cache-dir $(BIN)/ruff --config sdk/python/pyproject.toml $(PYTHON_USERS)
	$(PYTHON_DEV)/bin/mypy --strict --cache-dir $(BIN)/mypy examples/*/*.py site/*.py tests/{conformance,contract,impatient,leaks}/testdata/*.py

# The clients for Node.js and Java. A driver is the program through which tests/conformance uses one.
NODE_TOOLS := sdk/node/node_modules/.installed
MVN        := mvn --batch-mode --no-transfer-progress -Dmaven.repo.local='$(CURDIR)/$(BIN)/maven' --file sdk/java

# npm ignores a failed download of the compiler's binary, so this runs it once.
$(NODE_TOOLS): sdk/node/package-lock.json
	@$(HOST) node
	cd sdk/node && npm ci --ignore-scripts --no-audit --no-fund --fetch-retry-maxtimeout=2000 --fetch-retry-mintimeout=1000 && npm run --silent tsc -- --version
	@touch $@

# These two fail if a tool is missing, or if its registry cannot be reached.
.PHONY: node-tools java-tools
node-tools: $(NODE_TOOLS)
	@$(HOST) node
java-tools:
	@$(HOST) java maven
	$(MVN) process-resources

# driver,NAME,COMMAND: in the command, $$sdk is the client's directory.
define driver
@mkdir -p $(BIN)/drivers
printf '#!/bin/sh\nsdk=$$(dirname "$$0")/../../sdk/$(1)\nexec %s\n' '$(2)' >$(BIN)/drivers/$(1)
@chmod +x $(BIN)/drivers/$(1)
endef

.PHONY: node-driver java-driver
node-driver: node-tools
	cd sdk/node && npm pack --loglevel=warn && npm run --silent tsc -- --project test
	$(call driver,node,node "$$sdk/build/driver.js")
java-driver:
	@$(HOST) java maven
	$(MVN) install -DskipTests
	$(call driver,java,java -XX:-UsePerfData -cp "$$sdk/target/classes:$$sdk/target/test-classes" com.github.raftlock.Driver)

.PHONY: node-test java-test
node-test: node-driver ## clients: run only the tests of the client for Node.js
	$(GO) test -count=1 -run '^TestNode' ./tests/clients
java-test: java-driver ## clients: run only the tests of the client for Java
	$(GO) test -count=1 -run '^TestJava' ./tests/clients

LEAKS ?= 15m

.PHONY: leaks
leaks: python-venv node-driver java-driver programs ## clients: check for LEAKS (15m) that no client and no agent grows (CLIENT=regexp)
	RAFTLOCK_PROGRAMS='$(CURDIR)/bin' $(GO) test -v -count=1 -timeout 0 -run 'TestNothingGrows/($(CLIENT))' ./tests/leaks -for $(LEAKS)

.PHONY: limits
limits: python-venv node-driver java-driver programs ## clients: take agents and all clients to the documented limits (12 GiB of memory)
	RAFTLOCK_PROGRAMS='$(CURDIR)/bin' $(GO) test -v -count=1 -timeout 0 ./tests/limits -full
	RAFTLOCK_PROGRAMS='$(CURDIR)/bin' $(GO) test -v -count=1 -timeout 0 -run 'TestCostGrowsWithTheJob' ./tests/leaks -full

.PHONY: runtimes-test
runtimes-test: ## clients: test the clients on their oldest and newest runtimes, and under Bun and Deno; RUNTIMES='node bun' chooses
	GO='$(GO)' tools/runtimes.sh $(RUNTIMES)

TENANT_BIN := $(CURDIR)/$(BIN)/tenant

.PHONY: tenant-test
tenant-test: python-venv node-driver java-driver programs ## clients: run the clients' tests through a tenant's sidecar
	$(GO) build -o '$(TENANT_BIN)/raftlock-sidecar' ./tests/tenant/standin
	cp bin/raftlock '$(TENANT_BIN)' && cp bin/raftlock-sidecar '$(TENANT_BIN)/raftlock-sidecar.real'
	RAFTLOCK_PROGRAMS='$(CURDIR)/bin' TENANT_CLIENTS='page node java' $(GO) test -count=1 -run 'ThroughATenant' ./tests/conformance
	RAFTLOCK_PROGRAMS='$(TENANT_BIN)' $(GO) test -count=1 -timeout $(TEST_TIMEOUT) ./sdk/go/... ./examples ./tests/clients
	RAFTLOCK_SIDECAR='$(TENANT_BIN)/raftlock-sidecar' $(PYTHON_DEV)/$(PYTEST) -k 'not (test_agent and test_reads)' # it expects a voter

.PHONY: node-lint java-lint
node-lint: node-tools ## clients: check the client for Node.js with Biome and tsc
	cd sdk/node && npm run --silent lint
java-lint: ## clients: check the client for Java with Checkstyle and all warnings of javac
	@$(HOST) java maven
	$(MVN) test-compile checkstyle:check

SDK_DOCS    := bin/docs
PYTHON_DOCS := $(BIN)/python-docs

.PHONY: sdk-docs python-docs node-docs java-docs
sdk-docs: python-docs node-docs java-docs ## publish: build the references for Python, Node.js and Java into bin/docs
python-docs: $(PYTHON_DOCS)/$(MADE)
	PYTHONPATH=sdk/python/src $(PYTHON_DOCS)/bin/pdoc --no-show-source --template-directory site/pdoc --output-directory $(SDK_DOCS)/python raftlock \
		$(subst /,.,$(patsubst sdk/python/src/%.py,%,$(wildcard sdk/python/src/raftlock/[a-z]*.py)))
# TypeDoc does not run with TypeScript 7, so it gets a compiler of its own.
node-docs: node-tools
	npm install --prefix $(BIN)/typedoc --ignore-scripts --no-audit --no-fund typedoc@0.28.20 typescript@6.0.3
	cd sdk/node && ../../$(BIN)/typedoc/node_modules/.bin/typedoc --treatWarningsAsErrors --out ../../$(SDK_DOCS)/node
java-docs:
	@$(HOST) java maven
	$(MVN) javadoc:javadoc
	mkdir -p $(SDK_DOCS) && rm -rf $(SDK_DOCS)/java && cp -r sdk/java/target/reports/apidocs $(SDK_DOCS)/java
	mkdir -p $(SDK_DOCS)/java/resources/fonts && touch $(SDK_DOCS)/java/resources/fonts/dejavu.css # Javadoc 17 imports it, but omits it

PYTHON_SITE := $(BIN)/python-site
SITE_STAGE  := $(BIN)/site
GO_CLIENT   := sdk/go $(addprefix sdk/go/,election guard guard/grpcguard guard/httpguard guard/sqlguard kubelock locker raftlocktest)
# Where the site's links to source code lead.
SOURCE_URL  ?= https://github.com/raftlock/raftlock/blob/main

MINISEARCH := site/node_modules/minisearch
SITE_TSC   := npm --prefix sdk/node run --silent tsc -- --project ../../site

$(MINISEARCH): site/package-lock.json
	@$(HOST) node
	cd site && npm ci --ignore-scripts --no-audit --no-fund

.PHONY: site site-test site-lint
site: $(PYTHON_SITE)/$(MADE) $(MINISEARCH) sdk-docs ## publish: build the manual and the clients' references as a web site in bin/site
	@$(HOST) go
	rm -rf $(SITE_STAGE) bin/site && mkdir -p $(SITE_STAGE)/reference/go
	$(GO) run ./site/goref $(GO_CLIENT) >$(SITE_STAGE)/reference/go/index.md
	site/build.sh $(PYTHON_SITE)/bin/python $(SITE_STAGE) bin/site '$(SOURCE_URL)'
	$(SITE_TSC) --outDir ../../bin/site/_static
	cp $(MINISEARCH)/dist/umd/index.js bin/site/_static/minisearch.js
	cp $(MINISEARCH)/LICENSE.txt bin/site/_static/minisearch.LICENSE.txt
	cp -r $(SDK_DOCS)/. bin/site/reference
	@echo 'Open bin/site/index.html in a browser.'
site-test: site ## publish: try the site in Chromium, and leave screenshots in bin/site-screenshots
	$(GO) test -count=1 -tags site ./site
site-lint: node-tools $(MINISEARCH)
	cd site && ../sdk/node/node_modules/.bin/biome ci --error-on-warnings
	$(SITE_TSC) --noEmit

PYTHON_OPENAPI := $(BIN)/python-openapi

.PHONY: openapi-test
openapi-test: programs $(PYTHON_OPENAPI)/$(MADE) ## clients: compare a real agent's answers with docs/openapi.yaml, with schemathesis
	RAFTLOCK_PROGRAMS='$(CURDIR)/bin' RAFTLOCK_SCHEMATHESIS='$(CURDIR)/$(PYTHON_OPENAPI)/bin/schemathesis' \
		$(GO) test -count=1 -v -tags schemathesis ./tests/openapi

.PHONY: set-version record-release
set-version: ## publish: begin the version VERSION, in the changelog and wherever else it stands
	tools/set_version.sh '$(VERSION)'
record-release: python-venv ## publish: add the release COMMIT to tests/released, with its API, source and data
	$(if $(COMMIT),,$(error Say which commit or tag was released: make record-release COMMIT=v1.2.3))
	@$(HOST) go java maven
	RAFTLOCK_PYTHON='$(CURDIR)/$(PYTHON_DEV)/bin/python' $(GO) run ./tests/released/cmd/record '$(COMMIT)'

# The newest version in the changelog.
VERSION = $(shell awk '/^## / { print $$2; exit }' CHANGELOG.md)

# What builds the Python client, without all that tests need.
PYTHON_RELEASE := $(BIN)/python-release
$(PYTHON_RELEASE)/$(MADE): PIP_PACKAGES = $$(grep ^hatchling== $<)

RELEASE := MAVEN_REPOSITORY='$(CURDIR)/$(BIN)/maven' HATCHLING='$(CURDIR)/$(PYTHON_RELEASE)/bin/hatchling' GO='$(GO)' deploy/release/build.sh

.PHONY: packages
packages: ## use: build the .deb and .rpm into dist/; needs only Go (ARCHITECTURES='amd64 arm64'; default: this host's)
	@$(HOST) go
	@$(COMPILE) ./cmd/sidecar ./cmd/raftlock
	SYSTEMS=linux ARCHITECTURES="$${ARCHITECTURES:-$$($(GO) env GOARCH)}" $(RELEASE) $(VERSION) dist packages

.PHONY: release
release: $(PYTHON_RELEASE)/$(MADE) node-tools ## publish: build packages, archives, images, wheels, npm packages and the jar into dist/
	@$(HOST) go java maven
	rm -rf dist
	$(RELEASE) $(VERSION) dist

# The second build has to give the same bytes, although it is made in another directory, with
# another HOME, umask and time zone. It builds what is committed. The third is an older
# version, to upgrade from.
.PHONY: release-test
release-test: release ## publish: install, upgrade and remove the packages in fresh roots (as root; installed: mmdebstrap, bsdtar)
	$(GO) -C tools/release mod tidy -diff
	$(GO) test -count=1 -tags release -run '^TestEveryArtifactHasItsNotices$$' ./deploy/release
	rm -rf $(BIN)/release
	git clone --quiet . $(BIN)/release/clone
	ln -s '$(CURDIR)/sdk/node/node_modules' $(BIN)/release/clone/sdk/node/
	cd $(BIN)/release/clone; umask 077; GOCACHE=$$($(GO) env GOCACHE) GOMODCACHE=$$($(GO) env GOMODCACHE) \
		HOME='$(CURDIR)/$(BIN)/release' TZ=Asia/Tokyo $(RELEASE) $(VERSION) '$(CURDIR)/$(BIN)/release/again'
	diff dist/SHA256SUMS $(BIN)/release/again/SHA256SUMS
	$(GO) test -count=1 -tags release -run '^TestTestingPageWorksWithoutGo$$' ./tests/docs
	ARCHITECTURES=$$($(GO) env GOARCH) $(RELEASE) 0.0.1 $(BIN)/release/old packages
	deploy/release/lifecycle.sh $(BIN)/release/old dist

.PHONY: kernel-test
kernel-test: ## platforms: run tests/kernels on a real older kernel in QEMU: Debian's, or KERNEL=FILE
	tests/kernels/qemu.sh $(KERNEL)

# python-generate,DIRECTORY: the messages that the SDK uses. The files keep their
# names in the API (another copy in the same process is then the same), and lie
# in a package of their own.
define python-generate
$(PYTHON_GENERATE)/bin/protoc -I. \
	--python_out=$(1) --pyi_out=$(1) $(addprefix api/raftlock/v1/,admin.proto plain.proto read.proto session.proto) && \
sed -i 's/^from api\.raftlock\.v1 import/from raftlock._proto import/' $(1)/api/raftlock/v1/*.py* && \
mv $(1)/api/raftlock/v1/*.py* $(1)/ && rmdir -p --ignore-fail-on-non-empty $(1)/api/raftlock/v1
endef

# go-generate,DIRECTORY: the Go code of every .proto.
define go-generate
PATH="$(CURDIR)/$(BIN):$$PATH" $(PYTHON_GENERATE)/bin/protoc -I. \
	--go_out=$(1) --go_opt=module=github.com/raftlock/raftlock \
	--go-grpc_out=$(1) --go-grpc_opt=module=github.com/raftlock/raftlock \
	$$(find * -name '*.proto')
endef

# The generators, at the versions tools/go.mod names.
GENERATORS := $(BIN)/protoc-gen-go $(BIN)/protoc-gen-go-grpc

$(BIN)/protoc-gen-go:      package := google.golang.org/protobuf/cmd/protoc-gen-go
$(BIN)/protoc-gen-go-grpc: package := google.golang.org/grpc/cmd/protoc-gen-go-grpc

$(GENERATORS): tools/go.mod tools/go.sum
	@mkdir -p $(BIN)
	$(GO) -C tools build -buildvcs=false -o '$(CURDIR)/$@' $(package)
	@touch $@

.PHONY: generate
generate: $(GENERATORS) $(PYTHON_GENERATE)/$(MADE) ## check: regenerate the code of every .proto, the Kubernetes manifests and the reference pages
	$(call go-generate,.)
	$(call python-generate,sdk/python/src/raftlock/_proto)
	@$(MAKE) reference
	if hash helm 2>/dev/null; then deploy/helm/render.sh deploy; else echo 'Helm is missing: deploy/kubernetes stays as it is.'; fi

.PHONY: reference
reference: ## check: regenerate docs/reference-*.md, from the help of the programs
	RAFTLOCK_UPDATE_REFERENCE=1 $(GO) test -count=1 -run '^TestReferenceIsFresh$$' ./cmd/internal/cli ./cmd/internal/sidecar

.PHONY: verify
verify: lint verify-generated verify-tidy verify-structure ## check: run linters, and check generated code, modules and structure; changes nothing

# Generates into an empty directory and compares both ways, so that a stale
# file is found, and one whose .proto is gone.
.PHONY: verify-generated
verify-generated: $(GENERATORS) $(PYTHON_GENERATE)/$(MADE)
	@fresh=$$(mktemp -d); trap 'rm -rf "$$fresh"' EXIT; \
	$(call go-generate,"$$fresh"); \
	list() { (cd "$$1" && find . -name '*.pb.go' -not -path './.*/*' | sort); }; \
	if ! diff <(list .) <(list "$$fresh"); then echo 'generated files are missing or left over: make generate'; exit 1; fi; \
	for file in $$(list "$$fresh"); do \
		if ! diff -u "$$file" "$$fresh/$$file"; then echo "$$file is stale: make generate"; exit 1; fi; \
	done; \
	mkdir "$$fresh/python"; \
	$(call python-generate,"$$fresh/python"); \
	if ! diff -ru --exclude=__init__.py --exclude=__pycache__ sdk/python/src/raftlock/_proto "$$fresh/python"; then \
		echo 'sdk/python/src/raftlock/_proto is stale: make generate'; exit 1; fi; \
	echo 'generated code is fresh'

.PHONY: verify-tidy
verify-tidy: $(MODULES:%=verify-tidy/%) $(ADAPTERS:%=verify-versions/%)

.PHONY: $(MODULES:%=verify-tidy/%)
$(MODULES:%=verify-tidy/%): verify-tidy/%:
	$(GO) -C $* mod tidy -diff

# Fails if the module needs newer versions since the main module was changed.
.PHONY: $(ADAPTERS:%=verify-versions/%)
$(ADAPTERS:%=verify-versions/%): verify-versions/%:
	$(GO) -C $* list -m all >/dev/null

.PHONY: verify-structure
verify-structure:
	$(GO) test ./tests/structure/... ./tests/mutant

.PHONY: mutants
mutants: ## check: remove each safety rule and check that a test notices (MUTANT=regexp)
	$(simulate) ./tests/mutant/cmd/mutants -jobs $(AT_ONCE) -run '$(MUTANT)'

# The sample has few packages, because compiling takes longer than the tests.
.PHONY: mutants-sample
mutants-sample: ## check: make mutants for a fixed sample
	$(MAKE) mutants MUTANT='^(fsm|lease|nonvoter|stale|verify)-'

# docs/simulation.md. Seeds are random unless SEED says where to begin.
SEEDS ?= 100
SEED  ?=
SOAK  ?= 8h
OMIT  ?=

# These build programs of their own, which no cache has at first.
define simulate
@$(HOST) go
@echo 'The first run compiles for some minutes before it says anything.'
$(GO) run
endef

.PHONY: hunt
hunt: ## faults: remove each safety rule and check that random schedules notice (MUTANT=regexp SEEDS=100)
	$(simulate) ./tests/mutant/cmd/mutants -run '$(MUTANT)' -seeds $(SEEDS)

# Rules that nearly every seed notices: in twenty, all of them do.
SOON := fsm-(exclusive|end-waits|free-promote|end-promote|order|mark-wait|reentry|token-reuse|snapshot-token|plain-satisfied)|agent-(ending|expire)

.PHONY: hunt-soon
hunt-soon: ## faults: make hunt for a dozen rules that are caught quickly
	$(simulate) ./tests/mutant/cmd/mutants -run '^($(SOON))$$' -seeds 20

.PHONY: sim
sim: ## faults: run random schedules of faults on a simulated cluster (SEEDS=100 SEED=first)
	$(simulate) ./sim/replay -seeds $(SEEDS) $(SEED:%=-first %)

.PHONY: outages
outages: ## faults: check the whole table of docs/outages.md on a simulated cluster
	RAFTLOCK_OUTAGES=all $(GO) test -v -vet=off -count=1 -timeout $(TEST_TIMEOUT) -run '^TestOutage' ./sim

.PHONY: loads
loads: ## faults: check the whole table of loads on a simulated cluster
	RAFTLOCK_LOADS=all $(GO) test -v -vet=off -count=1 -timeout $(TEST_TIMEOUT) -run '^TestLoads$$' ./sim

.PHONY: soak
soak: ## faults: make sim for a long time (SOAK=8h SEED=first)
	$(simulate) ./sim/replay -for $(SOAK) $(SEED:%=-first %)

.PHONY: replay
replay: ## faults: run one seed of make sim again, event by event (SEED=n OMIT=3,5)
	$(if $(SEED),,$(error Say which seed to run again: make replay SEED=7))
	$(simulate) ./sim/replay -seed $(SEED) $(OMIT:%=-omit %)

.PHONY: minimise
minimise: ## faults: leave faults out of a failing seed while it still fails (SEED=n)
	$(if $(SEED),,$(error Say which seed to minimise: make minimise SEED=7))
	$(simulate) ./sim/replay -seed $(SEED) -minimise

# These look for unknown bugs. "make test-all" omits them, and "make search" and "make search-soon" run them.
SEARCHES := ^(TestSchedules|TestUnderFire)$$
# These also run in the ordinary tests, with fixed seeds. Here they get fresh ones.
DRAWING  := ^(TestLife|TestReplacement|TestRefresh|TestModel|TestAgreesWithModel|TestSplit|TestChaos|TestAnyDisturbances|TestRandomSchedules|TestSchedulesWithALiar|TestRandomElections)$$

# How long to keep starting schedules, such as 1m. If it is empty, RAFTLOCK_SCHEDULES of them run.
SEARCH ?=

.PHONY: search
search: programs $(PYTHON_DEV)/$(MADE) ## faults: look for unknown bugs with fresh seeds: virtual time and real processes
	@failed=0; seed=$${RAFTLOCK_SEED:-$$(od -An -N5 -tu8 /dev/urandom | tr -d ' ')}; echo "RAFTLOCK_SEED=$$seed"; \
	RAFTLOCK_SEED=$$seed $(PYTHON_DEV)/$(PYTEST)/test_chaos.py sdk/python/tests/test_hostile.py sdk/python/tests/test_promise.py::test_the_promise_holds >$(BIN)/search.log 2>&1 & python=$$!; \
	RAFTLOCK_SEED=$$seed RAFTLOCK_SEARCH=$(SEARCH) RAFTLOCK_PYTHON='$(CURDIR)/$(PYTHON_DEV)/bin/python' RAFTLOCK_PROGRAMS='$(CURDIR)/bin' \
		$(GO) test -v -vet=off -count=1 -timeout $(TEST_TIMEOUT) -run '$(SEARCHES)|$(DRAWING)' \
		./agent/cluster/membership ./agent/cluster/roles ./consensus ./fsm ./lease ./link ./sdk/go ./sim ./sim/processes | grep -Ev '^ *(=== |--- PASS)' || failed=1; \
	wait $$python || failed=1; cat $(BIN)/search.log; exit $$failed

# Each commit has seeds of its own, so CI keeps searching, and a second run tries the same faults again.
COMMIT_SEED = $$((0x$$(git -c safe.directory='*' rev-parse HEAD 2>/dev/null | cut -c1-9 | grep . || echo 1)))

.PHONY: search-soon
search-soon: programs $(PYTHON_DEV)/$(MADE) ## faults: 100 random schedules and 45 s of faults on real processes, with this commit's seeds
	RAFTLOCK_SEED=$${RAFTLOCK_SEED:-$(COMMIT_SEED)} RAFTLOCK_SCHEDULES=100 RAFTLOCK_PYTHON='$(CURDIR)/$(PYTHON_DEV)/bin/python' RAFTLOCK_PROGRAMS='$(CURDIR)/bin' \
		$(GO) test -v -vet=off -count=1 -timeout $(TEST_TIMEOUT) -run '$(SEARCHES)|^TestRandomElections$$' ./consensus ./sim ./sim/processes | grep -Ev '^ *(=== |--- PASS)'

# docs/promise.md.
DEPTH   ?= 2
LIMIT   ?= 1h
WALK    ?= 1m
PROMISE := $(GO) test -v -vet=off -count=1 -timeout 0 -tags stepwise ./sim/promise

.PHONY: promise promise-random promise-holes
promise: ## faults: check the lease promise in 50,000 random schedules, and in all with up to DEPTH (2) choices for at most LIMIT (1h)
	$(PROMISE) -run '^(TestEveryMoveIsMade|TestAllSchedules|TestRandomSchedules)$$' -depth $(DEPTH) -limit $(LIMIT) -seed 1 -schedules 50000 -walk 1h
promise-random: ## faults: check it in fresh random schedules for WALK (1m); SEED=n begins with that one
	$(PROMISE) -run '^TestRandomSchedules$$' -walk $(WALK) $(SEED:%=-seed %)
promise-holes: ## faults: check that the search can find each hole that a release had
	$(PROMISE) -run '^TestKnownHolesAreFound$$' -walk 20m

# FIRE is the duration, and SEED=n selects the faults. The files of a failed run stay in .bin/fire
# until a run passes.
FIRE ?= 10m
.PHONY: fire
fire: host-fire $(PYTHON_DEV)/$(MADE) ## faults: inject faults into real processes for FIRE (10m), and check the clients' histories
	RAFTLOCK_PYTHON='$(CURDIR)/$(PYTHON_DEV)/bin/python' RAFTLOCK_KEEP='$(CURDIR)/$(BIN)/fire' RAFTLOCK_FIRE=$(FIRE) RAFTLOCK_SEED=$(SEED) $(GO) test -count=1 -timeout 0 -run 'TestUnderFire$$' -v ./sim/processes
	rm -rf $(BIN)/fire

.PHONY: host-fire
host-fire:
	@$(HOST) go cluster

# go test fuzzes one target of one package at a time. It tries to shorten each interesting input, by default for a minute. A TLS
# handshake draws random numbers, so nearly every input would seem interesting.
.PHONY: fuzz
# Before Go 1.27, the end of -fuzztime can be reported as a failure (go.dev/issue/75804).
fuzz: export GOTOOLCHAIN = go1.27.3
fuzz: ## faults: fuzz every target for FUZZ_TIME (20s)
	@{ grep -rEo --exclude-dir='.?*' --include='*_test.go' '^func Fuzz[A-Za-z0-9_]+' . || true; } | sort | while IFS=: read -r file target; do \
		echo "fuzz $$(dirname "$$file") $${target#func }"; \
		$(GO) test -run '^$$' -fuzz "^$${target#func }\$$" -fuzztime $(FUZZ_TIME) -fuzzminimizetime 100x "$$(dirname "$$file")"; \
	done

.PHONY: bench
bench: ## check: run the benchmarks (BENCH=regexp)
	$(GO) test -run '^$$' -bench '$(BENCH)' -benchtime $(BENCH_TIME) ./...
