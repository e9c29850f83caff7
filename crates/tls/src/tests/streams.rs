//! Bytes over a secured socket.

use std::io::IoSlice;

use futures_util::FutureExt;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::secured_sockets;
use crate::limits;

#[tokio::test]
async fn bytes_arrive_whole_for_every_size_of_write_and_read() {
    let sent: Vec<u8> = (0..3_000_000_u32).map(|at| (at % 251) as u8).collect();
    let (mut server, mut client) = secured_sockets().await;
    let write = async {
        let (mut rest, mut sizes) =
            (&sent[..], [1, 61, 16_384, 16_385, 5, 200_000].into_iter().cycle());
        while !rest.is_empty() {
            let part = &rest[..sizes.next().unwrap().min(rest.len())];
            let slices: Vec<_> = part.chunks(7_001).map(IoSlice::new).collect();
            rest = &rest[client.write_vectored(&slices).await.unwrap()..];
        }
        client.shutdown().await.unwrap();
    };
    let read = async {
        let mut received = Vec::new();
        for size in [1, 4_095, 4_096, 300_000, 16_405, 5_000, 70_000].into_iter().cycle() {
            let mut buffer = vec![0; size];
            match server.read(&mut buffer).await.unwrap() {
                0 => break,
                bytes => received.extend_from_slice(&buffer[..bytes]),
            }
        }
        received
    };
    assert!(tokio::join!(write, read).1 == sent);
}

#[tokio::test]
async fn close_notify_is_no_unread_request_and_the_other_direction_stays_open() {
    for last in [&b""[..], b"request"] {
        let (server, mut client) = secured_sockets().await;
        let (mut input, mut output) = server.into_split();
        client.write_all(last).await.unwrap();
        client.shutdown().await.unwrap();
        input.closed_by_peer().await;
        assert_eq!(input.has_unread().await, !last.is_empty());
        let mut received = Vec::new();
        input.read_to_end(&mut received).await.unwrap();
        assert_eq!((&received[..], input.has_unread().await), (last, false));
        output.write_all(b"response").await.unwrap();
        drop(output);
        let mut response = String::new();
        client.read_to_string(&mut response).await.unwrap();
        assert_eq!(response, "response");
    }
}

#[tokio::test]
async fn a_peer_that_does_not_read_stops_the_writer_and_a_flush_delivers_the_rest() {
    let (mut server, mut client) = secured_sockets().await;
    let (block, mut accepted) = (vec![7; 1 << 20], 0);
    while let Some(written) = tokio::task::unconstrained(server.write(&block)).now_or_never() {
        let written = written.unwrap();
        assert!(written <= limits::WRITE_BYTES_MAX && accepted < 256 << 20);
        accepted += written;
    }
    assert!(server.flush().now_or_never().is_none());
    let mut received = vec![0; accepted];
    let (flushed, read) = tokio::join!(server.flush(), client.read_exact(&mut received));
    assert_eq!((flushed.unwrap(), read.unwrap()), ((), accepted));
}
