//! A broker without the private API: a proxy closes the connection at its key, as Apache Kafka and earlier releases do.

use anyhow::{Result, bail, ensure};
use ottla::ErrorKind;
use ottla_library::owned::OwnedClient;
use ottla_tests::Scratch;
use ottla_tests::ottla::Ottla as Server;
use ottla_wire::owned::{OWNED_KEY, OWNED_SOFTWARE};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

async fn read_frame(socket: &mut TcpStream) -> Result<Vec<u8>> {
    let length = socket.read_u32().await?;
    ensure!(length < 1 << 20, "this is no frame of Kafka");
    let mut frame = vec![0; length as usize];
    socket.read_exact(&mut frame).await?;
    Ok([&length.to_be_bytes()[..], &frame].concat())
}

async fn relay(mut client: TcpStream, broker: String) -> Result<()> {
    let mut broker = TcpStream::connect(broker).await?;
    loop {
        let mut request = read_frame(&mut client).await?;
        if request[4..].starts_with(&OWNED_KEY.to_be_bytes()) {
            return Ok(());
        }
        // The broker does not list the API for other software. A client id comes earlier, and may be equal.
        let mut windows = request.windows(OWNED_SOFTWARE.len());
        if let Some(start) = windows.rposition(|window| window == OWNED_SOFTWARE.as_bytes()) {
            request[start] = b'x';
        }
        broker.write_all(&request).await?;
        client.write_all(&read_frame(&mut broker).await?).await?;
    }
}

async fn serve(listener: TcpListener, broker: String) -> Result<()> {
    let mut relays = JoinSet::new();
    loop {
        relays.spawn(relay(listener.accept().await?.0, broker.clone()));
    }
}

#[tokio::test]
async fn a_broker_without_the_api_is_named_and_not_retried() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("owned-older")?;
    let server = Server::start_new(&scratch).await?;
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?.to_string();
    let mut proxy = JoinSet::new();
    proxy.spawn(serve(listener, server.bootstrap()));

    let instance = ottla::connect(&address).await?;
    let Err(error) = OwnedClient::new(&instance).read(super::ID, "").await else {
        bail!("the proxy has passed the request");
    };
    ensure!(
        error.kind() == ErrorKind::Invalid && error.to_string().contains("Apache Kafka"),
        "{error}"
    );
    scratch.done();
    Ok(())
}
