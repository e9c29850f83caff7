//! One snapshot file: writing, verifying and loading it, a block at a time.

use std::io;
use std::sync::Arc;

use ottla_env::disk::{Directory, DiskFile};
use ottla_format::codec::DecodeError;
use ottla_format::snapshot::{
    SNAPSHOT_BLOCK_BYTES, SNAPSHOT_BLOCK_BYTES_MAX, SNAPSHOT_BLOCK_HEADER_BYTES,
    SNAPSHOT_HEADER_BYTES, SNAPSHOT_META_BYTES_MAX, SnapshotBlock, SnapshotHeader, SnapshotPart,
    SnapshotTotals, put_record,
};
use ottla_format::state::StateRecord;
use ottla_model::ClusterId;
use ottla_state::State;
use ottla_state::load::{LoadError, StateIdentity, StateLoader};
use ottla_state::records::RecordDigest;

use super::{SnapshotError, SnapshotInfo};

/// Writes and syncs a file that does not exist yet.
pub(super) fn write(
    directory: &dyn Directory,
    name: &str,
    state: &State,
    meta: &[u8],
) -> Result<(), SnapshotError> {
    let described = directory.describe(name);
    let file = directory.create(name).map_err(io_error(&described))?;
    write_file(file, &described, state, meta)
}

/// The same for an empty file that is open.
pub(super) fn write_file(
    file: Arc<dyn DiskFile>,
    described: &str,
    state: &State,
    meta: &[u8],
) -> Result<(), SnapshotError> {
    let too_large =
        |what, length| SnapshotError::TooLarge { file: described.to_owned(), what, length };
    if meta.len() > SNAPSHOT_META_BYTES_MAX {
        return Err(too_large("meta", meta.len()));
    }
    let mut writer =
        SnapshotWriter { file, position: 0, crc: 0, totals: SnapshotTotals::default() };

    let StateIdentity { cluster, applied, digest } = state.identity();
    let header = SnapshotHeader::new(cluster, applied, (digest, state.feature_level()), meta);
    writer.write(&header.encode()).map_err(io_error(described))?;
    writer.write(meta).map_err(io_error(described))?;

    let mut payload = Vec::with_capacity(SNAPSHOT_BLOCK_BYTES);
    let mut records = 0;
    for (key, value) in state.records() {
        put_record(&mut payload, &key, &value);
        records += 1;
        if payload.len() > SNAPSHOT_BLOCK_BYTES_MAX {
            return Err(too_large("a record", key.len() + value.len()));
        }
        if payload.len() >= SNAPSHOT_BLOCK_BYTES {
            writer.write_block(&payload, records).map_err(io_error(described))?;
            payload.clear();
            records = 0;
        }
    }
    if !payload.is_empty() {
        writer.write_block(&payload, records).map_err(io_error(described))?;
    }
    writer.finish().map_err(io_error(described))
}

struct SnapshotWriter {
    file: Arc<dyn DiskFile>,
    position: u64,
    /// Checksum of everything written so far.
    crc: u32,
    totals: SnapshotTotals,
}

impl SnapshotWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.file.write_at(bytes, self.position)?;
        self.position += bytes.len() as u64;
        self.crc = crc32c::crc32c_append(self.crc, bytes);
        Ok(())
    }

    fn write_block(&mut self, payload: &[u8], records: u32) -> io::Result<()> {
        self.totals.blocks += 1;
        self.totals.records += u64::from(records);
        self.write(&SnapshotPart::Block(SnapshotBlock::new(payload, records)).encode())?;
        self.write(payload)
    }

    fn finish(mut self) -> io::Result<()> {
        self.write(&SnapshotPart::Footer { file_crc: self.crc }.encode())?;
        self.write(&self.totals.encode())?;
        self.file.sync()
    }
}

/// Reads a file back and keeps nothing of it. Checks its checksums, its counts, and the digest of its
/// records.
pub(super) fn verify(
    directory: &dyn Directory,
    name: &str,
    cluster: ClusterId,
) -> Result<SnapshotInfo, SnapshotError> {
    let mut digest = RecordDigest::default();
    let file = directory.describe(name);
    let opened = directory.open(name).map_err(io_error(&file))?;
    let info = read(opened, (name, &file), cluster, |_, record| {
        digest.add(&record);
        Ok(())
    })?;
    let (stored, computed) = (info.identity.digest, digest.sum());
    if stored != computed {
        return Err(SnapshotError::Load { file, source: LoadError::Digest { stored, computed } });
    }
    Ok(info)
}

/// Reads a file and builds its state.
pub(super) fn load(
    directory: &dyn Directory,
    name: &str,
    cluster: ClusterId,
) -> Result<(SnapshotInfo, State), SnapshotError> {
    let described = directory.describe(name);
    let file = directory.open(name).map_err(io_error(&described))?;
    load_file(file, (name, &described), cluster)
}

/// The same for a file that is open. It has a name, and another one for messages.
pub(super) fn load_file(
    file: Arc<dyn DiskFile>,
    (name, described): (&str, &str),
    cluster: ClusterId,
) -> Result<(SnapshotInfo, State), SnapshotError> {
    let mut loader: Option<StateLoader> = None;
    let info = read(file, (name, described), cluster, |identity, record| {
        loader.get_or_insert_with(|| StateLoader::new(identity)).load(record)
    })?;
    let loader = loader.unwrap_or_else(|| StateLoader::new(info.identity));
    let file = described.to_owned();
    let state = loader.finish().map_err(|source| SnapshotError::Load { file, source })?;
    Ok((info, state))
}

/// Reads a file from end to end, checks its checksums and counts, and calls `visit` for each record.
fn read(
    file: Arc<dyn DiskFile>,
    (name, described): (&str, &str),
    cluster: ClusterId,
    mut visit: impl FnMut(StateIdentity, StateRecord) -> Result<(), LoadError>,
) -> Result<SnapshotInfo, SnapshotError> {
    let damaged = |source: DecodeError| {
        let file = described.to_owned();
        match source {
            source if source.is_of_another_version() => {
                SnapshotError::OtherVersion { file, source }
            }
            _ => SnapshotError::Damaged { file, source },
        }
    };
    let load = |source| SnapshotError::Load { file: described.to_owned(), source };

    let mut reader = SnapshotReader { file, position: 0, crc: 0, described };
    let header = SnapshotHeader::decode(&reader.read::<SNAPSHOT_HEADER_BYTES>()?);
    let header = header.map_err(damaged)?;
    if header.cluster != cluster {
        return Err(SnapshotError::ForeignCluster {
            file: described.to_owned(),
            found: header.cluster,
            expected: cluster,
        });
    }
    let meta = reader.read_vec(header.meta_length())?;
    header.check_meta(&meta).map_err(damaged)?;
    let SnapshotHeader { software, applied, digest, .. } = header;
    let identity = StateIdentity { cluster, applied, digest };

    let mut totals = SnapshotTotals::default();
    loop {
        let crc_so_far = reader.crc;
        let part = reader.read::<SNAPSHOT_BLOCK_HEADER_BYTES>()?;
        let block = match SnapshotPart::decode(&part).map_err(damaged)? {
            SnapshotPart::Block(block) => block,
            SnapshotPart::Footer { file_crc } => {
                let stored = SnapshotTotals::decode(&reader.read()?).map_err(damaged)?;
                if (file_crc, stored) != (crc_so_far, totals) {
                    return Err(damaged(DecodeError::BadChecksum {
                        what: "snapshot",
                        stored: file_crc,
                        computed: crc_so_far,
                    }));
                }
                let length = reader.position;
                return Ok(SnapshotInfo { name: name.to_owned(), identity, meta, length });
            }
        };
        let payload = reader.read_vec(block.payload_length())?;
        for (key, value) in block.records(&payload).map_err(damaged)? {
            let record = StateRecord::decode(key, value)
                .map_err(|error| damaged(error.written_by(software)))?;
            visit(identity, record).map_err(load)?;
        }
        totals.blocks += 1;
        totals.records += u64::from(block.record_count());
    }
}

struct SnapshotReader<'a> {
    file: Arc<dyn DiskFile>,
    position: u64,
    /// Checksum of everything read so far.
    crc: u32,
    described: &'a str,
}

impl SnapshotReader<'_> {
    fn read<const N: usize>(&mut self) -> Result<[u8; N], SnapshotError> {
        let mut bytes = [0; N];
        self.fill(&mut bytes)?;
        Ok(bytes)
    }

    /// The caller has verified the length by a checksum.
    fn read_vec(&mut self, length: usize) -> Result<Vec<u8>, SnapshotError> {
        let mut bytes = vec![0; length];
        self.fill(&mut bytes)?;
        Ok(bytes)
    }

    fn fill(&mut self, bytes: &mut [u8]) -> Result<(), SnapshotError> {
        self.file.read_at(bytes, self.position).map_err(io_error(self.described))?;
        self.position += bytes.len() as u64;
        self.crc = crc32c::crc32c_append(self.crc, bytes);
        Ok(())
    }
}

/// Also for a file that ends too early: the system's own message says so.
fn io_error(described: &str) -> impl Fn(io::Error) -> SnapshotError + '_ {
    move |source| SnapshotError::Io { file: described.to_owned(), source }
}
