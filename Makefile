# Everything a person types. `make` lists the targets.

CARGO ?= cargo
BINARY := target/release/ottla
# The unit tests and the end-to-end suites are one selection of packages, so that they share what they compile.
TEST := $(CARGO) test --locked --workspace --exclude ottla-sim
# Each end-to-end suite as an argument.
SUITES := $(shell sed -n '/^\[\[test/,/^path/s/^name = "\(.*\)"/--test \1/p' tests/Cargo.toml)
# The simulations, which are slow without optimisation, are one with the binary of the end-to-end suites.
TEST_RELEASE := $(CARGO) test --release --locked -p ottla -p ottla-sim
SIMULATIONS := $(patsubst %,--test %,$(filter-out simulation,$(basename $(notdir $(wildcard crates/sim/tests/*)))))

.DEFAULT_GOAL := help
.PHONY: help run build test tested-binary programs unit simulations sim fuzz e2e suites faults torture tools fix verify deny bench scale

help: ## Lists the targets
	@grep -hE '^[a-z0-9]+:.*## ' $(MAKEFILE_LIST) | sed -E 's/^([a-z0-9]+):.*## (.*)/  make \1\t\2/' | expand -t 16

run: build ## Runs the server: Kafka on 127.0.0.1:9092, data in ./ottla-data
	$(BINARY) server

build: ## Builds the release binary, target/release/ottla
	$(CARGO) build --release --locked -p ottla

# Two things at a time, as tests and installations often wait: first the compiler works while the tools are installed,
# then the simulations are compiled and run beside everything else.
test: ## Installs what the tests need into .tools/ and runs all of them
	$(MAKE) --jobs=2 tools programs
	$(MAKE) --jobs=2 simulations unit suites

tested-binary:
	$(TEST_RELEASE) --test command_line --no-run

programs: tested-binary
	$(TEST) --tests --examples --no-run
	$(TEST) $(SUITES) --no-run

tools: ## Installs what the end-to-end tests need into .tools/
	tests/tools/install.sh

unit: ## Runs the tests of the crates
	$(TEST) --tests

# At the lowest priority: they take what the end-to-end suites leave, which wait for half of their time.
simulations: ## Runs the tests of crates/sim, with ten hours of clusters from the same seeds every time
	nice -n 19 $(TEST_RELEASE) $(SIMULATIONS)
	OTTLA_SIM_FOR=10 OTTLA_SIM_SEED=1 nice -n 19 $(TEST_RELEASE) --test clusters for_long -- --nocapture

ifdef FOR
sim: ## Simulates clusters on all cores: FOR=300 hours of them, or FOR=10m of time (SEED=n); without FOR, 100,000 schedules of the commit protocol, 60 whole nodes and 30 clusters (SEEDS=n NODES=n CLUSTERS=n)
	OTTLA_SIM_FOR=$(FOR) $(if $(SEED),OTTLA_SIM_SEED=$(SEED)) $(TEST_RELEASE) --test clusters for_long -- --nocapture
else
sim:
	OTTLA_SIM_SEEDS=$(or $(SEEDS),100000) OTTLA_SIM_NODES=$(or $(NODES),60) \
		OTTLA_SIM_CLUSTERS=$(or $(CLUSTERS),30) $(TEST_RELEASE) $(SIMULATIONS) -- --nocapture
endif

fuzz: ## Gives damaged bytes to everything that reads bytes from outside (FOR=10m SEED=n TARGET=name)
	$(CARGO) run --locked -p ottla-fuzz -- --for $(or $(FOR),10m) $(if $(SEED),--seed $(SEED)) $(if $(TARGET),--target $(TARGET))

e2e: tested-binary ## Runs the end-to-end suites against the release binary (after make tools)
	$(MAKE) suites

# Without a build of the binary, which would wait for that of the simulations.
suites:
	$(TEST) $(SUITES) --no-fail-fast -- --test-threads=2

faults: build ## Runs the fault and the cluster suite with outages as long as docs/failures.md says (20 minutes)
	tests/tools/install.sh
	OTTLA_LONG=1 $(CARGO) test --locked -p ottla-tests --test faults --test cluster -- --test-threads=2 --nocapture

torture: build ## Kills, freezes and restarts a server on a failing store, or a cluster that is cut apart, too (FOR=10m SEED=n CLUSTER=1)
	tests/tools/install.sh
	$(CARGO) run --release --locked -p ottla-tests --bin torture -- --for $(or $(FOR),10m) $(if $(SEED),--seed $(SEED)) $(if $(CLUSTER),--cluster)

fix: ## Formats and applies the fixes that the lints offer
	$(CARGO) fmt --all
	$(CARGO) clippy --workspace --all-targets --fix --allow-dirty --allow-staged
	$(CARGO) fmt --all

verify: ## Checks format, lints, links of the docs and dependency rules; writes nothing
	$(CARGO) fmt --all -- --check
	$(CARGO) clippy --locked --workspace --all-targets -- -D warnings
	$(CARGO) clippy --locked --workspace $(SUITES) -- -D warnings
	RUSTDOCFLAGS="-D warnings" $(CARGO) doc --locked --workspace --no-deps
	$(CARGO) test --locked -p ottla-tests --test architecture

deny: ## Checks all dependencies with cargo-deny (cargo install cargo-deny --locked)
	$(CARGO) deny --locked check

bench: build ## Measures Ottla beside Apache Kafka on this machine (CLUSTER=1 for three nodes, CASES="throughput start" for some cases)
	tests/tools/install.sh
	$(CARGO) build --release --locked -p ottla-control-plane --example apply_speed
	$(CARGO) run --release --locked -p ottla-benches -- $(or $(CASES),$(if $(CLUSTER),cluster remote))

scale: build ## Measures one node with many partitions, connections, a backlog (CLUSTER=1 for a cluster, CASES="a b" for some, CASES=flat FOR=10m for what must not grow)
	$(CARGO) build --release --locked -p ottla-control-plane --example retention_speed
	$(if $(FOR),OTTLA_SCALE_FOR=$(FOR)) $(CARGO) run --release --locked -p ottla-benches --bin ottla-scale -- $(or $(CASES),$(if $(CLUSTER),cluster brokers scan))
