//! The bounds of the registry. Those of a single schema are in `ottla_schemas::limits`.

use std::time::Duration;

use ottla_format::limits::DOCUMENTS_BYTES_MAX;
use ottla_service::RegistryScope;

/// The name of a subject. Import paths of Protobuf and URLs of JSON Schema become subjects.
pub const SUBJECT_BYTES_MAX: usize = 1_024;

/// The name of a context.
pub const CONTEXT_BYTES_MAX: usize = 255;

/// The versions of a subject, with the soft-deleted ones. A registration reads the list.
pub const VERSIONS_MAX: usize = 10_000;

/// The compressed schemas of a subject. A user with one subject cannot fill the table of all.
pub const SUBJECT_SCHEMAS_BYTES_MAX: usize = 32 << 20;

/// The documents of a namespace other than `default`, unless it has the limit `schema.bytes`: about 10,000 schemas.
pub const NAMESPACE_BYTES_DEFAULT: usize = 32 << 20;

/// The documents of all those namespaces. The rest of the table is for `default`, tables and cuts.
pub const ALL_NAMESPACES_BYTES_MAX: usize = DOCUMENTS_BYTES_MAX / 2;

/// The documents that one query reads to count the bytes that a change replaces.
pub const MEASURED_AT_ONCE: usize = 500;

/// The schemas that one schema refers to, directly or not.
pub const REFERENCES_MAX: usize = 1_000;

/// The length of a chain of references. Each step costs two queries.
pub const REFERENCE_DEPTH_MAX: usize = 100;

/// The texts of all schemas that one schema refers to.
pub const REFERENCED_BYTES_MAX: usize = 16 << 20;

/// The metadata and the rule set of a schema together. Confluent's registry keeps a version in one record of this size.
pub const ANNOTATION_BYTES_MAX: usize = 1 << 20;

/// The config of a subject. Every registration reads three.
pub const CONFIG_BYTES_MAX: usize = 256 << 10;

/// The body of a request: the largest schema with its escapes.
pub const REQUEST_BYTES_MAX: usize = 8 << 20;

/// A stored schema after its decompression.
pub const STORED_BYTES_MAX: usize = 4 * REQUEST_BYTES_MAX;

/// The texts in one list of schemas. A client pages through more with `offset` and `limit`.
pub const LISTED_BYTES_MAX: usize = 32 << 20;

/// The schemas that a list reads at a time, before it compares their size with [`LISTED_BYTES_MAX`].
pub const LISTED_AT_ONCE: usize = 32;

/// Concurrent lists of subjects or schemas. Each holds all versions of its range.
pub const LIST_TURNS: usize = 4;

/// The newest versions that a look-up reads to find a schema with other annotations or another spelling.
pub const SEARCHED_VERSIONS_MAX: usize = 1_000;

/// The texts among them that it parses to compare their spellings: about a second of work.
pub const RESPELLED_BYTES_MAX: usize = 4 << 20;

/// The versions that it parses even beyond that size.
pub const RESPELLED_VERSIONS_MIN: usize = 100;

/// The reasons in one refusal.
pub const REASONS_MAX: usize = 50;

/// The time for the checks and the attempts of one change.
pub const CHANGE_TIME_MAX: Duration = Duration::from_secs(15);

/// The memory of each of the two caches: schemas by id, and parsed schemas.
pub const CACHE_BYTES_MAX: usize = 32 << 20;

/// The time for which a broker trusts its caches. A deletion is acknowledged after it.
pub const CACHE_TRUST_TIME: Duration = RegistryScope::CACHE_TRUST_TIME;

/// The longest wait for the check of the caches. They are used unchecked while no controller answers.
pub const CACHE_CHECK_TIME_MAX: Duration = Duration::from_secs(1);

/// The time until the next check after one has failed.
pub const CACHE_CHECK_PAUSE: Duration = Duration::from_secs(2);

/// The ids that each context skips when the cluster gives up the end of its log, in which they may have been assigned.
pub const IDS_SKIPPED: i64 = 1_000_000;
