# The manual's web site, and the clients' references.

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
# Maven leaves javadoc's fonts out, but the style sheet still imports them.
java-docs:
	@$(HOST) java maven
	$(MVN) javadoc:javadoc
	mkdir -p $(SDK_DOCS) && rm -rf $(SDK_DOCS)/java && cp -r sdk/java/target/reports/apidocs $(SDK_DOCS)/java
	sed -i '/^@import.*dejavu/d' $(SDK_DOCS)/java/resource-files/stylesheet.css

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
