//! The general rule, on facts that the tests make up.

use std::time::Duration;

use ottla_control_api::namespace_limits::NamespaceStanding;
use ottla_telemetry::metrics::ClusterMetrics;

use super::*;
use crate::observer::tests::options;

/// A leader that observes every ten seconds, with the documents of its cluster.
#[derive(Default)]
struct Leader {
    seen: ObservedJobs,
    stored: StoredLedgers,
    namespaces: NamespaceUsage,
    ignored: Vec<String>,
    second: i64,
    writes: usize,
}

impl Leader {
    /// Returns the ids of the findings.
    fn observe(&mut self, facts: impl IntoIterator<Item = JobFacts>) -> Vec<String> {
        self.second += 10;
        let options = ObserverOptions { ignored_groups: self.ignored.clone(), ..options() };
        let basis = JobBasis {
            previous: &self.seen,
            namespaces: &self.namespaces,
            options: &options,
            time_ms: self.second * 1_000,
        };
        self.seen = ObservedJobs::follow(facts.into_iter().collect(), &self.stored.by_key, basis);
        for write in self.stored.changes(&self.seen).into_values().flat_map(|change| change.writes)
        {
            self.writes += 1;
            let key = write.key.to_string();
            match write.value.and_then(|value| LossLedger::decode(&value)) {
                Some(ledger) => self.stored.by_key.insert(key, ledger),
                None => self.stored.by_key.remove(&key),
            };
        }
        self.seen.findings(&options).into_iter().map(|finding| finding.id).collect()
    }

    /// The findings after ten minutes. `at` gets the second.
    fn after_ten_minutes(&mut self, at: impl Fn(u64) -> JobFacts) -> Vec<String> {
        (1..=60).map(|round| self.observe([at(round * 10)])).last().unwrap()
    }

    fn restart(&mut self) {
        self.seen = ObservedJobs::default();
    }

    fn acknowledge(&mut self) {
        self.stored.by_key.values_mut().for_each(LossLedger::acknowledge);
    }

    fn figures(&self) -> JobFigures {
        self.seen.by_key.values().next().unwrap().figures()
    }
}

fn job(position: u64, end: u64) -> JobFacts {
    let input = InputEnd { end, lag: end - position, ..InputEnd::default() };
    JobFacts { position: Some(position), input: Some(input), ..unmeasured() }
}

fn unmeasured() -> JobFacts {
    JobFacts::new(JobRules::new("copy"), "orders")
}

fn counting(accepted: u64, rejected: u64, lost: u64) -> JobFacts {
    JobFacts { counts: JobCounts { accepted, rejected, lost, ..JobCounts::default() }, ..job(0, 0) }
}

const NONE: [&str; 0] = [];

#[test]
fn a_job_is_stalled_or_behind_only_when_its_input_waits_for_too_long() {
    let findings = |at: &dyn Fn(u64) -> JobFacts| Leader::default().after_ten_minutes(at);
    assert_eq!(findings(&|_| job(7, 7)), NONE, "idle");
    assert_eq!(findings(&|s| job(s, s + 60)), NONE, "always a minute behind");
    assert_eq!(findings(&|s| job(s.min(500), s)), ["job_stalled"]);
    assert_eq!(findings(&|s| job(s, 10 * s)), ["job_lagging"]);
    assert_eq!(findings(&|_| job(0, 1)), ["job_stalled", "job_lagging"]);
    let hourly = |s| JobFacts { usual_delay: Duration::from_secs(3_600), ..job(0, s) };
    assert_eq!(findings(&hourly), NONE);
    assert_eq!(findings(&|s| JobFacts { activity: JobActivity::Paused, ..job(0, s) }), NONE);
    assert_eq!(findings(&|s| JobFacts { is_held_back: true, ..job(0, s) }), ["job_lagging"]);
    let restarting = |s: u64| if s.is_multiple_of(20) { unmeasured() } else { job(0, 1) };
    assert_eq!(findings(&restarting), ["job_stalled"]);
    let mut leader = Leader { ignored: vec!["job:copy/ord*".to_owned()], ..Leader::default() };
    assert_eq!(leader.after_ten_minutes(|_| job(0, 1)), NONE);
    leader.ignored = vec!["*".to_owned()];
    assert_eq!(leader.observe([job(0, 1)]), ["job_stalled", "job_lagging"], "it names only groups");
}

#[test]
fn a_new_leader_counts_an_earlier_failure_from_its_beginning() {
    let activity = JobActivity::Failing { reason: "silent".to_owned(), since_ms: Some(-300_000) };
    let silent = || JobFacts { activity: activity.clone(), ..unmeasured() };
    let mut leader = Leader::default();
    for _ in 0..2 {
        assert_eq!(leader.observe([silent()]), NONE, "the worker may be about to report again");
    }
    assert_eq!(leader.observe([silent()]), ["job_failing"]);
}

#[test]
fn a_failure_is_reported_once_it_lasts_and_hides_its_symptoms() {
    let failing = || JobFacts { activity: JobActivity::failing("denied"), ..job(0, 9) };
    let mut leader = Leader::default();
    assert_eq!(leader.observe([failing()]), NONE);
    assert_eq!(leader.figures().state, JobState::Failing);
    assert_eq!(leader.after_ten_minutes(|_| failing()), ["job_failing"]);
    assert_eq!(leader.observe([job(9, 9)]), NONE);
    let unassigned = |_| JobFacts { activity: JobActivity::Unassigned, ..unmeasured() };
    assert_eq!(leader.after_ten_minutes(unassigned), ["job_failing"]);
}

#[test]
fn an_unknown_lag_has_neither_a_number_nor_a_series() {
    let mut leader = Leader::default();
    let series = |leader: &Leader| {
        let metrics = ClusterMetrics::default();
        leader.seen.add_series(&metrics, 10);
        metrics.render()
    };
    leader.observe([job(3, 3)]);
    assert!(series(&leader).contains("ottla_job_lag{"));
    leader.observe([unmeasured()]);
    assert_eq!(leader.figures().progress.lag, None);
    assert_eq!(leader.figures().progress.lag_seconds, None);
    assert!(!series(&leader).contains("ottla_job_lag"));
    assert!(series(&leader).contains("ottla_job_state{"));
}

#[test]
fn a_loss_outlasts_the_leader_and_the_job_until_it_is_acknowledged() {
    let mut leader = Leader::default();
    assert_eq!(leader.observe([counting(0, 0, 5)]), ["job_lost_records"]);
    leader.restart();
    assert_eq!(leader.observe([]), ["job_lost_records"]);
    assert_eq!(leader.figures().state, JobState::Deleted);
    let mut successor = counting(0, 0, 2);
    successor.counts.series = 1;
    leader.observe([successor.clone()]);
    assert_eq!(leader.figures().losses.unacknowledged_lost, 7);
    leader.acknowledge();
    assert_eq!(leader.observe([successor.clone()]), NONE);
    successor.counts.lost = 3;
    assert_eq!(leader.observe([successor]), ["job_lost_records"]);
    assert_eq!(leader.figures().losses.unacknowledged_lost, 1);
    leader.acknowledge();
    assert_eq!(leader.observe([]), NONE);
    assert!(leader.stored.by_key.is_empty());
}

#[test]
fn records_that_are_deleted_behind_a_standing_job_are_lost_once() {
    let overtaken = || JobFacts {
        activity: JobActivity::Paused,
        input: Some(InputEnd { end: 10, lag: 0, overtaken: 10, waited: None }),
        ..job(0, 0)
    };
    let mut leader = Leader::default();
    assert_eq!(leader.observe([overtaken()]), NONE);
    assert_eq!(leader.observe([job(10, 10)]), NONE, "it had read them");
    assert_eq!(leader.after_ten_minutes(|_| overtaken()), ["job_lost_records"]);
    leader.restart();
    leader.observe([overtaken()]);
    leader.observe([counting(0, 0, 10)]);
    assert_eq!(leader.figures().losses.lost, 10);
}

#[test]
fn records_that_are_deleted_just_before_their_job_or_with_their_topic_are_lost() {
    let input = Some(InputEnd { end: 10, lag: 0, overtaken: 10, waited: None });
    let mut leader = Leader::default();
    assert_eq!(leader.observe([JobFacts { input, ..job(0, 0) }]), NONE);
    assert_eq!(leader.observe([]), ["job_lost_records"]);
    assert_eq!(leader.observe([]), ["job_lost_records"]);
    assert_eq!(leader.figures().losses.lost, 10);

    let orphaned = || JobFacts { input: None, is_input_deleted: true, ..job(5, 5) };
    for (end, expected) in [(5, &NONE[..]), (25, &["job_lost_records"])] {
        let mut leader = Leader::default();
        leader.observe([job(5, end)]);
        assert_eq!(leader.observe([orphaned()]), expected);
        leader.acknowledge();
        assert_eq!(leader.observe([orphaned()]), NONE);
    }
}

#[test]
fn a_loss_of_unknown_size_is_reported_until_it_is_acknowledged() {
    let noticed = |lost, time_ms| {
        let mut facts = counting(0, 0, lost);
        facts.counts.last_loss_ms = Some(time_ms);
        facts
    };
    let mut leader = Leader::default();
    leader.observe([noticed(4, 1)]);
    assert!(!leader.figures().losses.has_uncounted_loss);
    leader.acknowledge();
    assert_eq!(leader.observe([noticed(4, 1)]), NONE);
    assert_eq!(leader.observe([noticed(4, 2)]), ["job_lost_records"]);
    leader.acknowledge();
    assert_eq!(leader.observe([noticed(4, 2)]), NONE);
}

#[test]
fn rejected_records_are_a_warning_only_while_they_are_most_of_the_input() {
    let mut leader = Leader::default();
    leader.after_ten_minutes(|s| counting(1_000 * s, 0, 0));
    assert_eq!(leader.writes, 0);
    assert_eq!(leader.observe([counting(600_000, 1, 0)]), ["job_rejected_records"]);
    assert_eq!(leader.observe([counting(600_000, 100, 0)]), ["job_rejects_input"]);
    leader.restart();
    assert_eq!(leader.observe([counting(600_000, 100, 0)]), ["job_rejects_input"]);
    assert_eq!(leader.figures().state, JobState::Rejecting);
    assert_eq!(leader.observe([counting(600_050, 105, 0)]), ["job_rejected_records"]);
    leader.acknowledge();
    assert_eq!(leader.observe([counting(600_060, 105, 0)]), NONE);
    // They are retried, and others follow.
    assert_eq!(leader.observe([counting(600_165, 0, 0)]), NONE);
    assert_eq!(leader.observe([counting(600_165, 50, 0)]), ["job_rejects_input"]);
}

#[test]
fn the_losses_of_a_namespace_end_with_it() {
    let standing = |id| NamespaceStanding { id, limits: BTreeMap::new(), used: BTreeMap::new() };
    let mut leader = Leader::default();
    leader.namespaces.insert("red".into(), standing(1));
    let lossy = JobFacts { stored_name: "~ottla~red~orders".to_owned(), ..counting(0, 0, 5) };
    leader.observe([lossy]);
    let finding = leader.seen.findings(&options()).remove(0);
    assert_eq!(finding.command, "ottla job acknowledge copy orders --namespace red");
    assert_eq!(leader.observe([]), ["job_lost_records"]);
    leader.namespaces.insert("red".into(), standing(2));
    assert_eq!(leader.observe([]), NONE);
    assert!(leader.stored.by_key.is_empty());
}
