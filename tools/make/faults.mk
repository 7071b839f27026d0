# The search for bugs: mutants, simulated and real faults, and fuzzing.

# For make mutants: a regular expression of rule names.
MUTANT     ?= .

.PHONY: mutants
mutants: ## check: remove each safety rule and check that a test notices (MUTANT=regexp)
	$(simulate) ./tests/helpers/mutant/cmd/mutants -jobs $(AT_ONCE) -run '$(MUTANT)'

# tests/sim/README.md. Seeds are random unless SEED says where to begin.
SEEDS ?= 100
SEED  ?=
SOAK  ?= 8h
OMIT  ?=

# These build programs of their own, which no cache has at first.
define simulate
@$(HOST) go
@echo 'The first run compiles for some minutes before it says anything.'
$(GO) run
endef

.PHONY: hunt
hunt: ## faults: remove each safety rule and check that random schedules notice (MUTANT=regexp SEEDS=100)
	$(simulate) ./tests/helpers/mutant/cmd/mutants -run '$(MUTANT)' -seeds $(SEEDS)

# Rules that nearly every seed notices: in twenty, all of them do.
SOON := fsm-(exclusive|end-waits|free-promote|end-promote|order|mark-wait|reentry|token-reuse|snapshot-token|plain-satisfied)|agent-(ending|expire)|jump-varies|term-ahead

.PHONY: hunt-soon
hunt-soon: ## faults: make hunt for a dozen rules that are caught quickly
	$(simulate) ./tests/helpers/mutant/cmd/mutants -run '^($(SOON))$$' -seeds 20

.PHONY: sim
sim: ## faults: run random schedules of faults on a simulated cluster (SEEDS=100 SEED=first)
	$(simulate) ./tests/sim/replay -seeds $(SEEDS) $(SEED:%=-first %)

.PHONY: outages
outages: ## faults: check the whole table of docs/outages.md on a simulated cluster
	RAFTLOCK_OUTAGES=all $(GO) test -v -vet=off -count=1 -timeout $(TEST_TIMEOUT) -run '^TestOutage' ./tests/sim

.PHONY: loads
loads: ## faults: check the whole table of loads on a simulated cluster
	RAFTLOCK_LOADS=all $(GO) test -v -vet=off -count=1 -timeout $(TEST_TIMEOUT) -run '^TestLoads$$' ./tests/sim

.PHONY: soak
soak: ## faults: make sim for a long time (SOAK=8h SEED=first)
	$(simulate) ./tests/sim/replay -for $(SOAK) $(SEED:%=-first %)

.PHONY: replay
replay: ## faults: run one seed of make sim again, event by event (SEED=n OMIT=3,5)
	$(if $(SEED),,$(error Say which seed to run again: make replay SEED=7))
	$(simulate) ./tests/sim/replay -seed $(SEED) $(OMIT:%=-omit %)

.PHONY: minimise
minimise: ## faults: leave faults out of a failing seed while it still fails (SEED=n)
	$(if $(SEED),,$(error Say which seed to minimise: make minimise SEED=7))
	$(simulate) ./tests/sim/replay -seed $(SEED) -minimise

# These look for unknown bugs. "make test-all" omits them, and "make search" and "make search-soon" run them.
SEARCHES := ^(TestSchedules|TestUnderFire)$$
# These also run in the ordinary tests, with fixed seeds. Here they get fresh ones.
DRAWING  := ^(TestLife|TestReplacement|TestRefresh|TestModel|TestAgreesWithModel|TestSplit|TestChaos|TestAnyDisturbances|TestRandomSchedules|TestSchedulesWithALiar|TestRandomElections)$$

# How long to keep starting schedules, such as 1m. If it is empty, RAFTLOCK_SCHEDULES of them run.
SEARCH ?=

.PHONY: search
search: programs $(PYTHON_DEV)/$(MADE) ## faults: look for unknown bugs with fresh seeds: virtual time and real processes
	@failed=0; seed=$${RAFTLOCK_SEED:-$$(od -An -N5 -tu8 /dev/urandom | tr -d ' ')}; echo "RAFTLOCK_SEED=$$seed"; \
	RAFTLOCK_SEED=$$seed $(PYTHON_DEV)/$(PYTEST)/test_chaos.py sdk/python/tests/test_hostile.py sdk/python/tests/test_promise.py::test_the_promise_holds >$(BIN)/search.log 2>&1 & python=$$!; \
	RAFTLOCK_SEED=$$seed RAPID_SEED=$$seed RAFTLOCK_SEARCH=$(SEARCH) RAFTLOCK_PYTHON='$(CURDIR)/$(PYTHON_DEV)/bin/python' RAFTLOCK_PROGRAMS='$(CURDIR)/bin' \
		$(GO) test -v -vet=off -count=1 -timeout $(TEST_TIMEOUT) -run '$(SEARCHES)|$(DRAWING)' \
		./agent/cluster/membership ./agent/cluster/roles ./consensus ./fsm ./agent/lease ./agent/link ./sdk/go ./tests/sim ./tests/processes | grep -Ev '^ *(=== |--- PASS)' || failed=1; \
	wait $$python || failed=1; cat $(BIN)/search.log; exit $$failed

# The seeds are fixed, so that a rare failure neither stops an unrelated change nor vanishes with the next.
.PHONY: search-soon
search-soon: programs $(PYTHON_DEV)/$(MADE) ## faults: 30 random schedules and 45 s of faults on real processes, with fixed seeds
	RAFTLOCK_SEED=$${RAFTLOCK_SEED:-1} RAFTLOCK_SCHEDULES=30 RAFTLOCK_PYTHON='$(CURDIR)/$(PYTHON_DEV)/bin/python' RAFTLOCK_PROGRAMS='$(CURDIR)/bin' \
		$(GO) test -v -vet=off -count=1 -timeout $(TEST_TIMEOUT) -run '$(SEARCHES)' ./tests/processes ./tests/sim | grep -Ev '^ *(=== |--- PASS)'

# tests/sim/promise/README.md.
DEPTH   ?= 2
LIMIT   ?= 1h
WALK    ?= 1m
PROMISE := $(GO) test -v -vet=off -count=1 -timeout $(OPEN_TIMEOUT) -tags stepwise ./tests/sim/promise

.PHONY: promise promise-random promise-holes
promise: ## faults: check the lease promise in 50,000 random schedules, and in all with up to DEPTH (2) choices for at most LIMIT (1h)
	$(PROMISE) -run '^(TestEveryMoveIsMade|TestAllSchedules|TestRandomSchedules)$$' -depth $(DEPTH) -limit $(LIMIT) -seed 1 -schedules 50000 -walk 1h
promise-random: ## faults: check it in fresh random schedules for WALK (1m); SEED=n begins with that one
	$(PROMISE) -run '^TestRandomSchedules$$' -walk $(WALK) $(SEED:%=-seed %)
promise-holes: ## faults: check that the search can find each hole that a release had
	$(PROMISE) -run '^TestKnownHolesAreFound$$' -walk 20m

# FIRE is the duration, and SEED=n selects the faults. The files of a failed run stay in .bin/fire
# until a run passes.
FIRE ?= 10m
.PHONY: fire
fire: host-fire $(PYTHON_DEV)/$(MADE) ## faults: inject faults into real processes for FIRE (10m), and check the clients' histories
	RAFTLOCK_PYTHON='$(CURDIR)/$(PYTHON_DEV)/bin/python' RAFTLOCK_KEEP='$(CURDIR)/$(BIN)/fire' RAFTLOCK_FIRE=$(FIRE) RAFTLOCK_SEED=$(SEED) $(GO) test -count=1 -timeout $(OPEN_TIMEOUT) -run 'TestUnderFire$$' -v ./tests/processes
	rm -rf $(BIN)/fire

.PHONY: host-fire
host-fire:
	@$(HOST) go cluster

FUZZ_TIME  ?= 20s

# go test fuzzes one target of one package at a time. It tries to shorten each interesting input, by default for a minute. A TLS
# handshake draws random numbers, so nearly every input would seem interesting.
.PHONY: fuzz
fuzz: ## faults: fuzz every target for FUZZ_TIME (20s)
	@{ grep -rEo --exclude-dir='.?*' --include='*_test.go' '^func Fuzz[A-Za-z0-9_]+' . || true; } | sort | while IFS=: read -r file target; do \
		echo "fuzz $$(dirname "$$file") $${target#func }"; \
		$(GO) test -run '^$$' -fuzz "^$${target#func }\$$" -fuzztime $(FUZZ_TIME) -fuzzminimizetime 100x "$$(dirname "$$file")"; \
	done
