//! The floor of a server's cost: a thread that receives bytes, computes their checksum and sends them on, and nothing else.
//!
//! It keeps the bytes in a ring of memory that is larger than the processor's caches, as a server must. Its peers are two
//! other threads, whose time does not count.

use std::fs;
use std::hint::black_box;
use std::io::{self, Read as _, Write as _};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::thread;

use anyhow::{Context, Result, anyhow};
use aws_lc_rs::aead::{AES_128_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use ottla_format::checksum::crc32c_of;

const PIECE_BYTES: usize = 1 << 20;
const RING_PIECES: usize = 256;

/// A piece is sent when so many later ones have arrived: an object of the default size.
const DELAYED_PIECES: usize = 8;

const PIECES: usize = 2_048;

/// The plaintext of a TLS record.
const RECORD_BYTES: usize = 16 << 10;

/// The CPU seconds per GB, if the bytes pass AES-128-GCM so many times. Decryption costs as much as encryption. Blocks.
pub fn cpu_seconds_per_gigabyte(ciphers: usize) -> Result<f64> {
    let (mut input, mut source) = connected()?;
    let (mut output, mut sink) = connected()?;
    let key = UnboundKey::new(&AES_128_GCM, &[7; 16]).map_err(|_| anyhow!("no key"))?;
    let key = LessSafeKey::new(key);
    let mut ring = vec![vec![1; PIECE_BYTES]; RING_PIECES];
    thread::scope(move |scope| {
        scope.spawn(move || {
            let piece = vec![7; PIECE_BYTES];
            (0..PIECES).try_for_each(|_| source.write_all(&piece))
        });
        scope.spawn(move || {
            let mut piece = vec![0; PIECE_BYTES];
            while sink.read(&mut piece).is_ok_and(|bytes| bytes > 0) {}
        });
        let begin = thread_cpu_seconds()?;
        for number in 0..PIECES {
            let received = &mut ring[(number + DELAYED_PIECES) % RING_PIECES];
            input.read_exact(received)?;
            black_box(crc32c_of(received));
            for _ in 0..ciphers {
                encrypt(&key, received)?;
            }
            output.write_all(&ring[number % RING_PIECES])?;
        }
        Ok((thread_cpu_seconds()? - begin) * 1e9 / (PIECES * PIECE_BYTES) as f64)
    })
}

fn encrypt(key: &LessSafeKey, bytes: &mut [u8]) -> Result<()> {
    for record in bytes.chunks_mut(RECORD_BYTES) {
        let nonce = Nonce::assume_unique_for_key([0; 12]);
        let tag = key.seal_in_place_separate_tag(nonce, Aad::empty(), record);
        drop(black_box(tag.map_err(|_| anyhow!("cannot encrypt"))?));
    }
    Ok(())
}

/// The two ends of a connection on loopback.
fn connected() -> io::Result<(TcpStream, TcpStream)> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let near = TcpStream::connect(listener.local_addr()?)?;
    Ok((near, listener.accept()?.0))
}

fn thread_cpu_seconds() -> Result<f64> {
    let statistics = fs::read_to_string("/proc/thread-self/schedstat")?;
    let nanoseconds = statistics.split_whitespace().next().context("no time of the thread")?;
    Ok(nanoseconds.parse::<f64>()? / 1e9)
}
