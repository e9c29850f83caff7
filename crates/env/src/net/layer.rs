//! A protocol between a socket and its user.

use std::fmt::Debug;
use std::pin::Pin;

use tokio::io::AsyncRead;

/// The receiving direction of a layer; see [`Socket::layered`](super::Socket::layered).
pub trait LayerReader: AsyncRead + Debug + Send + Sync + Unpin {
    /// Waits until the peer has closed its side, whatever is still unread.
    fn closed_by_peer(&self) -> Pin<Box<dyn Future<Output = ()> + Send + '_>>;

    /// Whether a peer that has closed its side left bytes for the user. The layer's own do not count.
    fn has_unread(&self) -> bool;
}
