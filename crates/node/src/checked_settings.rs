//! The validation that a server's start and `ottla config check` share. It sends nothing and writes nothing.
//!
//! [`NodeOptions::new`] checks the settings against each other. This adds the machine: its memory and its directories.

use std::net::{IpAddr, SocketAddr};
use std::path::{Component, Path};

use ottla_config::{ByteSize, Config, LoadedConfig, Role, is_secure_scheme};
use ottla_object_io::StoreUrl;

use crate::advertised_address::unusable_addresses;
use crate::feature::FeatureMaker;
use crate::listener_security::certificate_warnings;
use crate::memory::{MachineMemory, MemoryPlan};
use crate::options::NodeOptions;
use crate::options_error::{OptionsError, require};
use crate::security::lockouts;

/// Settings with which a node can start.
#[derive(Clone, Debug)]
pub struct CheckedSettings {
    /// The options of the node.
    pub options: NodeOptions,
    /// The division of its memory; `None` without a known limit.
    pub memory: Option<MemoryPlan>,
    /// Faults that let a node start, because its surroundings may make up for them. `ottla config check` fails.
    pub problems: Vec<String>,
    /// Settings that are valid and probably a mistake.
    pub warnings: Vec<String>,
}

/// Replaces the defaults that follow the memory limit. Returns their plan.
pub fn fit_to_memory(
    settings: &mut LoadedConfig,
    machine: Option<MachineMemory>,
) -> Option<MemoryPlan> {
    MemoryPlan::new(settings, machine).inspect(|plan| plan.apply(settings))
}

impl CheckedSettings {
    /// Fits the defaults to the memory limit, and checks the settings.
    ///
    /// # Errors
    /// When the node cannot start, or would not do what the settings mean.
    pub fn new(
        settings: &mut LoadedConfig,
        machine: Option<MachineMemory>,
        features: &[FeatureMaker],
    ) -> Result<Self, OptionsError> {
        let memory = fit_to_memory(settings, machine);
        let config = &settings.config;
        let mut options = NodeOptions::new(config, features)?;
        options.broker.edge.memory = memory.as_ref().map(|plan| plan.scale).unwrap_or_default();
        options.bounds.state_bytes_max =
            memory.as_ref().map_or(u64::MAX, MemoryPlan::state_bytes_max);
        if let Some(plan) = &memory {
            options.jobs.memory_bytes = plan.jobs_bytes() as usize;
        }
        check_listeners(&options)?;
        check_controller(&options)?;
        let mut warnings = settings.warnings.clone();
        warnings.extend(check_local_store(config, &options)?);
        warnings.extend(misleading_listeners(config));
        warnings.extend(certificate_warnings(&options.broker.listeners, config));
        warnings.extend(lockouts(&options, config));
        warnings.extend(memory.as_ref().and_then(MemoryPlan::warning));
        let mut problems = unusable_addresses(&options);
        problems.extend(memory.as_ref().and_then(MemoryPlan::problem));
        problems.extend(limit_above_machine(config, machine));
        Ok(Self { options, memory, problems, warnings })
    }
}

fn limit_above_machine(config: &Config, machine: Option<MachineMemory>) -> Option<String> {
    let (stated, machine) = (config.node.memory_limit?, machine?);
    // Without a cgroup, the settings may be checked for another machine.
    (machine.is_cgroup && stated.0 > machine.bytes).then(|| {
        format!(
            "node.memory_limit is {stated}, above the cgroup's memory limit of {}: lower or unset it",
            ByteSize(machine.bytes)
        )
    })
}

/// Refuses two listeners on one port, and a wildcard as the address for clients.
fn check_listeners(options: &NodeOptions) -> Result<(), OptionsError> {
    let mut listeners = vec![("the RPC listener (rpc.listen)".to_owned(), options.cluster.listen)];
    let admin = "the admin listener (admin.listen)".to_owned();
    listeners.extend(options.operator.admin_listen.map(|listen| (admin, listen)));
    let monitoring = "the monitoring listener (admin.monitoring_listen)".to_owned();
    listeners.extend(options.security.monitoring_listen().map(|listen| (monitoring, listen)));
    for http in options.operator.http.iter().filter(|http| !http.is_optional) {
        let name = format!("{} ({}.listen)", http.api.title(), http.api.section());
        listeners.push((name, http.listen));
    }
    let is_broker = options.cluster.roles.has(Role::Broker);
    for (index, one) in options.broker.listeners.iter().enumerate().filter(|_| is_broker) {
        let (listen, advertise) = match index {
            0 => ("kafka.listen", "kafka.advertise (--kafka-advertise)"),
            _ => ("kafka.listeners", "kafka.advertised_listeners"),
        };
        require!(
            !one.advertise.host.parse().is_ok_and(|ip: IpAddr| ip.to_canonical().is_unspecified()),
            "{advertise} has {}, a wildcard address: set an address that clients can reach",
            one.advertise
        );
        listeners.push((format!("the Kafka listener {} ({listen})", one.name), one.listen));
    }
    for (index, (name, address)) in listeners.iter().enumerate() {
        if let Some((other, _)) = listeners[..index].iter().find(|(_, at)| collide(*at, *address)) {
            let port = address.port();
            let message = format!("{other} and {name} both use port {port}: give each its own");
            return Err(OptionsError::Invalid(message));
        }
    }
    Ok(())
}

/// Whether no system lets both listen. Between IPv4 and IPv6 that depends on the system.
fn collide(one: SocketAddr, other: SocketAddr) -> bool {
    let has_wildcard = one.ip().is_unspecified() || other.ip().is_unspecified();
    let is_same_port = one.port() == other.port() && one.port() != 0;
    is_same_port && one.is_ipv4() == other.is_ipv4() && (has_wildcard || one == other)
}

/// Listeners with a name such as `EXTERNAL_TLS`. A proxy in front of the node may justify it.
fn misleading_listeners(config: &Config) -> impl Iterator<Item = String> {
    let is_stated = |name: &String| {
        is_secure_scheme(name) || config.kafka_security.listener_protocols.0.contains_key(name)
    };
    let names = config.kafka.listeners.0.keys().filter(move |name| !is_stated(name));
    names.filter(|name| name.split(['_', '-']).any(is_secure_scheme)).map(|name| {
        format!("kafka.listeners: {name} is plaintext and unauthenticated, whatever its name says; set its protocol in kafka.listener_protocols")
    })
}

fn check_controller(options: &NodeOptions) -> Result<(), OptionsError> {
    if !options.cluster.roles.has(Role::Controller) {
        return Ok(());
    }
    let max = options.cluster.feature_level_max.0;
    let level = options.controller.raise_feature_level_to.unwrap_or(max);
    require!(
        level <= max,
        "controller.raise_feature_level_to is {level}, but this node supports feature levels up \
         to {max}: lower it, or check the node's version and node.feature_level_max"
    );
    if options.controller.bucket_only {
        return Ok(());
    }
    check_directory(&options.data_dir, "node.data_dir (--data-dir)")
}

/// Refuses a path with a file in place of a directory. Permissions are those of the server's user, and unknown here.
fn check_directory(path: &Path, setting: &str) -> Result<(), OptionsError> {
    let existing = path.ancestors().find(|above| above.exists());
    match existing.filter(|existing| !existing.is_dir()) {
        None => Ok(()),
        Some(file) => Err(OptionsError::Invalid(format!(
            "{setting} is {}: Not a directory: {} is a file; choose another path",
            path.display(),
            file.display()
        ))),
    }
}

/// Checks a store on the local disk against the signs that a bucket was meant. Returns a warning.
fn check_local_store(
    config: &Config,
    options: &NodeOptions,
) -> Result<Option<String>, OptionsError> {
    let StoreUrl::File(path) = options.store_url.parse()? else { return Ok(None) };
    check_directory(&path, "object_store.url (--object-store)")?;
    let store = &config.object_store;
    let of_bucket = [
        ("endpoint", store.endpoint.is_some()),
        ("region", store.region.is_some()),
        ("access_key_id", store.access_key_id.is_some()),
    ];
    let of_bucket = of_bucket.into_iter().find(|(_, is_set)| *is_set).map(|(key, _)| key);
    let is_bare = matches!(path.components().next(), Some(Component::Normal(_)));
    let shown = path.display();
    let remedy = format!("write s3://{shown} for a bucket, or ./{shown} for the directory");
    match (of_bucket, is_bare) {
        (Some(key), true) => Err(OptionsError::Invalid(format!(
            "object_store.{key} is set, but object_store.url is the local directory {shown}: {remedy}"
        ))),
        (None, true) => Ok(Some(format!(
            "object_store.url has no scheme, so records go to the local directory {shown}: {remedy}"
        ))),
        // These settings may be for the bucket of backups.
        (Some(key), false) => Ok(Some(format!(
            "object_store.{key} is set, but records go to the local directory {shown}: for \
             a bucket, set object_store.url to s3://bucket/prefix"
        ))),
        (None, false) => Ok(None),
    }
}

#[cfg(test)]
mod tests {
    use ottla_config::Sources;

    use super::*;

    /// The check of these settings, each `SECTION__KEY=value`, in a cgroup of 2 GiB.
    fn check(settings: &str) -> Result<CheckedSettings, OptionsError> {
        let variables = settings.split_whitespace().map(|one| one.split_once('=').unwrap());
        let environment =
            variables.map(|(name, value)| (format!("OTTLA__{name}").into(), value.into()));
        let sources = Sources { environment: environment.collect(), ..Sources::default() };
        let machine = MachineMemory { bytes: 2 << 30, is_cgroup: true };
        CheckedSettings::new(&mut sources.load().unwrap(), Some(machine), &[])
    }

    #[test]
    fn faults_that_need_no_network_are_found_before_a_start() {
        for (settings, cause) in [
            ("KAFKA__LISTEN=:9092 KAFKA__ADVERTISE=0.0.0.0:9092", "a wildcard address"),
            (
                "KAFKA__LISTENERS=A://:1 KAFKA__ADVERTISED_LISTENERS=A://[::]:1",
                "a wildcard address",
            ),
            ("ADMIN__LISTEN=:9092", "both use port 9092"),
            ("KAFKA__LISTENERS=CONTROLLER://localhost:9093", "(rpc.listen) and the Kafka listener"),
            ("CONTROLLER__RAISE_FEATURE_LEVEL_TO=999", "feature levels up to"),
            ("NODE__DATA_DIR=Cargo.toml/data", "Cargo.toml is a file"),
            ("OBJECT_STORE__URL=./Cargo.toml", "Cargo.toml is a file"),
            ("OBJECT_STORE__URL=a/b OBJECT_STORE__REGION=r", "write s3://a/b"),
        ] {
            let error = check(settings).unwrap_err().to_string();
            assert!(error.contains(cause), "{settings}: {error}");
        }
    }

    #[test]
    fn doubtful_settings_are_reported_and_clear_ones_are_not() {
        let reports = |settings| {
            let checked = check(settings).unwrap();
            [checked.warnings.join("\n"), checked.problems.join("\n")]
        };
        for clear in
            ["", "OBJECT_STORE__URL=./a/b", "KAFKA__LISTEN=9093", "ADMIN__LISTEN=[::1]:9092"]
        {
            assert_eq!(reports(clear), ["", ""], "{clear}");
        }
        for (settings, index, report) in [
            ("OBJECT_STORE__URL=a/b", 0, "records go to the local directory a/b"),
            ("OBJECT_STORE__REGION=r", 0, "object_store.region is set, but records"),
            ("KAFKA__LISTENERS=OUTSIDE_TLS://localhost:1", 0, "OUTSIDE_TLS is plaintext"),
            ("CACHE__BYTES=2Gi", 1, "cannot fit"),
            ("NODE__MEMORY_LIMIT=3Gi", 1, "above the cgroup's memory limit of 2GiB"),
        ] {
            assert!(reports(settings)[index].contains(report), "{:?}", reports(settings));
        }
    }
}
