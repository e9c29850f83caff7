//! Programs that use the library. Each runs in the process of a broker, and dies or freezes with that process.

use std::time::Duration;

use ottla_env::delay;
use ottla_library::{ErrorKind, Start, StoredRecord};
use tokio::sync::oneshot;

use crate::nodes::failures::RETURN_MS_MAX;
use crate::nodes::world::World;
use crate::protocol::checker::Violation;

/// The pause before a guest starts again.
pub(super) const RESTART_PAUSE: Duration = Duration::from_millis(200);

/// Longer than a successor needs to take over.
pub(super) const FREEZE_MS: u64 = 15_000;

/// A reader that gets nothing for this time has read everything.
const END_WAIT: Duration = Duration::from_secs(2);

/// The library stamps records with the real time, which is far from the simulated one.
const TOPIC_CONFIGS: [(&str, &str); 2] =
    [("retention.ms", "-1"), ("message.timestamp.after.max.ms", "9223372036854775807")];

impl World {
    /// The addresses of all brokers.
    pub(super) fn bootstrap(&self) -> String {
        let brokers: Vec<_> = self.layout.clients[0].all.iter().map(ToString::to_string).collect();
        brokers.join(",")
    }

    /// The brokers that host a guest and its successor.
    pub(super) fn guest_hosts(&self) -> [usize; 2] {
        [self.layout.first_broker(), self.servers.len() - 1]
    }

    pub(super) fn create_guest_topic(
        &mut self,
        name: &'static str,
        partitions: i32,
    ) -> Result<(), Violation> {
        let bootstrap = self.bootstrap();
        self.run_guest(async move {
            let ottla = ottla_library::connect(&bootstrap).await?;
            match ottla.create_topic(name, partitions, &TOPIC_CONFIGS).await {
                Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(()),
                created => created,
            }
        })
    }

    /// All committed records of a topic that nobody writes.
    pub(super) fn read_guest_topic(
        &mut self,
        name: &'static str,
    ) -> Result<Vec<StoredRecord>, Violation> {
        let bootstrap = self.bootstrap();
        self.run_guest(async move {
            // The last writes end.
            delay(END_WAIT).await;
            let ottla = ottla_library::connect(&bootstrap).await?;
            let mut reader = ottla.reader(name, Start::Earliest).await?;
            let mut records = Vec::new();
            loop {
                let polled = reader.poll(END_WAIT).await?;
                if polled.is_empty() {
                    return Ok(records);
                }
                records.extend(polled);
            }
        })
    }

    /// Runs work in the process of the clients, to its end.
    fn run_guest<T: Send + 'static>(
        &mut self,
        work: impl Future<Output = ottla_library::Result<T>> + Send + 'static,
    ) -> Result<T, Violation> {
        let (result, mut received) = oneshot::channel();
        let work = Box::pin(work);
        self.zones[0].process.spawn(async move { drop(result.send(work.await)) });
        self.within(RETURN_MS_MAX, "a guest has not ended", |_| !received.is_empty())?;
        let outcome = received.try_recv().map_err(|error| error.to_string())?;
        outcome.map_err(|error| format!("a guest has failed: {error}"))
    }
}

/// The value of a record as text.
pub(super) fn text_of(record: &StoredRecord) -> String {
    String::from_utf8_lossy(record.value.as_deref().unwrap_or_default()).into_owned()
}
