//! The decompression of a batch's records, for checks and look-ups by timestamp.
//!
//! Decompression is a stream: it stops with its reader, and its memory is the window of the codec.
//! Only a raw snappy block is decompressed as a whole; it is at most `SNAPPY_RATIO_MAX` times as
//! long as its input.
//!
//! The input may be hostile, so the output has a limit while it is read ([`OutputLimits`]). A
//! decompression bomb costs at most the time of that limit.
//!
//! The encodings are those of Kafka clients: gzip, snappy (raw or in the blocks of snappy-java),
//! LZ4 frames, zstd frames.

use std::io::{self, BufRead, BufReader, Cursor, Read};

use thiserror::Error;
use zstd::zstd_safe::{DCtx, DParameter, ResetDirective};

use crate::batch::Compression;
use crate::limits;

/// Records that could not be decompressed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum DecompressError {
    /// The output reached its limit.
    #[error("the records decompress to more than {0} bytes")]
    TooLarge(usize),
    /// The input is invalid for the codec.
    #[error("the records are not valid {codec:?} data: {reason}")]
    Malformed {
        /// The codec of the batch.
        codec: Compression,
        /// The decoder's error.
        reason: String,
    },
}

/// The limits of one decompression.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OutputLimits {
    /// The largest output in bytes.
    pub bytes_max: usize,
    /// The largest window of a zstd frame, as a power of two.
    pub zstd_window_log_max: u32,
}

impl OutputLimits {
    /// Limits for the batches of common clients. They are small enough to try every batch.
    pub const SMALL: Self = Self {
        bytes_max: limits::DECOMPRESSED_BYTES_SMALL,
        zstd_window_log_max: limits::ZSTD_SMALL_WINDOW_LOG_MAX,
    };

    /// The largest limits for `compressed` bytes.
    pub const fn full(compressed: usize) -> Self {
        Self {
            bytes_max: limits::decompressed_bytes_max(compressed),
            zstd_window_log_max: limits::ZSTD_WINDOW_LOG_MAX,
        }
    }
}

/// Reusable memory of decompression. Allocating it costs more than decompressing a small batch. It
/// keeps the largest window so far.
#[derive(Default)]
pub struct Scratch {
    zstd: Option<DCtx<'static>>,
}

impl Scratch {
    fn zstd(&mut self, window_log_max: u32) -> io::Result<&mut DCtx<'static>> {
        let context = self.zstd.get_or_insert_with(DCtx::create);
        let failed = |code| io::Error::other(zstd::zstd_safe::get_error_name(code));
        context.reset(ResetDirective::SessionAndParameters).map_err(failed)?;
        context.set_parameter(DParameter::WindowLogMax(window_log_max)).map_err(failed)?;
        Ok(context)
    }
}

impl std::fmt::Debug for Scratch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Scratch")
    }
}

/// Returns a stream of the decompressed bytes after a batch's header. Its errors contain a
/// [`DecompressError`]. In gzip, snappy and zstd trailing bytes are an error.
pub fn plain<'a>(
    codec: Compression,
    body: impl BufRead + 'a,
    limits: OutputLimits,
    scratch: &'a mut Scratch,
) -> Result<Box<dyn BufRead + 'a>, DecompressError> {
    let cap = limits.bytes_max;
    let limited = LimitedStream { codec, cap, left: cap, stream: () };
    Ok(match codec {
        Compression::None => Box::new(limited.over(body)),
        Compression::Gzip => {
            let member = SingleMember(flate2::bufread::GzDecoder::new(body));
            Box::new(limited.over(buffered(member)))
        }
        Compression::Snappy => Box::new(limited.over(Snappy::new(body, cap))),
        Compression::Lz4 => Box::new(limited.over(lz4_flex::frame::FrameDecoder::new(body))),
        Compression::Zstd => {
            let context = scratch.zstd(limits.zstd_window_log_max);
            let context = context.map_err(|error| malformed(codec, &error))?;
            let frames = zstd::stream::read::Decoder::with_context(body, context);
            Box::new(limited.over(buffered(frames)))
        }
    })
}

/// A gzip stream of one member. The format allows several, but librdkafka reads only the first and
/// then waits for ever.
struct SingleMember<B>(flate2::bufread::GzDecoder<B>);

impl<B: BufRead> Read for SingleMember<B> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let read = self.0.read(out)?;
        if read == 0 && !out.is_empty() && !self.0.get_mut().fill_buf()?.is_empty() {
            return Err(io::Error::other("trailing bytes after the gzip stream"));
        }
        Ok(read)
    }
}

fn buffered<R: Read>(decoder: R) -> BufReader<R> {
    BufReader::with_capacity(limits::RECORDS_BUFFER_BYTES, decoder)
}

fn malformed(codec: Compression, reason: &dyn ToString) -> DecompressError {
    DecompressError::Malformed { codec, reason: reason.to_string() }
}

/// A stream that fails beyond its limit, and adds the codec to errors.
struct LimitedStream<B> {
    stream: B,
    codec: Compression,
    cap: usize,
    left: usize,
}

impl LimitedStream<()> {
    fn over<B>(self, stream: B) -> LimitedStream<B> {
        let Self { codec, cap, left, .. } = self;
        LimitedStream { stream, codec, cap, left }
    }
}

impl<B: BufRead> BufRead for LimitedStream<B> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        let codec = self.codec;
        let buffered = self.stream.fill_buf().map_err(|error| {
            let is_ours = error.get_ref().is_some_and(|inner| inner.is::<DecompressError>());
            if is_ours { error } else { io::Error::other(malformed(codec, &error)) }
        })?;
        if buffered.len() > self.left {
            return Err(io::Error::other(DecompressError::TooLarge(self.cap)));
        }
        Ok(buffered)
    }

    fn consume(&mut self, bytes: usize) {
        self.left = self.left.saturating_sub(bytes);
        self.stream.consume(bytes);
    }
}

impl<B: BufRead> Read for LimitedStream<B> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let read = self.fill_buf()?.read(out)?;
        self.consume(read);
        Ok(read)
    }
}

/// The first bytes of snappy-java's streams. Their version and the lowest compatible version
/// follow.
pub(crate) const XERIAL_MAGIC: &[u8] = b"\x82SNAPPY\0";
/// The magic and two version numbers of four bytes.
const XERIAL_HEADER_BYTES: usize = 16;
/// The longest copy has 64 bytes and needs three bytes of input.
const SNAPPY_RATIO_MAX: usize = 32;

/// The blocks of snappy-java, or one raw block.
struct Snappy<R> {
    body: R,
    framing: Framing,
    block: Cursor<Vec<u8>>,
    cap: usize,
    left: usize,
}

enum Framing {
    /// Before the first read.
    Unknown,
    Xerial,
    /// One block, which has been read.
    Raw,
}

impl<R: Read> Snappy<R> {
    fn new(body: R, cap: usize) -> Self {
        Self { body, framing: Framing::Unknown, block: Cursor::default(), cap, left: cap }
    }

    /// Decompresses the next block. Returns `false` at the end.
    fn advance(&mut self) -> io::Result<bool> {
        match self.framing {
            Framing::Unknown => {
                let header = self.read_up_to(XERIAL_HEADER_BYTES)?;
                if !header.starts_with(XERIAL_MAGIC) {
                    self.framing = Framing::Raw;
                    let mut packed = header;
                    self.body.read_to_end(&mut packed)?;
                    return self.decompress_block(&packed);
                }
                if header.len() < XERIAL_HEADER_BYTES {
                    return Err(invalid("the header is truncated"));
                }
                let version = header.get(XERIAL_MAGIC.len()..).and_then(|rest| rest.first_chunk());
                if version.is_none_or(|version| i32::from_be_bytes(*version) < 1) {
                    return Err(invalid("the header has no valid version"));
                }
                self.framing = Framing::Xerial;
                self.next_xerial_block()
            }
            Framing::Xerial => self.next_xerial_block(),
            Framing::Raw => Ok(false),
        }
    }

    fn next_xerial_block(&mut self) -> io::Result<bool> {
        let length = self.read_up_to(4)?;
        if length.is_empty() {
            return Ok(false);
        }
        let length = length.try_into().map_err(|_| invalid("a block length is truncated"))?;
        let length = u32::from_be_bytes(length) as usize;
        let packed = self.read_up_to(length)?;
        if packed.len() < length {
            return Err(invalid("a block is truncated"));
        }
        self.decompress_block(&packed)
    }

    /// Reads the next `bytes` bytes of the body, or the remaining ones.
    fn read_up_to(&mut self, bytes: usize) -> io::Result<Vec<u8>> {
        let mut read = Vec::new();
        self.body.by_ref().take(bytes as u64).read_to_end(&mut read)?;
        Ok(read)
    }

    /// Decompresses a raw block. Its claimed length is checked against the largest ratio of the
    /// format.
    fn decompress_block(&mut self, packed: &[u8]) -> io::Result<bool> {
        let claimed = snap::raw::decompress_len(packed).map_err(io::Error::other)?;
        if claimed > self.left {
            return Err(io::Error::other(DecompressError::TooLarge(self.cap)));
        }
        if claimed > packed.len().saturating_mul(SNAPPY_RATIO_MAX) {
            return Err(invalid("the declared length is invalid"));
        }
        self.left -= claimed;
        let mut block = std::mem::take(&mut self.block).into_inner();
        block.clear();
        block.resize(claimed, 0);
        snap::raw::Decoder::new().decompress(packed, &mut block).map_err(io::Error::other)?;
        self.block = Cursor::new(block);
        Ok(true)
    }
}

impl<R: Read> BufRead for Snappy<R> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while self.block.position() >= self.block.get_ref().len() as u64 && self.advance()? {}
        self.block.fill_buf()
    }

    fn consume(&mut self, bytes: usize) {
        self.block.consume(bytes);
    }
}

impl<R: Read> Read for Snappy<R> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let read = self.fill_buf()?.read(out)?;
        self.consume(read);
        Ok(read)
    }
}

fn invalid(reason: &str) -> io::Error {
    io::Error::other(reason)
}

#[cfg(test)]
mod tests;
