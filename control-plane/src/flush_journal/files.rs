//! The [files](ottla_format::journal) of a journal. All calls block.
//!
//! One file is open for frames. A closed one is written again from its beginning once none of its batches is needed: a sync
//! is faster when the file does not grow. No frame is added to a file of an earlier process, or after an error, so only the
//! last frames of a file can be torn.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use ottla_control_api::HeldBatches;
use ottla_env::Random;
use ottla_env::disk::{Directory, Disk, DiskFile};
use ottla_format::journal::{
    FRAME_START_BYTES, FrameList, FrameStart, JOURNAL_HEADER_BYTES, JournalHeader,
};
use ottla_format::staged::{FlushPlace, StagedBatch};
use ottla_model::{BrokerAuthor, ObjectSeq};
use tokio::time::Instant;

use super::JournalContent;
use super::limits::{DISK_BYTES_LEFT, FILE_AGE_MAX, FILE_BYTES, FILES_MAX};

/// The name of the journal's directory in the controller's.
const DIRECTORY: &str = "journal";

const FILE_SUFFIX: &str = ".journal";

/// Where a journal has its files.
#[derive(Debug)]
pub(crate) struct JournalPlace {
    /// The controller's directory. The journal's own is made in it for the first batch.
    pub parent: Arc<dyn Directory>,
    /// Whether the journal's directory exists.
    pub exists: bool,
    /// The disk and a path on it, for its free space.
    pub disk: (Arc<dyn Disk>, PathBuf),
    /// For salts.
    pub random: Random,
}

impl JournalPlace {
    /// Whether a controller's directory has a journal.
    pub fn exists_in(parent: &dyn Directory) -> io::Result<bool> {
        Ok(parent.list()?.iter().any(|name| name == DIRECTORY))
    }
}

/// The batches in the files.
pub(super) type FileIndex = BTreeMap<FlushPlace, StoredBatch>;

/// The place of a batch on disk.
#[derive(Clone, Debug)]
pub(super) struct StoredBatch {
    file: Arc<dyn DiskFile>,
    position: u64,
}

impl StoredBatch {
    /// `None`: the bytes are damaged, or were freed and overwritten meanwhile.
    pub fn read(&self, batch: &StagedBatch) -> io::Result<Option<Bytes>> {
        let mut bytes = vec![0; batch.length as usize];
        let is_whole = read_whole(&*self.file, &mut bytes, self.position)?;
        Ok((is_whole && batch.has_bytes(&bytes)).then(|| bytes.into()))
    }
}

/// Returns `false` if the file ends before the buffer is full.
fn read_whole(file: &dyn DiskFile, buffer: &mut [u8], position: u64) -> io::Result<bool> {
    match file.read_at(buffer, position) {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(false),
        read => read.map(|()| true),
    }
}

#[derive(Debug)]
struct JournalFile {
    number: u64,
    file: Arc<dyn DiskFile>,
    /// The end of its last frame.
    end: u64,
    /// Its length on disk, which is more if it has had longer content.
    length: u64,
    places: Vec<FlushPlace>,
    /// The last flush of each author in it.
    flushes: BTreeMap<BrokerAuthor, ObjectSeq>,
    /// The time at which it was opened, or later closed.
    since: Instant,
}

impl JournalFile {
    fn new(number: u64, file: Arc<dyn DiskFile>) -> Self {
        Self {
            number,
            file,
            end: 0,
            length: 0,
            places: Vec::new(),
            flushes: BTreeMap::new(),
            since: Instant::now(),
        }
    }

    /// Notes a frame whose batches begin at the present end.
    fn add_batches(&mut self, list: &FrameList, index: &mut FileIndex) {
        let FrameList { author, seq, .. } = *list;
        let last = self.flushes.entry(author).or_insert(seq);
        *last = seq.max(*last);
        for &(at, length) in &list.batches {
            let place = FlushPlace { author, seq, index: at };
            index.insert(place, StoredBatch { file: Arc::clone(&self.file), position: self.end });
            self.places.push(place);
            self.end += u64::from(length);
        }
        self.length = self.length.max(self.end);
    }

    /// Reads the lists of all frames.
    fn recover(&mut self, index: &mut FileIndex) -> io::Result<()> {
        let mut header = [0; JOURNAL_HEADER_BYTES];
        let has_header = read_whole(&*self.file, &mut header, 0)?;
        // A torn header belongs to a use of the file that has not synced anything.
        let Some(header) = JournalHeader::decode(&header).ok().filter(|_| has_header) else {
            return Ok(());
        };
        self.end = JOURNAL_HEADER_BYTES as u64;
        let mut start = [0; FRAME_START_BYTES];
        while read_whole(&*self.file, &mut start, self.end)?
            && let Some(start) = FrameStart::decode(&start)
        {
            let mut list = vec![0; start.list_bytes as usize];
            let position = self.end + FRAME_START_BYTES as u64;
            let is_whole = read_whole(&*self.file, &mut list, position)?;
            let Some(frame) = header.read_list(start, &list).filter(|_| is_whole) else { break };
            self.end = position + list.len() as u64;
            self.add_batches(&frame, index);
        }
        Ok(())
    }
}

/// The open, closed and free files of a journal.
#[derive(Debug)]
pub(super) struct JournalFiles {
    place: JournalPlace,
    content: Arc<JournalContent>,
    directory: Option<Arc<dyn Directory>>,
    open: Option<(JournalFile, JournalHeader)>,
    /// Those that may have needed batches.
    closed: Vec<JournalFile>,
    /// The others, in the order in which they became free.
    free: VecDeque<JournalFile>,
    next_number: u64,
}

impl JournalFiles {
    pub fn new(place: JournalPlace, content: Arc<JournalContent>) -> Self {
        *content.index.lock() = (!place.exists).then(FileIndex::new);
        Self {
            place,
            content,
            directory: None,
            open: None,
            closed: Vec::new(),
            free: VecDeque::new(),
            next_number: 0,
        }
    }

    /// Whether the files of earlier processes are known.
    pub fn is_recovered(&self) -> bool {
        self.content.index.lock().is_some()
    }

    /// Reads the files of earlier processes.
    pub fn recover(&mut self) -> io::Result<()> {
        let directory = self.directory()?;
        let mut index = FileIndex::new();
        let mut files = Vec::new();
        for name in directory.list()? {
            let number = name.strip_suffix(FILE_SUFFIX).and_then(|number| number.parse().ok());
            let Some(number) = number.filter(|number| file_name(*number) == name) else { continue };
            let mut file = JournalFile::new(number, directory.open(&name)?);
            file.recover(&mut index)?;
            self.next_number = self.next_number.max(number.saturating_add(1));
            files.push(file);
        }
        self.closed = files;
        *self.content.index.lock() = Some(index);
        Ok(())
    }

    fn directory(&mut self) -> io::Result<Arc<dyn Directory>> {
        let directory = match self.directory.take() {
            Some(directory) => directory,
            None => self.place.parent.open_directory(DIRECTORY)?,
        };
        Ok(Arc::clone(self.directory.insert(directory)))
    }

    fn all(&self) -> impl Iterator<Item = &JournalFile> {
        self.open.iter().map(|(file, _)| file).chain(&self.closed).chain(&self.free)
    }

    pub fn is_empty(&self) -> bool {
        self.all().next().is_none()
    }

    /// The bytes of all files.
    pub fn bytes(&self) -> u64 {
        self.all().map(|file| file.length).sum()
    }

    /// Whether the next flush needs a file that is not free yet.
    pub fn needs_file(&self) -> bool {
        self.free.is_empty() && self.open.as_ref().is_none_or(|(file, _)| file.end >= FILE_BYTES)
    }

    /// Writes flushes and syncs them.
    pub fn write<'a>(&mut self, flushes: impl Iterator<Item = &'a HeldBatches>) -> io::Result<()> {
        if self.open.as_ref().is_some_and(|(file, _)| file.end >= FILE_BYTES) {
            self.cut_and_close()?;
        }
        let (mut file, header) = match self.open.take() {
            Some(open) => open,
            None => (self.empty_file()?, JournalHeader { salt: self.place.random.u64() }),
        };
        let written = append(&mut file, header, flushes, &self.content);
        self.open = Some((file, header));
        if written.is_err() {
            self.close();
        }
        written
    }

    /// Records of an earlier use would otherwise stay behind the end of the file for as long as it is used again.
    fn cut_and_close(&mut self) -> io::Result<()> {
        let mut cut = Ok(());
        if let Some((file, _)) = self.open.as_mut().filter(|(file, _)| file.length > file.end) {
            cut = file.file.truncate(file.end).map(|()| file.length = file.end);
        }
        self.close();
        cut
    }

    fn close(&mut self) {
        let closed =
            self.open.take().map(|(file, _)| JournalFile { since: Instant::now(), ..file });
        self.closed.extend(closed);
    }

    /// A free file, or else a new one.
    fn empty_file(&mut self) -> io::Result<JournalFile> {
        if let Some(free) = self.free.pop_back() {
            self.forget(&free);
            return Ok(JournalFile {
                length: free.length,
                ..JournalFile::new(free.number, free.file)
            });
        }
        let (disk, path) = &self.place.disk;
        if self.closed.len() >= FILES_MAX {
            return Err(io::Error::other("its records are not in the object store yet"));
        }
        if disk.space(path).is_some_and(|space| space.available < DISK_BYTES_LEFT) {
            return Err(io::Error::other("its disk has less than 1 GiB free"));
        }
        let directory = self.directory()?;
        let number = self.next_number;
        self.next_number += 1;
        let file = JournalFile::new(number, directory.create(&file_name(number))?);
        if let Err(error) = directory.sync() {
            drop(directory.remove(&file_name(number)));
            return Err(error);
        }
        Ok(file)
    }

    fn forget(&self, file: &JournalFile) {
        if let Some(index) = self.content.index.lock().as_mut() {
            file.places.iter().for_each(|place| drop(index.remove(place)));
        }
    }

    /// Frees the closed files for whose authors `is_done` holds up to their last flushes. Readers still find their batches.
    pub fn free(&mut self, is_done: impl Fn(BrokerAuthor, ObjectSeq) -> bool) {
        let is_free = |file: &mut JournalFile| {
            file.flushes.iter().all(|(author, last)| is_done(*author, *last))
        };
        self.free.extend(self.closed.extract_if(.., is_free));
    }

    /// Whether [`Self::remove_old`] has work.
    pub fn has_old(&self) -> bool {
        self.open.iter().map(|(file, _)| file).chain(&self.free).any(is_old)
    }

    /// Closes an old file, and removes those that are old and free.
    pub fn remove_old(&mut self) -> io::Result<()> {
        if self.open.as_ref().is_some_and(|(file, _)| is_old(file)) {
            self.cut_and_close()?;
        }
        while let Some(at) = self.free.iter().position(is_old) {
            self.directory()?.remove(&file_name(self.free[at].number))?;
            if let Some(removed) = self.free.remove(at) {
                self.forget(&removed);
            }
        }
        Ok(())
    }
}

/// The files keep the data directory locked.
impl Drop for JournalFiles {
    fn drop(&mut self) {
        *self.content.index.lock() = None;
    }
}

fn is_old(file: &JournalFile) -> bool {
    file.since.elapsed() >= FILE_AGE_MAX
}

fn file_name(number: u64) -> String {
    format!("{number:08}{FILE_SUFFIX}")
}

/// Adds a frame for each flush with one write and one sync.
fn append<'a>(
    file: &mut JournalFile,
    header: JournalHeader,
    flushes: impl Iterator<Item = &'a HeldBatches>,
    content: &JournalContent,
) -> io::Result<()> {
    let mut bytes = Vec::new();
    if file.end == 0 {
        header.put(&mut bytes);
    }
    let mut frames = Vec::new();
    for flush in flushes {
        let batches = flush.batches.iter().map(|batch| (batch.index, batch.bytes.len() as u32));
        let list = FrameList { author: flush.author, seq: flush.seq, batches: batches.collect() };
        header.put_list(&mut bytes, &list);
        frames.push((file.end + bytes.len() as u64, list));
        bytes.reserve(flush.bytes());
        flush.batches.iter().for_each(|batch| bytes.extend_from_slice(&batch.bytes));
    }
    file.file.write_at(&bytes, file.end)?;
    file.file.sync()?;
    let mut index = content.index.lock();
    let index = index.as_mut().expect("the files are recovered before the first write");
    for (position, list) in frames {
        file.end = position;
        file.add_batches(&list, index);
    }
    Ok(())
}
