//! Arguments from C. Each type is made only by the caller of an exported function, who keeps the header's contract.

use std::ffi::{CStr, c_char};

use ottla_library::{Bytes, Error, ErrorKind, Position, Record, Result};

use crate::output::{CBytes, CHeader, CRecord};

pub fn invalid(message: impl Into<String>) -> Error {
    Error::new(ErrorKind::Invalid, message)
}

/// NULL, or a text with a terminator.
#[repr(transparent)]
#[derive(Clone, Copy)]
pub struct CText(*const c_char);

impl CText {
    pub fn read(self, name: &str) -> Result<String> {
        if self.0.is_null() {
            return Err(invalid(format!("{name} is NULL")));
        }
        // SAFETY: by the header's contract.
        let text = unsafe { CStr::from_ptr(self.0) }.to_str();
        text.map(str::to_owned).map_err(|_| invalid(format!("{name} is not UTF-8")))
    }
}

/// NULL, or texts that end with NULL.
#[repr(transparent)]
#[derive(Clone, Copy)]
pub struct CTexts(*const CText);

impl CTexts {
    pub fn read(self, name: &str) -> Result<Vec<String>> {
        if self.0.is_null() {
            return Ok(Vec::new());
        }
        // SAFETY: by the header's contract, every item up to the first NULL can be read.
        let items = (0..).map(|at| unsafe { *self.0.add(at) });
        items.take_while(|item| !item.0.is_null()).map(|item| item.read(name)).collect()
    }

    /// The items of the form `name=value`.
    pub fn pairs(self) -> Result<Vec<(String, String)>> {
        let split = |(at, item): (usize, String)| match item.split_once('=') {
            Some((name, value)) => Ok((name.to_owned(), value.to_owned())),
            None => Err(invalid(format!("option or config {at} lacks '=': write name=value"))),
        };
        self.read("an option or config")?.into_iter().enumerate().map(split).collect()
    }
}

/// Records, whose number is another argument.
#[repr(transparent)]
#[derive(Clone, Copy)]
pub struct CRecords(*const CRecord);

impl CRecords {
    pub fn read(self, count: i64) -> Result<Vec<Record>> {
        // SAFETY: by the header's contract, which includes the pointers within.
        unsafe { items(self.0, count, "records")?.iter().map(|one| record(one)).collect() }
    }

    pub fn positions(self, count: i64) -> Result<Vec<Position>> {
        // SAFETY: as above.
        unsafe { items(self.0, count, "records")?.iter().map(|one| position(one)).collect() }
    }
}

/// # Safety
/// Unless `first` is NULL, it leads to `count` items.
unsafe fn items<'a, T>(first: *const T, count: i64, name: &str) -> Result<&'a [T]> {
    let is_possible = |count: &usize| *count <= isize::MAX as usize / size_of::<T>();
    match usize::try_from(count).ok().filter(is_possible) {
        Some(0) => Ok(&[]),
        // SAFETY: by this function's contract.
        Some(count) if !first.is_null() => Ok(unsafe { std::slice::from_raw_parts(first, count) }),
        Some(_) => Err(invalid(format!("{name} is NULL, and has a length of {count}"))),
        None => Err(invalid(format!("{name} has a length of {count}"))),
    }
}

/// # Safety
/// As for [`items`].
unsafe fn bytes(given: CBytes, name: &str) -> Result<Option<Bytes>> {
    // SAFETY: by this function's contract.
    let read = unsafe { items(given.data, given.length, name) }?;
    Ok((!given.data.is_null()).then(|| Bytes::copy_from_slice(read)))
}

/// # Safety
/// The pointers of its key, value and headers are NULL or valid.
unsafe fn record(given: &CRecord) -> Result<Record> {
    let mut record = Record::default();
    // SAFETY: by this function's contract.
    unsafe {
        record.key = bytes(given.key, "a key")?;
        record.value = bytes(given.value, "a value")?;
        for CHeader { name, value } in items(given.headers, given.header_count, "headers")? {
            let name = bytes(*name, "the name of a header")?.unwrap_or_default();
            record.headers.push((name, bytes(*value, "the value of a header")?));
        }
    }
    record.timestamp = Some(given.timestamp).filter(|time| *time != -1);
    record.partition = Some(narrow(given.partition, "partition")?).filter(|index| *index != -1);
    Ok(record)
}

/// # Safety
/// The pointer of its topic is NULL or valid.
unsafe fn position(given: &CRecord) -> Result<Position> {
    // SAFETY: by this function's contract.
    let topic = unsafe { items(given.topic.data, given.topic.length, "a topic") }?;
    Ok(Position {
        topic: String::from_utf8_lossy(topic).into(),
        partition: narrow(given.partition, "partition")?,
        offset: given.offset,
    })
}

pub fn narrow<T: TryFrom<i64>>(number: i64, name: &str) -> Result<T> {
    number.try_into().map_err(|_| invalid(format!("{name}: {number} is out of range")))
}
