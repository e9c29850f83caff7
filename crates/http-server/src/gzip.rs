//! Decompresses a body in gzip (RFC 1952) piece by piece, so that its reader bounds and counts the plain bytes.

use bytes::{Buf as _, Bytes};
use flate2::{Decompress, FlushDecompress, Status};

use crate::error::{HttpError, HttpResult};
use crate::limits::GZIP_PIECE_BYTES;

/// The first byte of every member. No JSON begins with it.
pub(crate) const GZIP_FIRST_BYTE: u8 = 0x1f;

/// The largest window of deflate.
const WINDOW_BITS: u8 = 15;

/// The position in a body, which may have several members.
#[derive(Default)]
pub(crate) struct GzipDecoder {
    /// `None` between members.
    member: Option<Decompress>,
    input: Bytes,
    /// Whether the last piece was full, so that more may follow without input.
    may_have_output: bool,
}

impl GzipDecoder {
    /// Whether the next piece needs another chunk.
    pub fn needs_input(&self) -> bool {
        self.input.is_empty() && !self.may_have_output
    }

    pub fn push(&mut self, chunk: Bytes) {
        assert!(self.input.is_empty(), "the last chunk is used up");
        self.input = chunk;
    }

    /// The next plain bytes, which may be none.
    pub fn next_piece(&mut self) -> HttpResult<Bytes> {
        let member = self.member.get_or_insert_with(|| Decompress::new_gzip(WINDOW_BITS));
        let mut piece = Vec::with_capacity(GZIP_PIECE_BYTES);
        let read_before = member.total_in();
        let status = member.decompress_vec(&self.input, &mut piece, FlushDecompress::None);
        let status = status.map_err(invalid)?;
        let read = (member.total_in() - read_before) as usize;
        if read == 0 && piece.is_empty() && !self.input.is_empty() && status != Status::StreamEnd {
            return Err(invalid("it cannot be continued"));
        }
        self.input.advance(read);
        self.member.take_if(|_| status == Status::StreamEnd);
        self.may_have_output = self.member.is_some() && piece.len() == piece.capacity();
        piece.shrink_to_fit();
        Ok(piece.into())
    }

    /// Checks that the body may end here.
    pub fn finish(&self) -> HttpResult<()> {
        self.member.as_ref().map_or(Ok(()), |_| Err(invalid("it ends too early")))
    }
}

fn invalid(reason: impl std::fmt::Display) -> HttpError {
    HttpError::of_code(400, format!("the body is no valid gzip: {reason}"))
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    fn gzip(plain: &[u8]) -> Vec<u8> {
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::best());
        encoder.write_all(plain).unwrap();
        encoder.finish().unwrap()
    }

    fn decode(body: &[u8], chunk_bytes: usize) -> HttpResult<Vec<u8>> {
        let mut decoder = GzipDecoder::default();
        let mut plain = Vec::new();
        for chunk in body.chunks(chunk_bytes) {
            decoder.push(Bytes::copy_from_slice(chunk));
            while !decoder.needs_input() {
                let piece = decoder.next_piece()?;
                assert!(piece.len() <= GZIP_PIECE_BYTES);
                plain.extend(piece);
            }
        }
        decoder.finish().map(|()| plain)
    }

    #[test]
    fn members_are_joined_wherever_the_chunks_end_and_damage_is_refused() {
        let long = vec![b'a'; 2 * GZIP_PIECE_BYTES];
        let body = [gzip(&long), gzip(b""), gzip(b"end")].concat();
        for chunk_bytes in [1, 7, body.len()] {
            assert_eq!(decode(&body, chunk_bytes).unwrap(), [&long[..], b"end"].concat());
        }
        let mut short = gzip(b"text");
        for length in 1..short.len() {
            assert_eq!(decode(&short[..length], 3).unwrap_err().code, 400, "{length}");
        }
        let checksum = short.len() - 8;
        short[checksum] ^= 1;
        assert_eq!(decode(&short, 3).unwrap_err().code, 400);
    }
}
