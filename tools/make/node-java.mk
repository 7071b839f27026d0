# The clients for Node.js and Java. A driver is the program through which tests/conformance uses one.

NODE_TOOLS := sdk/node/node_modules/.installed
MVN        := mvn --batch-mode --no-transfer-progress -Dmaven.repo.local='$(CURDIR)/$(BIN)/maven' --file sdk/java
# Libraries come only from Maven Central, whatever repositories their own POMs name. This reaches the tests too.
export MAVEN_ARGS += --ignore-transitive-repositories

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

adapters-test: frameworks-test
.PHONY: frameworks-test
frameworks-test: node-driver java-driver ## clients: run the recipes for Kotlin, Reactor, Express and NestJS
	$(GO) test -count=1 -timeout $(TEST_TIMEOUT) -tags adapters -run '^Test(Reactive|ExpressAndNest)$$' ./tests/clients

.PHONY: node-lint java-lint
node-lint: node-tools ## clients: check the client for Node.js with Biome and tsc
	cd sdk/node && npm run --silent lint
java-lint: ## clients: check the client for Java with Checkstyle and all warnings of javac
	@$(HOST) java maven
	$(MVN) test-compile checkstyle:check
