//! The reads of payloads that results cause.

use super::*;

const INSTANCES: usize = 200;

impl Court {
    fn issue_until_read(&mut self) -> Result<(), MissingState> {
        while self.judge.issue_deferred()? {}
        Ok(())
    }
}

/// The reads for the results of the first stage, when few payloads fit the memory.
fn reads_for(step: usize) -> usize {
    let mut court = Court::new(diamond());
    (0..INSTANCES).for_each(|_| court.start(json!("x".repeat(1_000))));
    court.commit();
    let tasks = court.take("a");
    let bytes_max = court.judge.payloads.bytes() / 3;
    court.judge.payloads.trim(bytes_max);
    for number in 0..INSTANCES {
        let task = &tasks[number * step % INSTANCES];
        court.send("a", &task["task"].to_string(), r#"{"outputs": {"x": 1}}"#);
    }
    assert_eq!(court.reads, 0, "a result needs only the key of its source record");
    while court.judge.issue_next() {}
    let mut offsets = Vec::new();
    while let Err(MissingState::Payload(offset)) = court.issue_until_read() {
        offsets.push(offset);
        court.loading(PipelineJudge::issue_deferred);
    }
    assert!(offsets.is_sorted(), "a small cache serves only reads in order: {offsets:?}");
    court.commit();
    assert_eq!((court.take("b").len(), court.take("c").len()), (INSTANCES, INSTANCES));
    court.reads
}

#[test]
fn shuffled_results_cause_as_few_reads_as_ordered_ones() {
    let ordered = reads_for(1);
    assert!((1..=2 * INSTANCES / READ_RECORDS).contains(&ordered), "{ordered}");
    assert_eq!(reads_for(77), ordered);
}
