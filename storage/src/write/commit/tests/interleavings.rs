//! Random interleavings of all events of the committer.

use ottla_env::Random;
use proptest::prelude::*;

use super::*;
use crate::write::testing::is_stored_there;

const PRODUCERS: u64 = 3;

/// Producers, uploads and calls around a [`World`].
struct Interleaving {
    random: Random,
    world: World,
    /// Of each producer: the sequence of its next batch.
    next: [i32; PRODUCERS as usize],
    uploading: Vec<ObjectSeq>,
    /// Commands in flight, with their outcomes once they are applied.
    calls: Vec<(CommandId, ObjectCommand, Option<Vec<ObjectOutcome>>)>,
    /// Commands that timed out before they were applied, and may still be.
    late: Vec<ObjectCommand>,
}

/// Runs `steps` random events: seals, uploads that end in any order, commands that are applied in
/// any order or never, replies that are lost. Producers send again from the first batch that was
/// not stored.
fn run(seed: u64, steps: usize, fence_at: Option<usize>) {
    let mut run = Interleaving {
        random: Random::seeded(seed),
        world: World::new(),
        next: [0; PRODUCERS as usize],
        uploading: Vec::new(),
        calls: Vec::new(),
        late: Vec::new(),
    };
    for step in 0.. {
        let winding_down = step >= steps;
        if winding_down && run.is_over() {
            break;
        }
        assert!(step < steps * 20, "seed {seed}: it comes to an end");
        if fence_at == Some(step) {
            run.world.control.end_session();
        }
        match run.random.below(6) {
            0 if !winding_down => run.send(),
            1 => run.end_upload(),
            2 => run.hand_over(),
            3 => run.apply(),
            4 => run.reply(),
            5 => run.apply_late(),
            _ => {}
        }
        run.go_back();
        check(seed, &run.world);
    }
}

impl Interleaving {
    fn is_over(&self) -> bool {
        self.uploading.is_empty() && self.calls.is_empty() && self.world.committer.len() == 0
    }

    /// A random index below `of`; `None` when that is 0.
    fn any(&self, of: usize) -> Option<usize> {
        (of > 0).then(|| self.random.below(of as u64) as usize)
    }

    /// Some batches are accepted and sealed.
    fn send(&mut self) {
        let mut batches = Vec::new();
        if self.world.has_ended {
            return;
        }
        for _ in 0..1 + self.random.below(3) {
            let id = self.random.below(PRODUCERS) as usize;
            let batch = producer(id as i64, self.next[id]);
            if self.world.failed.admit(partition(0), Some(batch), self.world.now) {
                batches.push(batch);
            }
            self.next[id] += 1;
        }
        if !batches.is_empty() {
            self.uploading.push(self.world.seal(&batches));
        }
    }

    fn end_upload(&mut self) {
        let Some(at) = self.any(self.uploading.len()) else { return };
        let seq = self.uploading.swap_remove(at);
        if self.world.committer.object(seq).is_none_or(|object| object.is_decided()) {
            return;
        }
        if self.random.chance(0.25) { self.world.give_up(seq) } else { self.world.verify(seq) }
    }

    fn hand_over(&mut self) {
        if let Some((id, command)) = self.world.committer.next_command(self.world.now) {
            self.calls.push((id, command, None));
        }
    }

    fn apply(&mut self) {
        let Some(at) = self.any(self.calls.len()) else { return };
        let (_, command, outcomes) = &mut self.calls[at];
        if outcomes.is_none() {
            *outcomes = Some(self.world.apply(command));
        }
    }

    /// A call ends: with its reply, or without one whether it was applied or not.
    fn reply(&mut self) {
        let Some(at) = self.any(self.calls.len()) else { return };
        let (id, command, outcomes) = self.calls.swap_remove(at);
        match outcomes {
            Some(outcomes) if self.random.chance(0.7) => self.world.reply(id, Ok(outcomes)),
            Some(_) => self.world.reply(id, unknown()),
            None => {
                self.late.push(command);
                self.world.reply(id, unknown());
            }
        }
    }

    fn apply_late(&mut self) {
        let Some(at) = self.any(self.late.len()) else { return };
        let command = self.late.swap_remove(at);
        self.world.apply(&command);
    }

    /// Producers go back to their first batch that was not stored.
    fn go_back(&mut self) {
        let outcomes = &mut self.world.outcomes;
        for (id, next) in (0i64..).zip(&mut self.next) {
            let of_one = outcomes.iter().filter(|(batch, _)| batch.id.0 == id);
            let failed = of_one.filter(|(_, outcome)| !is_stored(outcome));
            if let Some(first) = failed.map(|(batch, _)| batch.base_sequence.0).min()
                && self.random.chance(0.5)
            {
                outcomes.retain(|(batch, outcome)| batch.id.0 != id || is_stored(outcome));
                *next = first.min(*next);
            }
        }
    }
}

fn check(seed: u64, world: &World) {
    let objects = world.control.objects();
    let log = objects.producers(partition(0));
    for (producer, outcome) in &world.outcomes {
        if is_stored(outcome) {
            let is_true = is_stored_there(&objects, partition(0), Some(*producer), *outcome);
            assert!(is_true, "seed {seed}: {producer:?} got {outcome:?}");
        }
    }
    for id in 0..PRODUCERS as i64 {
        let of_one = log.iter().flatten().filter(|p| p.id.0 == id).map(|p| p.base_sequence.0);
        let stored: Vec<i32> = of_one.collect();
        let dense: Vec<i32> = (0..stored.len() as i32).collect();
        assert_eq!(stored, dense, "seed {seed}: producer {id} lost its order");
    }
    for seq in &objects.abandoned {
        assert!(!objects.attempts.contains_key(seq), "seed {seed}: {seq} is both");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(256))]

    #[test]
    fn any_interleaving_keeps_the_order_and_true_outcomes(seed: u64) {
        run(seed, 300, None);
    }

    #[test]
    fn any_interleaving_with_a_fence_keeps_the_order_and_true_outcomes(
        seed: u64, fence_at in 0usize..300
    ) {
        run(seed, 300, Some(fence_at));
    }
}
