//! Objects that a commit refers to.

use bytes::Bytes;
use ottla_control_api::view::ObjectRef;
use ottla_format::object::decode_object;
use ottla_model::ClusterId;

use super::{Violation, broken};
use crate::protocol::bucket::Bucket;

/// A whole object, verified against its own checksums and the name it was committed under.
pub(super) fn object<'a>(
    bucket: &'a Bucket,
    cluster: ClusterId,
    key: &str,
    named: &ObjectRef,
) -> Result<&'a Bytes, Violation> {
    let Some(bytes) = bucket.get(key) else {
        return broken("I-ACK", format!("{key} is committed and not in the bucket"));
    };
    match decode_object(bytes) {
        Err(error) => broken("I-ACK", format!("{key} is committed and damaged: {error}")),
        Ok((header, _)) if !header.belongs_to(cluster, &named.name) => {
            broken("I-ONE", format!("{key} is another object: {header:?}"))
        }
        Ok(_) if bytes.len() as u64 != named.size => {
            broken("I-ONE", format!("{key} has not the length of its commit"))
        }
        Ok(_) => Ok(bytes),
    }
}
