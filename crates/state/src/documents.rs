//! Pages of documents.

use ottla_control_api::{DocumentPage, DocumentRead};

use crate::State;
use crate::limits::DOCUMENT_PAGE_BYTES;
use crate::tables::documents::memory_of;

impl State {
    /// The documents of as many reads as fit into a page.
    pub fn document_page(&self, reads: &[DocumentRead]) -> DocumentPage {
        let mut page = DocumentPage {
            applied: self.applied,
            losses: self.accepted_losses(),
            found: Vec::new(),
            is_cut: false,
        };
        let mut bytes = 0;
        for read in reads {
            let mut found = Vec::new();
            for entry in self.documents.range(&read.range, read.after.as_ref()) {
                page.is_cut = bytes >= DOCUMENT_PAGE_BYTES;
                if page.is_cut {
                    break;
                }
                bytes += memory_of(&entry.key, &entry.value);
                found.push(entry.clone());
            }
            page.found.push(found);
            if page.is_cut {
                break;
            }
        }
        page
    }
}
