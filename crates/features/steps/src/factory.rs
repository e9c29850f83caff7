//! Opens, lists and deletes endpoints.

use ottla_library::owned::OwnedClient;
use ottla_library::{Error, ErrorKind, Ottla, Result};

use crate::config::{StepInputConfig, StepOutputConfig};
use crate::documents::HEAD_KEY;
use crate::input::StepInput;
use crate::output::StepOutput;
use crate::store::{EndpointName, INPUT_KIND, OUTPUT_KIND};

/// Makes endpoints from a name and a config. The name is a transactional id, and an endpoint needs WRITE on it.
#[derive(Clone, Debug)]
pub struct StepFactory {
    ottla: Ottla,
}

/// An endpoint that the cluster knows, whether it is open or not.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StepEndpoint {
    /// Its name.
    pub name: String,
    /// Otherwise it is an output.
    pub is_input: bool,
    /// The time of its last change, in milliseconds since 1970.
    pub changed: i64,
}

impl StepFactory {
    /// The factory of an embedded node or of a cluster.
    pub fn new(ottla: &Ottla) -> Self {
        Self { ottla: ottla.clone() }
    }

    /// Opens an input, or creates it. An earlier one of this name is fenced.
    ///
    /// # Errors
    /// [`ErrorKind::Invalid`] with the reason when the config is not compatible with the recorded steps. That fences nobody.
    pub async fn input(&self, name: &str, config: StepInputConfig) -> Result<StepInput> {
        Box::pin(StepInput::open(&self.ottla, EndpointName::new(INPUT_KIND, name)?, config)).await
    }

    /// Opens an output, or creates it. An earlier one of this name is fenced, and its unfinished write is aborted.
    ///
    /// # Errors
    /// As [`Self::input`].
    pub async fn output(&self, name: &str, config: StepOutputConfig) -> Result<StepOutput> {
        Box::pin(StepOutput::open(&self.ottla, EndpointName::new(OUTPUT_KIND, name)?, config)).await
    }

    /// The endpoints that the caller may describe, by name.
    ///
    /// # Errors
    /// When the cluster does not answer.
    pub async fn endpoints(&self) -> Result<Vec<StepEndpoint>> {
        let mut client = OwnedClient::new(&self.ottla);
        let mut endpoints = Vec::new();
        for kind in [INPUT_KIND, OUTPUT_KIND] {
            for owner in client.list(kind, "").await? {
                let is_input = kind == INPUT_KIND;
                endpoints.push(StepEndpoint { name: owner.id, is_input, changed: owner.changed.0 });
            }
        }
        endpoints.sort_by(|left, right| left.name.cmp(&right.name));
        Ok(endpoints)
    }

    /// Deletes an endpoint with its steps and holds. An open one is fenced.
    ///
    /// # Errors
    /// [`ErrorKind::NotFound`] when no endpoint has this name.
    pub async fn delete(&self, name: &str) -> Result<()> {
        let mut client = OwnedClient::new(&self.ottla);
        let kind = client.read(name, HEAD_KEY).await?.kind;
        if ![INPUT_KIND, OUTPUT_KIND].contains(&&*kind) {
            let message = format!("there is no step input or step output {name}");
            return Err(Error::new(ErrorKind::NotFound, message));
        }
        client.delete(name).await
    }
}
