//! The extents of a partition, with the lists of index objects in the place of indexed ones.

use std::sync::Arc;

use ottla_control_api::FindExtents;
use ottla_control_api::view::{Extent, ExtentBytes, ObjectRange, ObjectRef};
use ottla_control_plane::state::State;
use ottla_format::command::ListedExtent;
use ottla_format::object::ExtentIndex;
use ottla_model::{BytePosition, ExtentFlags, Offset, PartitionId};
use ottla_object_io::keys;

use super::committed::object;
use super::{Violation, broken};
use crate::protocol::bucket::Bucket;

/// A page of extents from an offset on. None is indexed.
pub(super) fn extents_from(
    state: &State,
    bucket: &Bucket,
    partition: PartitionId,
    from: Offset,
) -> Result<Vec<Arc<Extent>>, Violation> {
    let mut extents = Vec::new();
    for extent in state.find_extents(&FindExtents { partition, from, max_bytes: u64::MAX }).extents
    {
        let Some(named) = extent.object().filter(|_| extent.flags.contains(ExtentFlags::INDEXED))
        else {
            extents.push(extent);
            continue;
        };
        let key = keys::object(state.cluster(), &named.name);
        let bytes = object(bucket, state.cluster(), &key, named)?.clone();
        let index = ExtentIndex::decode(bytes).map_err(|error| format!("I-ACK: {key}: {error}"))?;
        let list = index.list(BytePosition(extent.positions().start)).unwrap_or_default();
        let offsets = list
            .first()
            .zip(list.last())
            .map(|(first, last)| (first.base_offset, last.last_offset()));
        if offsets != Some((extent.base_offset, extent.last_offset)) {
            return broken(
                "I-DENSE",
                format!("{partition}: {key} lists {offsets:?} for {extent:?}"),
            );
        }
        for listed in list.iter().filter(|listed| listed.last_offset() >= from) {
            let live = state.known_object(listed.object).filter(|object| object.extents > 0);
            let Some(live) = live else {
                return broken(
                    "I-LIVE",
                    format!("{key} lists {listed:?}, whose object is not live"),
                );
            };
            extents.push(Arc::new(extent_in(
                listed,
                ObjectRef { id: live.id, name: live.name, size: live.size },
            )));
        }
    }
    Ok(extents)
}

fn extent_in(listed: &ListedExtent, object: ObjectRef) -> Extent {
    let ListedExtent { base_offset, max_timestamp, flags, position, length, .. } = *listed;
    let bytes = ExtentBytes::Object(ObjectRange { object: Arc::new(object), position, length });
    Extent { base_offset, last_offset: listed.last_offset(), max_timestamp, flags, bytes }
}
