# Python's virtual environments, and the Python client's tests and linters.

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
# allows a newer pip than the one that comes with Python.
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
python-openapi.needs  := tests/helpers/openapi/testdata/requirements.txt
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

PYTEST := bin/python -m pytest -p no:cacheprovider sdk/python/tests

.PHONY: python-oldest
python-oldest: $(PYTHON_OLDEST)/.installed

# A fork beside threads prints a warning. The tests fork on purpose.
python-test: export PYTHONWARNINGS := ignore:This process:DeprecationWarning

# The environments in which make python-test runs.
PYTHON_ENVS ?= python python-oldest

.PHONY: python-test
python-test: python-venv python-oldest programs ## clients: run only the Python SDK's tests, also with its oldest dependencies
	failed=0; for env in $(PYTHON_ENVS:%=$(BIN)/%); do $$env/$(PYTEST) || failed=1; done; exit $$failed

PYTHON_USERS := tests/bench examples site tests/conformance tests/contract tests/docs tests/fence tests/impatient tests/leaks

# The stubs that examples/grpc imports. They do not pass mypy --strict themselves.
GRPC_STUBS := $(BIN)/grpc-stubs

.PHONY: python-lint
python-lint: $(PYTHON_DEV)/$(MADE) ## clients: check the Python SDK and examples by ruff and mypy --strict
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
