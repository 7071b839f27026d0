# Other ways to run the Go tests: repeatedly, under the race detector, and as benchmarks.

BASE ?= main

.PHONY: repeat
repeat: programs ## check: repeat the Go tests that are new or changed since BASE (main): 300 times on virtual time, else 20
	RAFTLOCK_SEED=1 RAPID_SEED=1 RAFTLOCK_PROGRAMS='$(CURDIR)/bin' $(GO) run ./tests/helpers/repeat -base '$(BASE)'

# The race detector runs only on packages with goroutines: these, and the simulator. The core (fsm, lease) has none.
RACE_DIRS     ?= agent cmd consensus gossip internal sdk/go uds
RACE_PACKAGES ?= $(patsubst %,./%/...,$(wildcard $(RACE_DIRS)))

# With more CPUs for each package, the race detector finds more, and takes longer.
RACE_CPUS ?= 1

# Without vet and debug information, less is compiled.
RACE_TEST = CGO_ENABLED=1 RAFTLOCK_SEED=1 RAPID_SEED=1 RAFTLOCK_PROGRAMS='$(CURDIR)/bin' \
	$(GO) test -race -cpu $(RACE_CPUS) -p $(AT_ONCE) -short -count=1 -vet=off -gcflags=all=-dwarf=false -timeout $(TEST_TIMEOUT)

# The simulator changes voters' addresses, and the Raft library then has a harmless race (consensus/README.md).
RACE_SIM = GORACE='suppressions="$(CURDIR)/tests/sim/testdata/races.txt"' $(RACE_TEST)

.PHONY: race
race: host-race programs python-venv ## check: run the tests of packages with goroutines under the race detector, with -short
	$(RACE_TEST) $(RACE_PACKAGES)
	$(RACE_SIM) ./tests/sim/... ./tests/processes/...

# These have most of the goroutines. The simulator's other stories take up to 40 minutes under the race detector.
RACE_SOON    := consensus sdk/go agent/cluster/leader agent/link agent/local/session consensus/hraft agent/daemon uds gossip agent/local/route
RACE_STORIES := TestSeed|TestStory(DetourOutlastsAFlappingPath|DisksAreFull|DrainedLeaderIsReplaced|ForgottenConnections|MinimumTimeChangesWhileLinksBreak|SlowLeaderWhoseTransferFails|TransferLeader|VotersMove)

.PHONY: race-soon
race-soon: host-race programs python-venv ## check: make race for ten packages, and a few of the simulator's stories
	RAFTLOCK_SCHEDULES=30 $(RACE_TEST) $(RACE_SOON:%=./%)
	$(RACE_SIM) -run '^($(RACE_STORIES))$$' ./tests/sim

.PHONY: host-race
host-race:
	@$(HOST) go cc

# These tests mostly wait, so many run at once.
adapters-test: check-test
.PHONY: check-test
check-test: programs ## check: run all tests of examples/check, the script with which users check their applications
	RAFTLOCK_SLOW=1 RAFTLOCK_PROGRAMS='$(CURDIR)/bin' $(GO) test -count=1 -timeout $(TEST_TIMEOUT) -parallel 12 ./examples/check -all

BENCH      ?= .
BENCH_TIME ?= 1s

.PHONY: bench
bench: ## check: run the benchmarks (BENCH=regexp)
	$(GO) test -run '^$$' -bench '$(BENCH)' -benchtime $(BENCH_TIME) ./...
