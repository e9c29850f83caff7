//! Growth of chunks that copies of the state share.

use std::sync::Arc;

use ottla_format::state::CHUNK_LENGTH;

/// The fewest entries by which a full chunk grows.
const GROWTH_MIN: usize = 4;

/// The chunk with room for one more entry. It is copied first when a copy of the state shares it.
///
/// A chunk grows by a quarter, and never beyond [`CHUNK_LENGTH`]. A plain vector doubles: with
/// 100,000 partitions, half of the memory of their last chunks would be empty. A chunk that was
/// copied half full would stay half empty for ever.
pub(super) fn writable_chunk<T: Clone>(chunk: &mut Arc<Vec<T>>) -> &mut Vec<T> {
    if Arc::get_mut(chunk).is_none() {
        let mut copy = Vec::with_capacity(grown_capacity(chunk.len()));
        copy.extend_from_slice(chunk);
        *chunk = Arc::new(copy);
    }
    let entries = Arc::make_mut(chunk);
    if entries.len() == entries.capacity() {
        entries.reserve_exact(grown_capacity(entries.len()) - entries.len());
    }
    entries
}

/// The capacity of a chunk of this length after it has grown.
fn grown_capacity(length: usize) -> usize {
    let grown = length + (length / 4).max(GROWTH_MIN);
    grown.min(CHUNK_LENGTH).max(length + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_capacity_of_a_chunk_never_exceeds_its_limit() {
        let mut chunk = Arc::new(Vec::new());
        let mut copies = Vec::new();
        for entry in 0..CHUNK_LENGTH {
            if entry % 100 == 50 {
                copies.push(Arc::clone(&chunk));
            }
            writable_chunk(&mut chunk).push(entry);
            let most = (chunk.len() + chunk.len() / 4 + GROWTH_MIN).min(CHUNK_LENGTH);
            assert!(chunk.capacity() <= most, "{} for {}", chunk.capacity(), chunk.len());
        }
        assert_eq!(*chunk, (0..CHUNK_LENGTH).collect::<Vec<_>>());
        assert_eq!(copies.iter().map(|copy| copy.len()).collect::<Vec<_>>(), [50, 150, 250]);
    }
}
