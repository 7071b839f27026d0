# Tests with the previous release, systemd, Kubernetes, Docker, macOS and older kernels.

.PHONY: compare
compare: python-venv programs ## platforms: run the tables of stops and waits on the previous release, and compare with today's results
	RAFTLOCK_COMPARE=1 $(GO) test -vet=off -count=1 -p 1 -timeout $(TEST_TIMEOUT) -run '^Test(Stops|GoWaits|PythonWaits|RunWaits)$$' ./cmd/internal/cli ./tests/contract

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

.PHONY: portable-test
portable-test: ## platforms: run the code for macOS on Linux, and vet what only a Mac can run
	$(GO) test -count=1 -timeout $(TEST_TIMEOUT) ./tests/portable
	$(GO) test -count=1 -timeout $(TEST_TIMEOUT) -tags portable -run 'TestSocket' ./sdk/go
	GO='$(GO)' tools/vet_macos.sh

# A socket's path is too long in the temporary directory of macOS.
.PHONY: macos-test
macos-test: programs ## platforms: run tests/portable on a Mac
	TMPDIR=/tmp $(GO) test -count=1 -timeout $(TEST_TIMEOUT) ./tests/portable

.PHONY: kernel-test
kernel-test: ## platforms: run tests/kernels in QEMU: on Debian's kernels for amd64 and arm64, or on KERNEL=FILE for amd64
	tests/kernels/qemu.sh amd64 $(KERNEL)
	$(if $(KERNEL),,tests/kernels/qemu.sh arm64)
