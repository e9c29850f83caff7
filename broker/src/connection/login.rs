//! The gate of a secured listener: a connection is served only behind it.
//!
//! Before it, a connection has one short frame and one response at a time, and reserves no shared budget. Its time
//! is bounded, and it may lose its place to another (`lobby`).

use ottla_env::net::{SocketReader, SocketWriter};
use ottla_service::Service;
use ottla_wire::frame::FrameReader;
use tokio::io::AsyncWriteExt;
use tokio::time::sleep_until;

use super::sasl::{SaslReply, SaslSession};
use super::{ConnectionEnd, ConnectionInfo, LobbyTicket, login_limits as limits};

/// Authenticates the client, if its listener has SASL. The place in the lobby is free afterwards.
pub(super) async fn pass_gate(
    service: &Service,
    frames: &mut FrameReader<SocketReader>,
    output: &mut SocketWriter,
    info: &mut ConnectionInfo,
    ticket: Option<LobbyTicket>,
) -> Result<(), ConnectionEnd> {
    let Some(mut session) = SaslSession::of(service, &info.caller)? else { return Ok(()) };
    let ticket = ticket.expect("the listener admits every connection with SASL to the lobby");
    let exchange = async {
        for _ in 0..limits::LOGIN_FRAMES_MAX {
            let reply = session.answer_next(service, frames, info).await?;
            write(service, output, reply).await?;
            if session.is_established() {
                return Ok(());
            }
        }
        Err(ConnectionEnd::Unauthenticated("too many requests before the login"))
    };
    let drained = async {
        service.until_draining().await;
        ottla_env::delay(limits::LOGIN_DRAIN_MAX).await;
    };
    tokio::select! {
        biased;
        () = drained => return Err(ConnectionEnd::Drained),
        () = ticket.evicted() => return Err(ConnectionEnd::Evicted),
        () = sleep_until(ticket.deadline) => return Err(ConnectionEnd::LoginTimedOut),
        done = exchange => done?,
    }
    info.session = Some(session);
    Ok(())
}

async fn write(
    service: &Service,
    output: &mut SocketWriter,
    reply: SaslReply,
) -> Result<(), ConnectionEnd> {
    let SaslReply { mut frame, api, end } = reply;
    let written = async {
        while !frame.is_empty() {
            match output.write_vectored(&frame.slices()).await? {
                0 => return Err(std::io::ErrorKind::WriteZero.into()),
                written => frame.advance(written),
            }
        }
        output.flush().await
    };
    let written: std::io::Result<()> = written.await;
    service.metrics().kafka.requests.with([api]).inc();
    end.map_or(written.map_err(ConnectionEnd::Io), Err)
}
