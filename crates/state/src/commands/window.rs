//! The replies to the commands that a broker has in flight: its inline flushes, or its changes of deliveries.
//!
//! Such commands have consecutive numbers, and each says how many right before it are unfinished at the broker. The state
//! applies them in order, and keeps their replies for repetitions.

use ottla_format::limits::COMMAND_WINDOW;

/// The kept replies of one broker epoch.
pub(super) struct KeptReplies<'a, T> {
    /// The number of the last command.
    pub sequence: u64,
    pub last: &'a T,
    /// The replies right before it, the oldest first.
    pub earlier: &'a [T],
}

/// The place of a command among those that are applied.
pub(super) enum SequenceTurn<T> {
    /// It is applied now. These replies stay, the oldest first.
    Next { earlier: Vec<T> },
    /// It was applied, with this reply.
    Repeated(T),
    /// Its broker has finished it.
    Forgotten,
    /// It has overtaken the command with this number.
    Early { next: u64 },
}

/// The turn of the command `sequence`, which `follows` so many unfinished ones.
pub(super) fn turn_of<T: Clone>(
    kept: Option<KeptReplies<'_, T>>,
    sequence: u64,
    follows: u8,
) -> SequenceTurn<T> {
    let Some(KeptReplies { sequence: last_sequence, last, earlier }) = kept else {
        return match follows {
            0 => SequenceTurn::Next { earlier: Vec::new() },
            _ => SequenceTurn::Early { next: sequence.saturating_sub(follows.into()) },
        };
    };
    let mut newest_first = std::iter::once(last).chain(earlier.iter().rev());
    if let Some(age) = last_sequence.checked_sub(sequence) {
        let reply = usize::try_from(age).ok().and_then(|age| newest_first.nth(age));
        return reply.cloned().map_or(SequenceTurn::Forgotten, SequenceTurn::Repeated);
    }
    if follows > 0 && sequence - last_sequence > 1 {
        return SequenceTurn::Early { next: last_sequence + 1 };
    }
    let count = usize::from(follows).min(COMMAND_WINDOW - 1);
    let mut earlier: Vec<T> = newest_first.take(count).cloned().collect();
    earlier.reverse();
    SequenceTurn::Next { earlier }
}
