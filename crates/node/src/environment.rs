//! The environment of a node: its clock, its randomness, and wrappers between its parts.

use std::fmt;
use std::sync::Arc;

use ottla_control_api::ControlPlane;
use ottla_control_plane::controller::Controller;
use ottla_env::disk::Disk;
use ottla_env::{Clock, Random};
use ottla_object_io::Store;

/// Wraps a part of a node in another implementation of the same trait.
pub type Wrapper<T> = Box<dyn FnOnce(Arc<T>) -> Arc<T> + Send>;

/// Looks at a controller.
pub type ControllerObserver = Box<dyn Fn(&Controller) + Send + Sync>;

/// The environment of a node. The default has no wrappers and the machine's clock and randomness;
/// the binary runs with it. Tests inject failures here.
pub struct NodeEnvironment {
    /// Wraps the disk of the controller.
    pub wrap_disk: Wrapper<dyn Disk>,
    /// Wraps the object store, below the layer that verifies, retries and counts requests.
    pub wrap_store: Wrapper<dyn Store>,
    /// Wraps the control plane for the broker and for the jobs of a compactor.
    pub wrap_control: Wrapper<dyn ControlPlane>,
    /// Gets the controller as soon as it runs. It can lead long before the node has started.
    pub observe_controller: ControllerObserver,
    /// The wall clock.
    pub clock: Clock,
    /// The source of all random numbers.
    pub random: Random,
}

impl Default for NodeEnvironment {
    fn default() -> Self {
        Self {
            wrap_disk: Box::new(|disk| disk),
            wrap_store: Box::new(|store| store),
            wrap_control: Box::new(|control| control),
            observe_controller: Box::new(|_| ()),
            clock: Clock::system(),
            random: Random::system(),
        }
    }
}

impl fmt::Debug for NodeEnvironment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NodeEnvironment").field("clock", &self.clock).finish_non_exhaustive()
    }
}
