# Everything a person types. `make` lists the targets.

CARGO ?= cargo
BINARY := target/release/ottla
# Cargo compiles a dependency again for each set of features, so all tests of the debug profile select the
# same packages.
TEST := $(CARGO) test --locked --workspace --exclude ottla-sim
# `--all-targets` and `--tests` leave these out.
SUITES := --test suites --test architecture
# The simulations are slow without optimisation. They need features that the binary must not have.
SIMULATE := $(CARGO) test --release --locked -p ottla-sim --test simulations --

.DEFAULT_GOAL := help
.PHONY: help run build check unit test programs test-programs librdkafka tools simulations sim fuzz e2e suites faults torture \
	fix verify deny bench scale dist test-deploy deploy-suites test-kubernetes test-flink

help: ## Lists the targets
	@grep -hE '^[a-z0-9-]+:.*## ' $(MAKEFILE_LIST) | sed -E 's/^([a-z0-9-]+):.*## (.*)/  make \1\t\2/' | expand -t 24

run: build ## Runs the server: Kafka on 127.0.0.1:9092, data in ./ottla-data
	$(BINARY) server

build: ## Builds the release binary, target/release/ottla
	$(CARGO) build --release --locked -p ottla

dist: build ## Writes the packages, the image and the chart to dist/
	deploy/package/dist.py $(BINARY) dist

# Two tests per core: those of a controller mostly wait.
check: librdkafka ## Runs the unit tests of all crates
	RUST_TEST_THREADS=$$((2 * $$(getconf _NPROCESSORS_ONLN))) $(MAKE) unit

unit: librdkafka
	$(TEST) --tests --no-fail-fast

# Two things at a time, as tests and installations often wait: first the compiler works while the tools are installed,
# then the simulations are compiled and run beside everything else.
test: librdkafka ## Installs what the tests need into .tools/ and runs all of them
	$(MAKE) --jobs=2 tools programs
	@$(MAKE) --jobs=2 --keep-going simulations unit deploy-suites suites; status=$$?; tests/tools/summary.sh; exit $$status

test-deploy: build ## Tests the packages, and the chart without a cluster
	$(MAKE) deploy-suites

deploy-suites:
	tests/deploy/run.sh

test-kubernetes: build ## Tests the chart on a real Kubernetes; needs root (STEPS="scale drain" for some steps, KEEP=1)
	tests/kubernetes/run.sh $(STEPS)

test-flink: build librdkafka ## Tests Flink's exactly-once sink
	tests/tools/install.sh flink
	$(MAKE) suites ONLY="--ignored transactions::flink"

programs: build
	$(MAKE) test-programs

test-programs:
	$(TEST) --tests --no-run
	$(TEST) $(SUITES) --no-run

# Before any build of tests/ or benches/, which would otherwise compile it.
librdkafka:
	tests/tools/install.sh librdkafka

tools: ## Installs what the end-to-end tests need into .tools/
	tests/tools/install.sh

# At the lowest priority: they take what the end-to-end suites leave, which wait for half of their time.
simulations: ## Runs the tests of crates/sim, with ten hours of clusters from the same seeds every time
	nice -n 19 $(SIMULATE) --skip for_long
	OTTLA_SIM_FOR=10 OTTLA_SIM_SEED=1 nice -n 19 $(SIMULATE) for_long --nocapture

ifdef FOR
sim: ## Simulates clusters on all cores: FOR=300 hours of them, or FOR=10m of time (SEED=n); without FOR, 100,000 schedules of the commit protocol, 60 whole nodes, 30 clusters (SEEDS=n NODES=n CLUSTERS=n) and new cases of the property tests
	OTTLA_SIM_FOR=$(FOR) $(if $(SEED),OTTLA_SIM_SEED=$(SEED)) $(SIMULATE) for_long --nocapture
else
sim:
	OTTLA_SIM_SEEDS=$(or $(SEEDS),100000) OTTLA_SIM_NODES=$(or $(NODES),60) \
		OTTLA_SIM_CLUSTERS=$(or $(CLUSTERS),30) $(SIMULATE) --nocapture
	$(MAKE) check PROPTEST_RNG_SEED=$(or $(SEED),$(shell date +%s))
endif

fuzz: ## Gives damaged bytes to everything that reads bytes from outside (FOR=10m SEED=n TARGET=name)
	$(CARGO) run --locked -p ottla-fuzz -- --for $(or $(FOR),10m) $(if $(SEED),--seed $(SEED)) $(if $(TARGET),--target $(TARGET))

e2e: build tools ## Runs the end-to-end suites against the release binary (ONLY=kill:: for some)
	@$(MAKE) suites; status=$$?; tests/tools/summary.sh; exit $$status

# Without a build of the binary, which would wait for that of the simulations.
suites:
	$(TEST) $(SUITES) --no-fail-fast -- --test-threads=4 $(ONLY)

faults: build tools ## Runs the fault and the cluster suite with outages as long as docs/failures.md says (20 minutes)
	OTTLA_LONG=1 $(TEST) --test suites -- faults:: cluster:: --test-threads=2 --nocapture

torture: build tools ## Kills, freezes and restarts a server on a failing store, or a cluster that is cut apart, too (FOR=10m SEED=n CLUSTER=1)
	$(CARGO) run --release --locked -p ottla-tests --bin torture -- --for $(or $(FOR),10m) $(if $(SEED),--seed $(SEED)) $(if $(CLUSTER),--cluster)

fix: librdkafka ## Formats and applies the fixes that the lints offer
	$(CARGO) fmt --all
	$(CARGO) clippy --workspace --all-targets --fix --allow-dirty --allow-staged
	$(CARGO) fmt --all

# `--examples` gives rustdoc the features of clippy, and so the same builds of the dependencies.
verify: librdkafka ## Checks format, lints and the links of rustdoc; changes no source
	$(CARGO) fmt --all -- --check
	tests/lint/run.sh
	$(CARGO) clippy --locked --workspace --all-targets -- -D warnings
	$(CARGO) clippy --locked --workspace $(SUITES) -- -D warnings
	RUSTDOCFLAGS="-D warnings" $(CARGO) doc --locked --workspace --no-deps --lib --examples \
		--bin torture --bin client-rdkafka --bin ottla-scale

deny: ## Checks all dependencies with cargo-deny (cargo install cargo-deny --locked)
	$(CARGO) deny --locked check

bench: build tools ## Measures Ottla beside Apache Kafka on this machine (CLUSTER=1 for three nodes, CASES="throughput start" for some cases)
	$(CARGO) build --release --locked -p ottla-benches --bin ottla-benches --example apply_speed
	$(CARGO) run --release --locked -p ottla-benches -- $(or $(CASES),$(if $(CLUSTER),cluster remote))

scale: build librdkafka ## Measures one node with many partitions, connections, a backlog (CLUSTER=1 for a cluster, CASES="a b" for some, CASES=flat FOR=10m for what must not grow)
	$(CARGO) build --release --locked -p ottla-benches -p ottla-control-plane --bin ottla-scale --example retention_speed \
		--example state_growth
	$(if $(FOR),OTTLA_SCALE_FOR=$(FOR)) $(CARGO) run --release --locked -p ottla-benches --bin ottla-scale -- $(or $(CASES),$(if $(CLUSTER),cluster brokers scan))
