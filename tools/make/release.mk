# Building, testing and recording a release (MAINTAINING.md).

.PHONY: set-version record-release
set-version: ## publish: begin the version VERSION, in the changelog and wherever else it stands
	tools/set_version.sh '$(VERSION)'
record-release: python-venv ## publish: make COMMIT the previous release in tests/released; of the one before, only the data stays
	$(if $(COMMIT),,$(error Say which commit or tag was released: make record-release COMMIT=v1.2.3))
	@$(HOST) go java maven
	RAFTLOCK_PYTHON='$(CURDIR)/$(PYTHON_DEV)/bin/python' $(GO) run ./tests/released/cmd/record '$(COMMIT)'

# The newest version in the changelog.
VERSION = $(shell awk '/^## / { print $$2; exit }' CHANGELOG.md)

# What builds the Python client, without all that tests need.
PYTHON_RELEASE := $(BIN)/python-release
$(PYTHON_RELEASE)/$(MADE): PIP_PACKAGES = $$(grep ^hatchling== $<)

RELEASE := MAVEN_REPOSITORY='$(CURDIR)/$(BIN)/maven' HATCHLING='$(CURDIR)/$(PYTHON_RELEASE)/bin/hatchling' GO='$(GO)' deploy/release/build.sh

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
	$(GO) test -count=1 -tags release -run '^TestAdaptedUnits$$' ./deploy/systemd
	deploy/release/lifecycle.sh $(BIN)/release/old dist
