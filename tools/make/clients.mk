# Tests of the clients and protocols in frameworks, on other runtimes, and at their limits.

.PHONY: adapters-test
adapters-test: ## clients: test the lock for client-go, and tokens in SQLite and PostgreSQL (which must be installed)
	for module in $(ADAPTERS); do \
		$(GO) -C $$module mod tidy -diff; $(GO) -C $$module vet ./...; $(GO) -C $$module test -timeout $(TEST_TIMEOUT) ./...; done

adapters-test: go-recipes-test
.PHONY: go-recipes-test
go-recipes-test: ## clients: run the manual's recipes for controller-runtime and gocron
	$(GO) -C tests/gorecipes mod tidy -diff
	$(GO) -C tests/gorecipes test -tags recipe -count=1 -timeout $(TEST_TIMEOUT) .

adapters-test: endings-test
.PHONY: endings-test
endings-test: python-venv node-driver java-driver ## clients: check the records of every way in which a hold ends, in every client
	RAFTLOCK_ENDINGS=all $(GO) test -count=1 -timeout $(TEST_TIMEOUT) -run 'Endings$$' ./tests/contract

adapters-test: spring-test
.PHONY: spring-test
spring-test: java-driver node-driver ## clients: run the recipes for Spring, and the scheduled jobs in Java and Node.js
	$(GO) test -count=1 -timeout $(TEST_TIMEOUT) -parallel 8 -tags adapters -run '^Test(Spring|SpringBoot|NodeSchedule|JavaSchedule)$$' ./tests/clients

PYTHON_RECIPES      := $(BIN)/python-recipes
PYTHON_CELERY       := $(BIN)/python-celery
python-celery.needs := $(REQUIREMENTS)/oldest-celery.txt

adapters-test: python-recipes-test
.PHONY: python-recipes-test
python-recipes-test: $(PYTHON_RECIPES)/$(MADE) $(PYTHON_CELERY)/$(MADE) programs ## clients: run the recipes for APScheduler, Celery (with Redis and RabbitMQ), uvicorn and gunicorn
	RAFTLOCK_SIDECAR='$(CURDIR)/bin/raftlock-sidecar' PYTHONPATH='$(CURDIR)/sdk/python/src' \
		RAFTLOCK_OLDEST_CELERY='$(CURDIR)/$(PYTHON_CELERY)/bin/python' $(PYTHON_RECIPES)/bin/python -m pytest -p no:cacheprovider sdk/python/recipes

PYTHON_FENCE := $(BIN)/python-fence

adapters-test: fence-recipes-test
.PHONY: fence-recipes-test
fence-recipes-test: $(PYTHON_FENCE)/$(MADE) node-driver java-driver ## clients: run the fencing recipes for Django, SQLAlchemy, knex, pgx, Spring, JPA and MariaDB
	RAFTLOCK_PYTHON='$(CURDIR)/$(PYTHON_FENCE)/bin/python' \
		$(GO) test -count=1 -timeout $(TEST_TIMEOUT) -tags adapters -run '^TestFrameworks$$' ./tests/fence

LEAKS ?= 15m

.PHONY: leaks
leaks: python-venv node-driver java-driver programs ## clients: check for LEAKS (15m) that no client and no agent grows (CLIENT=regexp)
	RAFTLOCK_PROGRAMS='$(CURDIR)/bin' $(GO) test -v -count=1 -timeout $(OPEN_TIMEOUT) -run 'TestNothingGrows/($(CLIENT))' ./tests/leaks -for $(LEAKS)

.PHONY: limits
limits: python-venv node-driver java-driver programs ## clients: take agents and all clients to the documented limits (12 GiB of memory)
	RAFTLOCK_PROGRAMS='$(CURDIR)/bin' $(GO) test -v -count=1 -timeout $(OPEN_TIMEOUT) ./tests/limits -full
	RAFTLOCK_PROGRAMS='$(CURDIR)/bin' $(GO) test -v -count=1 -timeout $(OPEN_TIMEOUT) -run 'TestCostGrowsWithTheJob' ./tests/leaks -full

.PHONY: runtimes-test
runtimes-test: node-driver ## clients: test the client for Node.js under Bun and Deno
	GO='$(GO)' tools/runtimes.sh

TENANT_BIN := $(CURDIR)/$(BIN)/tenant

.PHONY: tenant-test
tenant-test: python-venv node-driver java-driver programs ## clients: run the clients' tests through a tenant's sidecar
	$(GO) build -o '$(TENANT_BIN)/raftlock-sidecar' ./tests/tenant/standin
	cp bin/raftlock '$(TENANT_BIN)' && cp bin/raftlock-sidecar '$(TENANT_BIN)/raftlock-sidecar.real'
	RAFTLOCK_PROGRAMS='$(CURDIR)/bin' TENANT_CLIENTS='page node java' $(GO) test -count=1 -run 'ThroughATenant' ./tests/conformance
	RAFTLOCK_PROGRAMS='$(TENANT_BIN)' $(GO) test -count=1 -timeout $(TEST_TIMEOUT) ./sdk/go/... ./examples ./tests/clients
	RAFTLOCK_SIDECAR='$(TENANT_BIN)/raftlock-sidecar' $(PYTHON_DEV)/$(PYTEST) -k 'not (test_agent and test_reads)' # it expects a voter

PYTHON_OPENAPI := $(BIN)/python-openapi

.PHONY: openapi-test
openapi-test: programs $(PYTHON_OPENAPI)/$(MADE) ## clients: compare a real agent's answers with docs/openapi.yaml, with schemathesis
	RAFTLOCK_PROGRAMS='$(CURDIR)/bin' RAFTLOCK_SCHEMATHESIS='$(CURDIR)/$(PYTHON_OPENAPI)/bin/schemathesis' \
		$(GO) test -count=1 -v -tags schemathesis ./tests/helpers/openapi

GRPCURL_BIN := $(CURDIR)/$(BIN)/grpcurl

.PHONY: grpc-test
grpc-test: programs python-venv $(PYTHON_GENERATE)/$(MADE) ## clients: run the commands of docs/grpc.md, and all tests of its examples
	GOBIN='$(GRPCURL_BIN)' $(GO) install github.com/fullstorydev/grpcurl/cmd/grpcurl@v1.9.4
	PATH='$(GRPCURL_BIN):$(CURDIR)/$(PYTHON_DEV)/bin:$(CURDIR)/$(PYTHON_GENERATE)/bin':"$$PATH" RAFTLOCK_PROGRAMS='$(CURDIR)/bin' \
		$(GO) test -count=1 -tags release -run '^TestGRPCPage$$' ./tests/docs
	RAFTLOCK_PROGRAMS='$(CURDIR)/bin' $(GO) test -count=1 -tags release ./examples/grpc
