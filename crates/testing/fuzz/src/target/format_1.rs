//! The readers of the migration from format 1. The examples are files that Ottla 0.1.0 wrote.

use ottla_env::Random;
use ottla_format::codec::ByteReader;
use ottla_legacy_format::readers::{
    check_command, check_head, check_identity, check_records, check_segment, check_snapshot,
};

use super::formats::seal_end;
use super::{Inputs, Target};
use crate::stored::golden_of_format_1 as golden;

pub(super) const TARGETS: &[Target] = &[
    Target {
        name: "format-1-identity",
        read: |bytes| Ok(check_identity(bytes)?),
        examples: |_| golden("identity"),
        reseal: Some(seal_end),
    },
    Target {
        name: "format-1-checkpoint",
        read: |bytes| Ok(check_head(bytes)?),
        examples: |_| golden("checkpoint_head"),
        reseal: Some(seal_end),
    },
    Target {
        name: "format-1-snapshot",
        read: |bytes| Ok(check_snapshot(bytes)?),
        examples: |_| golden("snapshot"),
        reseal: Some(|bytes| seal_header(bytes, 60)),
    },
    Target {
        name: "format-1-log",
        read: |bytes| Ok(check_segment(bytes)?),
        examples: |_| golden("raft_log"),
        reseal: Some(|bytes| seal_header(bytes, 44)),
    },
    // These two have no checksum, so damage reaches what those of snapshot and log protect.
    Target {
        name: "format-1-state",
        read: |bytes| Ok(check_records(bytes)?),
        examples: |_| golden("records"),
        reseal: None,
    },
    Target {
        name: "format-1-command",
        read: |bytes| Ok(check_command(bytes)?),
        examples: commands,
        reseal: None,
    },
];

fn seal_header(bytes: &mut [u8], length: usize) {
    if let Some(header) = bytes.get_mut(..length) {
        seal_end(header);
    }
}

fn commands(_: &Random) -> Inputs {
    let mut commands = Vec::new();
    for file in golden("commands")? {
        let mut r = ByteReader::new(&file);
        while r.remaining() > 0 {
            commands.push(r.bytes("command").map_err(std::io::Error::other)?.to_vec());
        }
    }
    Ok(commands)
}
