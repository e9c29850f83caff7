//! Topics as Iceberg tables: the job that writes them, and the catalog that shows them.
//!
//! # Exactly once
//!
//! A table's properties have the next offset of each partition. They change in the commit that adds the rows, and that
//! commit fails if another writer was first. So the table alone decides, whatever the lease says. A commit has only records
//! that the archive has, so no restore gives their offsets to other records.
//!
//! The document of a table and its hold follow each commit. They may be behind, which only keeps records for longer.
//!
//! | Module | Task |
//! | --- | --- |
//! | `scheduler` | keeps a stored job for each lane with a table |
//! | `lane` | that job: gives each table its turn, and deletes dropped ones |
//! | `writer` | one turn of a table: reads, commits, maintains and reports |
//! | `rows` | records to rows, without I/O |
//! | `rejected` | the error table |
//! | `mirrored` | the schemas of a mirror's records |
//! | `positions` | the offsets in a table's properties |
//! | `node` | the parts that the lanes of a node share |
//! | `listener` | the routes of `iceberg.listen` |
//! | `external` | the client of another catalog |
//! | `folder`, `limits` | a table's files in the object store; bounds |

mod external;
mod folder;
mod lane;
mod limits;
mod listener;
mod mirrored;
mod node;
mod positions;
mod rejected;
mod rows;
mod scheduler;
mod writer;

pub use external::ExternalCatalog;
pub use lane::table_job;
pub use listener::{CatalogParts, http_api};
pub use node::TableJobParts;
pub use scheduler::start_scheduler;
