//! The interface between a node and its features.
//!
//! A feature is one crate in `crates/features`. This crate knows none of them: [`NodeOptions::new`](crate::NodeOptions::new)
//! gets their list. Every method has a default that adds nothing.

use std::fmt::Debug;
use std::sync::{Arc, Weak};

use futures_util::future::BoxFuture;
use ottla_admin::AdminFeature;
use ottla_config::Config;
use ottla_control_api::ControlPlane;
use ottla_env::{Clock, StoppableTask};
use ottla_http_server::HttpApi;
use ottla_jobs::JobKind;
use ottla_monitor::ClusterReporter;
use ottla_monitor::observer::ObservedFeature;
use ottla_object_io::{S3Options, Store, StoreUrl};
use ottla_registry::Registry;
use ottla_service::{Service, WorkAuthority};
use ottla_storage::merge::MergeParts;

use crate::options_error::OptionsError;

/// Makes a feature from the node's settings and the URL of its store. An error refuses the settings.
pub type FeatureMaker = fn(&Config, &StoreUrl) -> Result<Arc<dyn Feature>, OptionsError>;

/// A feature with its settings. A node calls each method at most once for each start, in this order.
pub trait Feature: Debug + Send + Sync {
    /// Its operations under `/v1`, and its pages in the console.
    fn admin(&self) -> AdminFeature {
        AdminFeature::default()
    }

    /// Its empty figures, from which the leader's observer derives findings and series.
    fn observer(&self) -> Option<Arc<dyn ObservedFeature>> {
        None
    }

    /// The routes of a broker's listener, if the feature serves this one. It is asked for each listener.
    fn listener(&self, _api: HttpApiKind, _sources: HttpSources<'_>) -> Option<FeatureListener> {
        None
    }

    /// Work that every broker does. It is cancelled before the broker drains.
    fn broker_task(
        &self,
        _service: &Arc<Service>,
        _reporter: &ClusterReporter,
    ) -> Option<BoxFuture<'static, ()>> {
        None
    }

    /// Its kind of stored jobs; `None` on a node that lacks a part which they need.
    fn job(&self, _surroundings: &JobSurroundings) -> Option<JobKind> {
        None
    }

    /// Starts a task that creates and deletes those jobs. Only a node that runs them calls it.
    fn start_scheduler(&self, _surroundings: &JobSurroundings) -> Option<StoppableTask> {
        None
    }
}

/// The features of one node.
#[derive(Clone, Debug)]
pub struct NodeFeatures {
    all: Vec<Arc<dyn Feature>>,
    /// The only kinds of stored jobs that the node runs, for simulations. `None`: all.
    pub only_job_kinds: Option<Vec<&'static str>>,
}

impl NodeFeatures {
    pub(crate) fn new(
        makers: &[FeatureMaker],
        config: &Config,
        store: &StoreUrl,
    ) -> Result<Self, OptionsError> {
        let all = makers.iter().map(|make| make(config, store)).collect::<Result<_, _>>()?;
        Ok(Self { all, only_job_kinds: None })
    }

    /// Adds a feature that needs no settings.
    pub fn add(&mut self, feature: Arc<dyn Feature>) {
        self.all.push(feature);
    }

    /// Each feature, in the order of their list.
    pub fn iter(&self) -> impl Iterator<Item = &dyn Feature> {
        self.all.iter().map(Arc::as_ref)
    }
}

/// The parts of a node that stored jobs work with.
#[derive(Clone)]
pub struct JobSurroundings {
    /// The operations of the node's broker; `None` without that role.
    pub service: Option<Weak<Service>>,
    /// The rights and quotas of the owners of work, also without that role.
    pub authority: WorkAuthority,
    /// Whether the node has the role of a compactor.
    pub is_compactor: bool,
    /// The object store, and the other parts that write merged objects.
    pub merge: MergeParts,
    /// The control plane.
    pub control: Arc<dyn ControlPlane>,
    /// The wall clock.
    pub clock: Clock,
}

/// The parts that the HTTP APIs of a broker serve.
#[derive(Clone, Copy)]
pub struct HttpSources<'a> {
    /// The schema registry, and through it the service layer.
    pub registry: &'a Registry,
    /// The object store.
    pub store: &'a Arc<dyn Store>,
    /// The options with which that store was opened.
    pub s3: &'a S3Options,
}

/// The API of one listener.
pub struct FeatureListener {
    /// Its routes.
    pub api: HttpApi,
    /// The tasks behind them, if there are any.
    pub tasks: Option<Box<dyn ListenerTasks>>,
}

/// Tasks that outlive the requests of a listener.
pub trait ListenerTasks: Send + Sync {
    /// Waits until a task has panicked, and returns its name. Never returns otherwise.
    fn failed(&self) -> BoxFuture<'_, &'static str>;

    /// Ends the tasks, after the listener has closed and before the broker drains.
    fn stop(&self) -> BoxFuture<'_, ()>;
}

/// An HTTP API for applications.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HttpApiKind {
    /// The schema registry.
    Registry,
    /// The REST API.
    Rest,
    /// The Iceberg catalog.
    Iceberg,
}

impl HttpApiKind {
    /// The section of its settings.
    pub const fn section(self) -> &'static str {
        match self {
            Self::Registry => "registry",
            Self::Rest => "rest",
            Self::Iceberg => "iceberg",
        }
    }

    /// Its name in messages.
    pub const fn title(self) -> &'static str {
        match self {
            Self::Registry => "the schema registry",
            Self::Rest => "the REST API",
            Self::Iceberg => "the Iceberg catalog",
        }
    }
}
