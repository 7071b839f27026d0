# The web site and the releases (MAINTAINING.md).

SDK_DOCS    := bin/docs
PYTHON_DOCS := $(BIN)/python-docs
PYTHON_SITE := $(BIN)/python-site
SITE_STAGE  := $(BIN)/site
GO_CLIENT   := sdk/go $(addprefix sdk/go/,election guard guard/grpcguard guard/httpguard guard/sqlguard kubelock locker raftlocktest)
# Where the site's links to source code lead.
SOURCE_URL  ?= https://github.com/raftlock/raftlock/blob/main

# TypeDoc does not run with TypeScript 7, so it gets a compiler of its own. Maven leaves javadoc's fonts out, but the style
# sheet still imports them.
.PHONY: site
site: $(PYTHON_SITE)/ready $(PYTHON_DOCS)/ready $(NODE_TOOLS) $(MINISEARCH) ## build the manual and the clients' references as a web site in bin/site
	PYTHONPATH=sdk/python/src $(PYTHON_DOCS)/bin/pdoc --no-show-source --template-directory site/pdoc --output-directory $(SDK_DOCS)/python raftlock \
		$(subst /,.,$(patsubst sdk/python/src/%.py,%,$(wildcard sdk/python/src/raftlock/[a-z]*.py)))
	npm install --prefix $(BIN)/typedoc --ignore-scripts --no-audit --no-fund typedoc@0.28.20 typescript@6.0.3
	cd sdk/node && ../../$(BIN)/typedoc/node_modules/.bin/typedoc --treatWarningsAsErrors --out ../../$(SDK_DOCS)/node
	@$(HOST) java maven
	$(MVN) javadoc:javadoc
	mkdir -p $(SDK_DOCS) && rm -rf $(SDK_DOCS)/java && cp -r sdk/java/target/reports/apidocs $(SDK_DOCS)/java
	sed -i '/^@import.*dejavu/d' $(SDK_DOCS)/java/resource-files/stylesheet.css
	@$(HOST) go
	rm -rf $(SITE_STAGE) bin/site && mkdir -p $(SITE_STAGE)/reference/go
	$(GO) run ./site/goref $(GO_CLIENT) >$(SITE_STAGE)/reference/go/index.md
	site/build.sh $(PYTHON_SITE)/bin/python $(SITE_STAGE) bin/site '$(SOURCE_URL)'
	$(SITE_TSC) --outDir ../../bin/site/_static
	cp $(MINISEARCH)/dist/umd/index.js bin/site/_static/minisearch.js
	cp $(MINISEARCH)/LICENSE.txt bin/site/_static/minisearch.LICENSE.txt
	cp -r $(SDK_DOCS)/. bin/site/reference
	@echo 'Open bin/site/index.html in a browser.'

.PHONY: set-version record-release
set-version: ## begin the version VERSION, in the changelog and wherever else it stands
	tools/set_version.sh '$(VERSION)'
record-release: python-venv ## make COMMIT the previous release in tests/released; of the one before, only the data stays
	$(if $(COMMIT),,$(error Say which commit or tag was released: make record-release COMMIT=v1.2.3))
	@$(HOST) go java maven
	RAFTLOCK_PYTHON='$(CURDIR)/$(PYTHON_DEV)/bin/python' $(GO) run ./tests/released/cmd/record '$(COMMIT)'

# The newest version in the changelog.
VERSION = $(shell awk '/^## / { print $$2; exit }' CHANGELOG.md)

# What builds the Python client, without all that tests need.
PYTHON_RELEASE := $(BIN)/python-release
$(PYTHON_RELEASE)/ready: PIP_PACKAGES = $$(grep ^hatchling== $<)

RELEASE := MAVEN_REPOSITORY='$(CURDIR)/$(BIN)/maven' HATCHLING='$(CURDIR)/$(PYTHON_RELEASE)/bin/hatchling' GO='$(GO)' deploy/release/build.sh

.PHONY: release
release: $(PYTHON_RELEASE)/ready $(NODE_TOOLS) ## build packages, archives, images, wheels, npm packages and the jar into dist/
	@$(HOST) go java maven
	rm -rf dist
	$(RELEASE) $(VERSION) dist
