# Generated code, and the linters of all languages.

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
generate: $(GENERATORS) $(PYTHON_GENERATE)/ready ## regenerate the code of every .proto, the reference pages and the Kubernetes manifests
	$(call go-generate,.)
	$(call python-generate,sdk/python/src/raftlock/_proto)
	RAFTLOCK_UPDATE_REFERENCE=1 GO='$(GO)' tools/marked.sh reference
	if hash helm 2>/dev/null; then deploy/helm/render.sh deploy; else echo 'Helm is missing: deploy/kubernetes stays as it is.'; fi

.PHONY: lint lint-go lint-python lint-node lint-java lint-generated
lint: lint-go lint-python lint-node lint-java lint-generated ## run all linters and type checkers; lint-go and so on run those of one language

# These tags only add tests. The tag stepwise changes the product's packages, so it has a pass of its own.
TEST_TAGS := docker,kubernetes
STEPWISE   = $$(grep -rl --include=stepwise.go '^//go:build stepwise' -- */ | sed 's|^|./|; s|/stepwise.go$$||')

# With GOGC it needs 0.8 GB, and is a fifth faster.
STATICCHECK := GOGC=400 $(GO) tool -modfile=tools/go.mod staticcheck

# "make sim" leaves generated Go files in bin. The libraries of the last two modules take minutes to load, so this only
# checks that their versions still fit, and the release check does the rest.
lint-go:
	@bad=$$(gofmt -l */ | sed '/^bin\//d'); if [[ -n "$$bad" ]]; then echo 'not formatted (gofmt -w mends it):'; echo "$$bad"; exit 1; fi
	$(GO) vet -tags $(TEST_TAGS) ./...
	$(GO) vet -tags stepwise ./tests/sim/promise $(STEPWISE)
	$(GO) -C deploy/schematest vet ./...
	$(GO) -C tests/bench/others vet ./...
	$(STATICCHECK) -tags $(TEST_TAGS) ./...
	$(STATICCHECK) -tags stepwise ./tests/sim/promise $(STEPWISE)
	for module in . tools deploy/schematest tests/bench/others; do $(GO) -C $$module mod tidy -diff; done
	for module in sdk/go/guard/sqltest sdk/go/kubelock; do $(GO) -C $$module list -m all >/dev/null; done

PYTHON_USERS := tests/bench examples site tests/conformance tests/contract tests/docs tests/fence tests/impatient tests/leaks

# The stubs that examples/grpc imports. They do not pass mypy --strict themselves.
GRPC_STUBS := $(BIN)/grpc-stubs

lint-python: $(PYTHON_DEV)/ready
	$(PYTHON_DEV)/bin/ruff check --quiet --cache-dir $(BIN)/ruff sdk/python
	$(PYTHON_DEV)/bin/ruff format --quiet --check --diff --cache-dir $(BIN)/ruff sdk/python
	cd sdk/python && ../../$(PYTHON_DEV)/bin/mypy --cache-dir ../../$(BIN)/mypy
	$(PYTHON_DEV)/bin/ruff check --quiet --cache-dir $(BIN)/ruff --config sdk/python/pyproject.toml $(PYTHON_USERS)
	$(PYTHON_DEV)/bin/ruff format --quiet --check --diff --cache-dir $(BIN)/ruff --config sdk/python/pyproject.toml $(PYTHON_USERS)
	mkdir -p $(GRPC_STUBS)
	$(PYTHON_DEV)/bin/python -m grpc_tools.protoc -I . --pyi_out $(GRPC_STUBS) --grpc_python_out $(GRPC_STUBS) api/raftlock/v1/*.proto
	sed -i '1i # mypy: ignore-errors' $(GRPC_STUBS)/api/raftlock/v1/*.py*
	MYPYPATH=$(GRPC_STUBS) $(PYTHON_DEV)/bin/mypy --strict --untyped-calls-exclude api.raftlock --cache-dir $(BIN)/mypy \
		tests/bench/speed/clients/*.py examples/*/*.py site/*.py tests/{conformance,contract,impatient,leaks}/testdata/*.py

MINISEARCH := site/node_modules/minisearch
SITE_TSC   := npm --prefix sdk/node run --silent tsc -- --project ../../site

$(MINISEARCH): site/package-lock.json
	@$(HOST) node
	cd site && npm ci --ignore-scripts --no-audit --no-fund

# This also checks the site's scripts, and the shell scripts.
lint-node: $(NODE_TOOLS) $(MINISEARCH)
	@$(HOST) shellcheck
	cd sdk/node && npm run --silent lint
	cd site && ../sdk/node/node_modules/.bin/biome ci --error-on-warnings
	$(SITE_TSC) --noEmit
	tools/lint_scripts.sh

lint-java:
	@$(HOST) java maven
	$(MVN) test-compile checkstyle:check

# Generates into an empty directory and compares both ways, so that a stale
# file is found, and one whose .proto is gone.
lint-generated: $(GENERATORS) $(PYTHON_GENERATE)/ready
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
