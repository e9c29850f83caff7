//! The writer of a session: one [`BatchWriter`] for each registration.

use std::sync::Arc;

use ottla_env::StoppableTask;
use ottla_model::BrokerAuthor;
use ottla_storage::view::View;
use ottla_storage::write::{BatchWriter, WriteOptions, WriteParts};

use crate::context::CurrentWriter;

/// The writer of the present registration, with the parts that its successor needs.
pub(crate) struct SessionWriter {
    view: Arc<View>,
    writer: BatchWriter,
    task: StoppableTask,
    /// The writer that requests reach.
    current: CurrentWriter,
    parts: WriteParts,
    options: WriteOptions,
}

impl SessionWriter {
    /// Starts the writer of the first registration, which `parts` name.
    pub fn start(view: Arc<View>, parts: WriteParts, options: WriteOptions) -> Self {
        let (writer, task) = BatchWriter::start(parts.clone(), options.clone());
        let current = CurrentWriter::new(writer.clone());
        Self { view, writer, task, current, parts, options }
    }

    /// The writer for requests.
    pub fn current(&self) -> CurrentWriter {
        self.current.clone()
    }

    /// The broker's view of the metadata.
    pub fn view(&self) -> &View {
        &self.view
    }

    /// Waits until the control plane refuses a commit because the registration is fenced, or the writer gives up.
    /// `false`: the writer ended without either.
    pub async fn fenced(&self) -> bool {
        self.writer.fenced().await
    }

    /// Whether the writer has given up its objects, so that its registration has to be ended.
    pub fn has_given_up(&self) -> bool {
        self.writer.has_given_up()
    }

    /// Ends the writer of a fenced registration, and starts that of `author`. Requests do not reach it yet: see
    /// [`SessionWriter::accept_requests`].
    ///
    /// The old registration stores nothing more. Its writer answers the batches that it holds as it ends, and keeps
    /// their successors out of the new writer.
    pub async fn start_successor(self, author: BrokerAuthor) -> Self {
        let Self { view, writer: fenced, task, current, mut parts, options } = self;
        parts.author = author;
        let (writer, task) = fenced.start_successor(task, parts.clone(), &options).await;
        Self { view, writer, task, current, parts, options }
    }

    /// Requests reach this writer from now on.
    pub fn accept_requests(&self) {
        self.current.replace(self.writer.clone());
    }

    /// Ends the writer at once. Batches that are not decided get an error.
    pub async fn stop(self) {
        self.task.stop().await;
    }
}
