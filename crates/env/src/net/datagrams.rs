//! UDP, for metrics. A simulated network has none.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use tokio::net::{UdpSocket, lookup_host};

/// A socket that sends datagrams to one address.
#[derive(Debug)]
pub struct DatagramSender(UdpSocket);

impl DatagramSender {
    /// Resolves a host. IPv4 comes first: no handshake shows at which address the receiver listens.
    pub async fn connect(host: &str, port: u16) -> io::Result<Self> {
        if crate::simulation::present().is_some() {
            return Err(io::ErrorKind::Unsupported.into());
        }
        let address = lookup_host((host, port)).await?.min_by_key(SocketAddr::is_ipv6);
        let address = address.ok_or_else(|| io::Error::other("the name has no address"))?;
        let any: IpAddr = if address.is_ipv4() {
            Ipv4Addr::UNSPECIFIED.into()
        } else {
            Ipv6Addr::UNSPECIFIED.into()
        };
        let socket = UdpSocket::bind((any, 0)).await?;
        socket.connect(address).await?;
        Ok(Self(socket))
    }

    /// Sends one datagram. An error may be that of an earlier one.
    pub async fn send(&self, datagram: &[u8]) -> io::Result<()> {
        self.0.send(datagram).await.map(drop)
    }
}
