# The linters for Go and for scripts, and the checks of modules and structure.

# Each nested module is tidy by itself.
MODULES := . tools deploy/schematest tests/bench/others
# These too, but their libraries take minutes to load and compile, so only "make adapters-test"
# checks them whole.
ADAPTERS := sdk/go/guard/sqltest sdk/go/kubelock

# "make sim" leaves generated Go files in bin.
.PHONY: lint-format
lint-format:
	@bad=$$(gofmt -l */ | sed '/^bin\//d'); if [[ -n "$$bad" ]]; then echo 'not formatted (gofmt -w mends it):'; echo "$$bad"; exit 1; fi

# These tags only add tests. The tag stepwise changes the product's packages, so it has a pass of its own.
# Otherwise everything that imports them would be compiled twice.
TEST_TAGS := adapters,docker,kubernetes,release,schemathesis,site
STEPWISE   = $$(grep -rl --include=stepwise.go '^//go:build stepwise' -- */ | sed 's|^|./|; s|/stepwise.go$$||')

# "make portable-test" vets the code for macOS.
.PHONY: lint-vet
lint-vet:
	$(GO) vet -tags $(TEST_TAGS) ./...
	$(GO) vet -tags stepwise ./tests/sim/promise $(STEPWISE)
	$(GO) -C deploy/schematest vet ./...
	$(GO) -C tests/bench/others vet ./...

# With GOGC it needs 0.8 GB, and is a fifth faster.
STATICCHECK := GOGC=400 $(GO) tool -modfile=tools/go.mod staticcheck

.PHONY: lint-static
lint-static:
	$(STATICCHECK) -tags $(TEST_TAGS) ./...
	$(STATICCHECK) -tags stepwise ./tests/sim/promise $(STEPWISE)

.PHONY: lint-scripts
lint-scripts: node-tools
	@$(HOST) shellcheck
	tools/lint_scripts.sh

.PHONY: verify
verify: lint verify-generated verify-tidy verify-structure ## check: run linters, and check generated code, modules and structure; changes nothing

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
	$(GO) test ./tests/structure/... ./tests/helpers/mutant

.PHONY: vulncheck
vulncheck: ## check: look up the code that the programs and the Go SDK call in Go's vulnerability database
	$(GO) run golang.org/x/vuln/cmd/govulncheck@v1.11.0 ./cmd/... ./sdk/go/...
