//! The bounds of this crate, each with its reason.

/// Bytes of the largest request frame without its length field (Kafka's
/// `socket.request.max.bytes`).
pub const FRAME_BYTES_MAX: usize = 100 * 1024 * 1024;

/// The smallest step by which the read buffer of a frame grows. It grows only when it is full of
/// received bytes, so a false length costs a client as many bytes as this broker.
///
/// Most requests of common clients fit one step (a batch of 1 MB, or 1 MiB in all, with its
/// framing), and are never copied. A reserved buffer costs little before it is filled, because the
/// system provides its pages one by one.
pub const FRAME_GROWTH_BYTES: usize = (1 << 20) + (64 << 10);

/// Elements of all lists of one request, with tagged fields. A decoded element needs a hundred
/// bytes or more, whatever its encoded size. The largest requests of common clients have every
/// partition of a large cluster once.
pub const REQUEST_ELEMENTS_MAX: usize = 200_000;

/// Bytes of the longest string in a request. Kafka's generated readers have the same limit, also
/// where the encoding allows longer strings. Names from clients (topics, groups, members, metadata)
/// are kept for a long time.
pub const TEXT_BYTES_MAX: usize = i16::MAX as usize;

/// The assumed memory of a decoded element: a struct with its name, and its part of the response.
pub const ELEMENT_BYTES: usize = 256;

/// Bytes of the smallest record: length, attributes, timestamp delta, offset delta, key length,
/// value length and header count, with one byte each.
pub const RECORD_BYTES_MIN: usize = 7;

/// Decompressed bytes of the largest batch: four times the largest request.
pub const DECOMPRESSED_BYTES_MAX: usize = 4 * FRAME_BYTES_MAX;

/// The decompressed size up to which every compression ratio is accepted, because long runs of one
/// byte are valid. A client could have the same number of bytes checked in one uncompressed
/// request. Decompression is a stream, so it costs time and no memory.
pub const DECOMPRESSED_BYTES_ANY_RATIO: usize = FRAME_BYTES_MAX;

/// The decompressed size up to which a batch is small, and is checked together with others.
pub const DECOMPRESSED_BYTES_SMALL: usize = 8 * 1024 * 1024;

/// Decompressed bytes per compressed byte above [`DECOMPRESSED_BYTES_ANY_RATIO`].
pub const DECOMPRESSION_RATIO_MAX: usize = 1_000;

/// The largest accepted decompressed size of `compressed` bytes.
pub const fn decompressed_bytes_max(compressed: usize) -> usize {
    let by_ratio = compressed.saturating_mul(DECOMPRESSION_RATIO_MAX);
    let cap = if by_ratio < DECOMPRESSED_BYTES_MAX { by_ratio } else { DECOMPRESSED_BYTES_MAX };
    if cap < DECOMPRESSED_BYTES_ANY_RATIO { DECOMPRESSED_BYTES_ANY_RATIO } else { cap }
}

/// The buffer of decompressed bytes during a check of records.
pub const RECORDS_BUFFER_BYTES: usize = 32 * 1024;

/// The largest window of a zstd frame, as a power of two: 128 MiB. The highest level of Kafka's
/// clients needs it, and it is zstd's own default limit.
pub const ZSTD_WINDOW_LOG_MAX: u32 = 27;

/// The largest window for small batches. It is enough for the levels up to 19 of zstd.
pub const ZSTD_SMALL_WINDOW_LOG_MAX: u32 = 23;

const _: () = assert!(ZSTD_SMALL_WINDOW_LOG_MAX < ZSTD_WINDOW_LOG_MAX);
const _: () = assert!(
    FRAME_GROWTH_BYTES < FRAME_BYTES_MAX
        && DECOMPRESSED_BYTES_SMALL < DECOMPRESSED_BYTES_ANY_RATIO
        && DECOMPRESSED_BYTES_ANY_RATIO < DECOMPRESSED_BYTES_MAX
);

/// Attributes of a pushed metric that are read. Clients send up to three.
pub const OTLP_ATTRIBUTES_MAX: usize = 16;

/// Bytes that are read of a text in pushed metrics: names of topics have up to 249.
pub const OTLP_TEXT_BYTES_MAX: usize = 256;

/// Bytes that a connection reads ahead. A record in memory keeps at most one such block.
pub const READ_AHEAD_BYTES: usize = 16 * 1024;

/// The same before a login: the frames of one with a password fit.
pub const LOGIN_READ_BYTES: usize = 1024;

/// Bytes of the shortest request: API key, version and correlation id.
pub const REQUEST_HEAD_BYTES: usize = 8;

/// Slices of one vectored write. Linux accepts 1024 (`IOV_MAX`); fewer keep the list on one page.
pub const WRITE_SLICES_MAX: usize = 256;
