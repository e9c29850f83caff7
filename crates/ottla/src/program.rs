//! This executable: its allocator, its profile and the commit that it was built from.

use ottla_telemetry::Program;
use tikv_jemalloc_ctl::{epoch, stats};

/// jemalloc, for two reasons:
///
/// - A count in a request can make a decoder reserve terabytes. jemalloc reserves address space for
///   them, and the decoder then finds that the bytes are missing. The system's allocator would
///   abort the process.
/// - On Linux, its background threads release the memory of a burst while the process is idle.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// This build. `build.rs` sets the commit.
pub const THIS: Program = Program { commit: env!("OTTLA_COMMIT"), allocator_bytes };

/// The warning of a build whose speed says nothing about a release. `None` in a release build.
pub const DEVELOPMENT_BUILD_WARNING: Option<&str> = if cfg!(debug_assertions) {
    Some(
        "This is a development build, which is slow. For production and benchmarks, \
         `make build` writes target/release/ottla.",
    )
} else {
    None
};

fn allocator_bytes() -> Vec<(&'static str, usize)> {
    // This takes a consistent copy of the allocator's values.
    if epoch::advance().is_err() {
        return Vec::new();
    }
    let kinds = [
        ("allocated", stats::allocated::read()),
        ("active", stats::active::read()),
        ("resident", stats::resident::read()),
        ("retained", stats::retained::read()),
    ];
    kinds.into_iter().filter_map(|(kind, bytes)| Some((kind, bytes.ok()?))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_allocator_reports_every_kind() {
        let kinds = allocator_bytes();
        let names: Vec<&str> = kinds.iter().map(|(kind, _)| *kind).collect();
        assert_eq!(names, ["allocated", "active", "resident", "retained"]);
        assert!(kinds[0].1 > 0, "{kinds:?}");
    }
}
