//! The start of a node's roles, in the order of the crate's essay.

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_config::Role;
use ottla_control_api::ControlPlane;
use ottla_control_plane::controller::Controller;
use ottla_env::disk::Disk;
use ottla_object_io::Store;
use ottla_registry::{Registry, install_validator};
use ottla_service::BrokerParts;
use ottla_storage::cache::Cache;

use super::Node;
use crate::bucket::{self, StoreProperties};
use crate::bucket_only::{
    BucketTurn, Upkeep, UpkeepParts, find_or_found_cluster, lift_default_retention, start_owner,
};
use crate::controller::{
    StartedController, StoreChecks, archive_options, bucket_options, start_controller,
};
use crate::environment::Wrapper;
use crate::feature::{HttpApiKind, HttpSources};
use crate::find_cluster::find_cluster;
use crate::health::{OwnHealth, start_health, start_reporting};
use crate::http_listeners::HttpListeners;
use crate::jobs::{NodeJobs, job_parts};
use crate::node_end::NodeEnd;
use crate::node_id::claim_node_id;
use crate::offsets_retention::RetentionDeclaration;
use crate::start_context::StartContext;
use crate::start_error::NodeStartError;

impl Node {
    /// Starts the controller first, so that this node's other roles have one. They wait for it, and would do so for ever
    /// if it failed meanwhile.
    pub(super) async fn start_roles(
        &mut self,
        context: &StartContext<'_>,
        disk: Option<Arc<dyn Disk>>,
        turn: BucketTurn,
        (wrap_store, wrap_control): (Wrapper<dyn Store>, Wrapper<dyn ControlPlane>),
    ) -> Result<(), NodeStartError> {
        self.http = HttpListeners::reserve(context.options)?;
        if context.options.controller.bucket_only {
            let store = context.open_store(wrap_store).await?;
            return Box::pin(self.start_on_bucket(context, store, turn, wrap_control)).await;
        }
        let Some(disk) = disk else {
            let listed = &context.options.cluster.controllers;
            self.rpc.join(find_cluster(&self.rpc.peers, listed).await);
            let store = context.open_store(wrap_store).await?;
            return self.start_others(context, None, store, wrap_control).await;
        };
        let started =
            Box::pin(start_controller(context, Arc::clone(&disk), &self.rpc, wrap_store)).await?;
        let StartedController { controller, store, checks } = started;
        let others =
            self.start_others(context, Some((&controller, checks, disk)), store, wrap_control);
        let started = tokio::select! {
            biased;
            reason = controller.failed() => Err(NodeStartError::Ended(NodeEnd::Controller(reason))),
            started = others => started,
        };
        self.controller = Some(controller);
        started
    }

    /// Starts what needs a control plane: the one in this process, or another one.
    async fn start_others(
        &mut self,
        context: &StartContext<'_>,
        mut controller: Option<(&Controller, StoreChecks, Arc<dyn Disk>)>,
        store: Arc<dyn Store>,
        wrap_control: Wrapper<dyn ControlPlane>,
    ) -> Result<(), NodeStartError> {
        let local = controller.as_ref().map(|(controller, ..)| controller.api());
        let control = self.rpc.control_plane(local, &context.random);
        let control: Arc<dyn ControlPlane> =
            Arc::new(control.with_early_replies(context.clock.clone()));
        let patient = context.patient(&store);
        if let Some((controller, checks, _)) = &mut controller {
            checks
                .stale_copy
                .accept_loss(controller, &*control, &*patient, &context.random)
                .await?;
            controller.own_bucket(bucket_options(context, &store));
            // It may lead already. The others must not wait for this node's object store then.
            self.rpc
                .services
                .offer_control(context.options.security.control_service(controller.api()));
        }
        let url = &context.options.store_url;
        let cluster = self.cluster_id();
        let local = controller.as_ref().map(|(controller, ..)| *controller);
        bucket::claim((&*patient, url), (&*control, local), cluster, &context.random).await?;
        let fence = controller.as_mut().and_then(|(_, checks, _)| checks.fence.take());
        let properties = Box::pin(bucket::report(context, &*store, cluster, fence)).await?;
        let parts =
            controller.as_ref().map(|(controller, _, disk)| (*controller, Arc::clone(disk)));
        let own = self.start_checks(context, parts, (&store, &control), properties);
        if let Some((controller, checks, _)) = controller {
            checks.stale_copy.write_height(controller, &*patient, &context.random).await?;
            if let Some(archive) = archive_options(context, &store) {
                controller.archive_to(archive);
            }
        }
        claim_node_id(context, &self.rpc, &*control).await?;
        self.start_services(context, &own, store, wrap_control(control)).await
    }

    /// Starts a node whose controller has nothing but the bucket.
    async fn start_on_bucket(
        &mut self,
        context: &StartContext<'_>,
        store: Arc<dyn Store>,
        turn: BucketTurn,
        wrap_control: Wrapper<dyn ControlPlane>,
    ) -> Result<(), NodeStartError> {
        let (cluster, fence) =
            Box::pin(find_or_found_cluster(context, &store, turn.cluster)).await?;
        let properties = Box::pin(bucket::report(context, &*store, cluster, fence)).await?;
        let (mut owned, controller, disk) =
            Box::pin(start_owner(context, &self.rpc, &store, cluster, turn)).await?;
        self.rpc.services.offer_control(context.options.security.control_service(controller.api()));
        let control: Arc<dyn ControlPlane> =
            Arc::new(self.rpc.control_plane(Some(controller.api()), &context.random));
        let parts = Some((&controller, disk));
        let own = self.start_checks(context, parts, (&store, &control), properties);
        let control = wrap_control(control);
        let services = async {
            if context.options.controller.lifecycle_age.is_some() {
                lift_default_retention(&*control).await?;
            }
            self.start_services(context, &own, store.clone(), control.clone()).await
        };
        let started = tokio::select! {
            biased;
            reason = owned.failed() => Err(NodeStartError::Ended(NodeEnd::Controller(reason))),
            reason = controller.failed() => Err(NodeStartError::Ended(NodeEnd::Controller(reason))),
            started = services => started,
        };
        if let (Ok(()), Some(broker), Some(inherited)) =
            (&started, &self.broker, owned.inherited.take())
        {
            let (merge, sweep) = job_parts(context, &self.rpc, &store, &control);
            let parts = UpkeepParts {
                control,
                machine: controller.state_machine(),
                log: owned.log.clone(),
                author: *broker.author().borrow(),
                merge,
                sweep,
                sweep_options: context.options.jobs.sweep,
                lifecycle_age: context.options.controller.lifecycle_age,
            };
            owned.upkeep = Some(Upkeep::start(parts, inherited));
        }
        self.controller = Some(controller);
        self.bucket = Some(Box::new(owned));
        started
    }

    /// Starts the node's checks of itself, and lets the admin listener report.
    fn start_checks(
        &mut self,
        context: &StartContext<'_>,
        controller: Option<(&Controller, Arc<dyn Disk>)>,
        (store, control): (&Arc<dyn Store>, &Arc<dyn ControlPlane>),
        properties: StoreProperties,
    ) -> Arc<OwnHealth> {
        let (fence, notices) = properties.into_parts();
        let warnings = self.security.warnings.clone().with(notices);
        let own = OwnHealth::new(context, &self.rpc, store.clone(), warnings);
        let parts = controller.map(|(controller, disk)| {
            own.observer.follow(controller.leadership());
            (controller.api(), disk)
        });
        self.health =
            Some(start_health(context, &self.rpc, own.clone(), control.clone(), parts, fence));
        if let Some(admin) = &self.admin {
            admin.set_reporter(
                self.rpc.reporter(Arc::clone(control), own.clone()),
                own.observer.clone(),
            );
        }
        own
    }

    /// Starts the broker, its front ends and the jobs.
    async fn start_services(
        &mut self,
        context: &StartContext<'_>,
        own: &Arc<OwnHealth>,
        store: Arc<dyn Store>,
        control: Arc<dyn ControlPlane>,
    ) -> Result<(), NodeStartError> {
        self.security.follow(Arc::clone(&control), context.random.clone());
        self.start_broker(context, &store, Arc::clone(&control)).await?;
        if let Some(broker) = &self.broker {
            own.set_service(broker.weak_service());
            self.admin.iter().for_each(|admin| admin.set_service(broker.weak_service()));
            let registry = self.registry.insert(Arc::new(Registry::new(broker.service().clone())));
            self.admin.iter().for_each(|admin| admin.set_registry(Arc::downgrade(registry)));
            self.schema_validator = Some(install_validator(registry));
            let sources = HttpSources { registry, store: &store, s3: &context.options.store.s3 };
            self.http.start(sources, &context.options.features, &self.security)?;
        }
        self.reporting = start_reporting(context, &self.rpc, own, &control);
        if context.options.cluster.roles.has(Role::Compactor) || self.broker.is_some() {
            let broker = self.broker.as_ref();
            let security = &self.security.broker;
            let jobs = NodeJobs::start(context, &self.rpc, broker, security, store, control);
            self.jobs = Some(jobs.await?);
        }
        Ok(())
    }

    async fn start_broker(
        &mut self,
        context: &StartContext<'_>,
        store: &Arc<dyn Store>,
        control: Arc<dyn ControlPlane>,
    ) -> Result<(), NodeStartError> {
        let options = context.options;
        if !options.cluster.roles.has(Role::Broker) {
            return Ok(());
        }
        let parts = BrokerParts {
            is_log_in_bucket: context.options.controller.bucket_only,
            control: Arc::clone(&control),
            cluster: self.cluster_id(),
            write: options.write.for_store(&**store),
            cache: Cache::new(options.cache_bytes, &self.metrics),
            zone: Some(self.rpc.zone_member(options.broker.az.clone())),
            store: Arc::clone(store),
            clock: context.clock.clone(),
            random: context.random.clone(),
            metrics: Arc::clone(&self.metrics),
            security: self.security.broker.clone(),
        };
        let mut broker = options.broker.clone();
        broker.node_id = self.node_id();
        broker.internal = self.rpc.address.clone();
        broker.admin = self.admin_address();
        broker.registry = self.http.address(HttpApiKind::Registry);
        broker.edge.connections_max = self.http.kafka_connections_max(broker.edge.connections_max);
        let author = self.broker.insert(Broker::start(broker, parts).await?).author();
        let retention = options.broker.groups.offsets_retention;
        let declaration =
            RetentionDeclaration { control, author, retention, random: context.random.clone() };
        self.declaration = Some(declaration.start().await?);
        Ok(())
    }
}
