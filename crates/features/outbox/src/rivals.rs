//! Flags that point a relay at the work of another: a mistyped `--slot`, or a mistyped `--name`.

use ottla_library::Ottla;

use crate::error::{OutboxError, OutboxResult};
use crate::memo::RelayMemo;
use crate::options::RelayOptions;
use crate::position::{RelayPosition, TableOrigin};
use crate::setup::DatabaseSetup;

/// Fails if the options name another slot than the source's. The relay would end that slot's reader, and consume its rows.
///
/// A source that streams may move to a copy of its slot, once the original is dropped.
pub(crate) fn check_own_slot(
    stored: &RelayPosition,
    memo: Option<&RelayMemo>,
    setup: &DatabaseSetup,
    options: &RelayOptions,
) -> OutboxResult<()> {
    let Some(memo) = memo.filter(|memo| memo.slot != options.slot()) else { return Ok(()) };
    let would_replace = stored.is_before_slot() && setup.slot.is_some();
    if !would_replace && !setup.server.slots.contains_key(&memo.slot) {
        return Ok(());
    }
    Err(OutboxError::fault(format!(
        "source {} reads slot {}, and not {}; pass --slot={1}",
        options.name,
        memo.slot,
        options.slot()
    )))
}

/// Fails if a new source would repeat rows that another source relays from the same table to the same topic.
pub(crate) async fn check_new_name(
    ottla: &Ottla,
    setup: &DatabaseSetup,
    origin: &TableOrigin,
    options: &RelayOptions,
) -> OutboxResult<()> {
    let table_of = |origin: &TableOrigin| (origin.system, origin.database, origin.table);
    for source in ottla.sources().await? {
        let position = source.position.as_ref().and_then(RelayPosition::decode);
        let Some((position, memo)) = position.zip(RelayMemo::decode(&source.note)) else {
            continue;
        };
        if !setup.server.slots.contains_key(&memo.slot)
            || table_of(&position.origin) != table_of(origin)
            || memo.topic != options.topic.digest()
            || memo.slot == options.slot()
        {
            continue;
        }
        // Even a stopped relay would later repeat the rows that its slot keeps meanwhile.
        return Err(OutboxError::fault(format!(
            "source {} already relays {} to the same topic, so the new source {} would repeat \
             rows; pass --name={0}, or retire that relay and drop its slot {}",
            source.name, setup.table.name, options.name, memo.slot
        )));
    }
    Ok(())
}
