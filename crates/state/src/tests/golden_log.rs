//! The golden log: commands as a released version wrote them, each with the digest of the state
//! after it. Every build must reach the same digests; otherwise the nodes of two versions diverge.
//!
//! ```text
//! entry   command bytes · digest u128     until the end of the file
//! ```
//!
//! A failure means that `apply` or the encoding of a value has changed. The change needs a feature
//! level (see `docs/formats/README.md`) and one more file. No file ever changes.
//! `OTTLA_WRITE_GOLDEN=1 cargo test -p ottla-state golden_log` writes a missing one. The log of a new version is
//! that of the version before, followed by the new kinds.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use ottla_format::codec::{ByteReader, put_bytes};
use ottla_format::command::{Command, CommandBody, CommandKind};
use ottla_model::{AppliedIndex, BrokerAuthor, BrokerEpoch, FeatureLevel};
use proptest::strategy::{Strategy, ValueTree};
use proptest::test_runner::TestRunner;

use super::fixture::{CLUSTER, Fixture};
use super::operations::an_operation;
use super::random::Comparison;
use crate::State;

/// Random commands after the first ones: enough for every kind many times over.
const OPERATIONS: usize = 1_500;

/// The log reaches the newest feature level after this many of them at the latest.
const RAISED_AT: usize = 100;

/// The state is reloaded from its records after every such number of entries.
const RELOAD_EVERY: usize = 100;

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../control-plane/golden")
}

/// Applies an encoded command and returns the digest after it.
fn apply(state: &mut State, command: &[u8]) -> u128 {
    let index = AppliedIndex(state.applied().0 + 1);
    state.apply(index, &Command::decode(command).unwrap());
    state.digest()
}

/// A log with the kinds that this version knows, except those of transactions.
fn new_log() -> Vec<Command> {
    let mut comparison = Comparison::new();
    let mut runner = TestRunner::deterministic();
    for at in 0..OPERATIONS {
        if at == RAISED_AT {
            comparison.raise_to_newest();
        }
        comparison.step(&an_operation().new_tree(&mut runner).unwrap().current());
    }
    comparison.log
}

/// Transactions and a loss. Their ends come from a broker, and then from a fenced one.
fn enveloped_log() -> Vec<Command> {
    let mut log = super::transactions::random_log();
    let raise =
        log.iter_mut().find(|command| command.body.kind() == CommandKind::RaiseFeatureLevel);
    raise.unwrap().body = CommandBody::RaiseFeatureLevel { to: FeatureLevel(15) };
    let live = Fixture::new().author;
    let fenced = BrokerAuthor { epoch: BrokerEpoch(0), ..live };
    let ends = log.iter_mut().filter(|command| command.body.kind() == CommandKind::EndTransaction);
    for (at, end) in ends.enumerate() {
        end.body = end.body.clone().authored_by(if at < 50 { live } else { fenced });
    }
    log
}

/// The file of a log.
fn with_digests(log: Vec<Command>) -> Vec<u8> {
    let (mut state, mut out) = (State::new(CLUSTER), Vec::new());
    for command in log {
        let mut bytes = Vec::new();
        command.encode(&mut bytes);
        let digest = apply(&mut state, &bytes);
        put_bytes(&mut out, &bytes);
        out.extend_from_slice(&digest.to_le_bytes());
    }
    out
}

/// Applies a file and compares the digests. Returns the kinds of its commands.
fn replay(name: &str, file: &[u8]) -> BTreeSet<CommandKind> {
    let (mut state, mut kinds) = (State::new(CLUSTER), BTreeSet::new());
    let mut reader = ByteReader::new(file);
    for at in 0.. {
        if reader.remaining() == 0 {
            break;
        }
        let bytes = reader.bytes("command").unwrap();
        let recorded = reader.u128("digest").unwrap();
        let command = Command::decode(bytes).unwrap();
        let mut again = Vec::new();
        command.encode(&mut again);
        assert_eq!(again, bytes, "{name}: entry {at} is not written as it was: {command:?}");
        let digest = apply(&mut state, bytes);
        assert_eq!(digest, recorded, "{name}: entry {at} leaves another state: {command:?}");
        kinds.insert(command.body.kind());
        if at % RELOAD_EVERY == 0 {
            let is_by_kind = state.records().map(|(key, _)| key[0]).is_sorted();
            assert!(
                is_by_kind,
                "{name}: a snapshot at entry {at} has its records in another order"
            );
            state = State::from_records(state.identity(), state.records()).unwrap();
        }
    }
    state.check().unwrap();
    kinds
}

#[test]
fn the_golden_log_reaches_the_recorded_digests() {
    let write = |name: &str, log: fn() -> Vec<Command>| {
        let path = folder().join(name);
        if !path.exists() && std::env::var_os("OTTLA_WRITE_GOLDEN").is_some() {
            fs::write(&path, with_digests(log())).unwrap();
        }
    };
    write("log_v13.bin", new_log);
    write("log_v13_rewrites.bin", super::merge_plan::scheduler::rewrites_log);
    write("log_v14_share.bin", super::share::mixed_log);
    write("log_v15_last_deliveries.bin", super::last_delivery::reserving_log);
    write("log_v15_skips_and_downtime.bin", super::new_producers::skipping_log);
    write("log_v15_envelopes_and_loss.bin", enveloped_log);
    write("log_v15_documents.bin", super::documents::documents_log);
    write("log_v15_owned.bin", super::transactions::owned_log);
    write("log_v15_mirrors.bin", super::mirrors::mirrors_log);
    write("log_v15_expected_configs.bin", super::security::expected_configs_log);
    write("log_v15_jobs.bin", super::jobs::stored_jobs_log);
    write("log_v15_namespaces_and_events.bin", super::events::tenant_log);
    write("log_v16_stray_names.bin", || super::namespaces::with_stray_names().0.log);
    write("log_v16_index_objects.bin", super::merge_plan::indexes::indexing_log);
    write("log_v16_arrivals.bin", super::holds::arrivals_log);
    write("log_v16_failback.bin", super::mirrors::failback_log);
    write("log_v16_points.bin", super::mirrors::points_log);
    write("log_v16_staged.bin", super::staged::staging_log);
    write("log_v12_transactions.bin", super::transactions::random_log);
    let mut kinds = BTreeSet::new();
    for file in fs::read_dir(folder()).unwrap() {
        let path = file.unwrap().path();
        kinds.extend(replay(&path.display().to_string(), &fs::read(&path).unwrap()));
    }
    for kind in CommandKind::ALL {
        assert!(kinds.contains(&kind), "no golden log has a command of kind {kind:?}");
    }
}
