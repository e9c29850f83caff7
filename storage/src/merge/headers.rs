//! The check that an input is the object that its extents name.
//!
//! A large pass reads each input in many ranges. Its header is read for the first of them only, or the requests would double.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use ottla_control_api::MergePlan;
use ottla_format::object::{OBJECT_HEADER_BYTES, ObjectHeader};
use ottla_model::ObjectName;
use ottla_object_io::{ReadCause, Store, StoreError};
use parking_lot::Mutex;

/// The inputs of the present merge whose headers are verified. Clones share them.
#[derive(Clone, Debug, Default)]
pub(super) struct VerifiedHeaders(Arc<Mutex<BTreeSet<ObjectName>>>);

impl VerifiedHeaders {
    /// Forgets the objects that the next merge does not read.
    pub fn keep_inputs_of(&self, plan: &MergePlan) {
        let mut verified = self.0.lock();
        let names = plan.inputs.iter().map(|input| input.name);
        *verified = names.filter(|name| verified.contains(name)).collect();
    }

    /// Verifies the object under a key. `first` are its first bytes, if they were read.
    pub async fn verify(
        &self,
        store: &dyn Store,
        key: String,
        name: &ObjectName,
        first: Option<&Bytes>,
    ) -> Result<(), StoreError> {
        let header = match first {
            Some(first) => first.clone(),
            None if self.0.lock().contains(name) => return Ok(()),
            None => store.get_range(&key, 0..OBJECT_HEADER_BYTES as u64, ReadCause::Merge).await?,
        };
        let reason = match ObjectHeader::decode(&header) {
            Ok(header) if header.is_of(name) => {
                self.0.lock().insert(*name);
                return Ok(());
            }
            Ok(_) => "its header names another object".to_owned(),
            Err(error) => error.to_string(),
        };
        Err(StoreError::Corrupt { key, reason })
    }
}
