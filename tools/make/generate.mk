# The parts of "make generate", and the check that its results are fresh.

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

.PHONY: reference
reference: ## check: regenerate docs/reference-*.md from the help of the programs, and docs/findings.md
	RAFTLOCK_UPDATE_REFERENCE=1 $(GO) test -count=1 -run '^TestReferenceIsFresh$$' ./cmd/internal/cli ./cmd/internal/sidecar ./api/finding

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
