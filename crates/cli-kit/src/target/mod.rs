//! The target of a command: the one cluster that its flags, variables and settings name.
//!
//! An *address* (`--admin`, `--bootstrap` or their variables) names a running cluster. So do the *settings* of any of
//! its nodes, which can also name the files of a stopped node. Every command takes both:
//!
//! * All parts that answer must be of one cluster, or the command fails before it does anything.
//! * A variable whose address does not answer yields to given settings. It never yields to a default.
//! * An address flag overrides both variables.
//!
//! | Need | Where |
//! | --- | --- |
//! | a broker or an admin listener | `listeners` |
//! | the control plane, or the object store | `stored` |
//! | the schema registry | `registry` |
//! | the comparison of two parts | `sighting` |
//! | credentials and profiles | `login_flags`, `sign_in` |

mod listeners;
mod login_flags;
mod registry;
mod sighting;
mod sign_in;
mod stored;

use clap::parser::ValueSource;
use clap::{ArgMatches, Args, Command, FromArgMatches};
use login_flags::{LoginFlags, profile_flag};
use ottla_client::address::{ListenerSet, admin_address, kafka_address};
use ottla_client::credentials::{ClientOptions, ClientProperty};
use ottla_client::failure::Failure;
use ottla_config::{Config, Log};
use ottla_model::{ClusterId, HostPort};
use ottla_operations::{Intent, TargetSettings};

use crate::args::{SettingArgs, warn_once};
use crate::connection::context;
use crate::output::{print_error, printable};

pub use listeners::NodeAddress;
pub use login_flags::{SECURITY_HEADING, namespace_flag};
pub use registry::RegistryFlag;

/// The heading of the address flags in the help.
pub const CONNECTION_HEADING: &str = "Connection";

/// The flags of settings that say where a node or its store is.
pub const PLACE_FLAGS: [&str; 9] = [
    "node-id",
    "controllers",
    "data-dir",
    "kafka-listen",
    "kafka-advertise",
    "rpc-listen",
    "rpc-advertise",
    "admin-listen",
    "object-store",
];

/// Both addresses, as the command line has them.
#[derive(Clone, Debug, Args)]
struct AddressFlags {
    /// Kafka bootstrap brokers. The port defaults to 9092.
    #[arg(
        short,
        long,
        value_name = "HOST:PORT,…",
        env = "OTTLA_BOOTSTRAP",
        hide_env_values = true,
        help_heading = CONNECTION_HEADING,
        default_value = "127.0.0.1:9092",
        value_delimiter = ',',
        value_parser = kafka_address
    )]
    bootstrap: Vec<HostPort>,
    /// Admin HTTP addresses or URLs of any nodes. The port defaults to 9094. Either this or --bootstrap is enough.
    #[arg(
        long,
        value_name = "HOST:PORT,…",
        env = "OTTLA_ADMIN",
        hide_env_values = true,
        help_heading = CONNECTION_HEADING,
        default_value = "127.0.0.1:9094",
        value_delimiter = ',',
        value_parser = admin_address
    )]
    admin: Vec<HostPort>,
}

/// See the module.
#[derive(Clone, Debug, PartialEq)]
pub struct TargetArgs {
    /// The addresses of the strongest source.
    addresses: ListenerSet,
    source: ValueSource,
    settings: SettingArgs,
    login: Box<LoginFlags>,
}

impl TargetArgs {
    fn load(&self) -> Result<TargetSettings, Failure> {
        let settings = TargetSettings::load(self.settings.clone().sources())?;
        let warnings = settings.warnings().iter().filter(|one| !LoginFlags::explains(one));
        warn_once(&warnings.cloned().collect::<Vec<_>>());
        Ok(settings)
    }

    /// The addresses, unless they are the defaults.
    fn given_addresses(&self) -> Option<&ListenerSet> {
        (self.source != ValueSource::DefaultValue).then_some(&self.addresses)
    }

    fn has_address_flag(&self) -> bool {
        self.source == ValueSource::CommandLine
    }

    /// Whether a flag gives settings.
    fn has_setting_flags(&self) -> bool {
        self.settings != SettingArgs::default()
    }

    /// Says which of a server's flags mean nothing to a command.
    fn note_server_flags(&self) {
        // The roles say whether the data directory must exist.
        self.settings.note_server_flags(&[&PLACE_FLAGS[..], &["roles"]].concat());
    }

    /// The settings of a command that turns out to need no cluster.
    pub fn without_cluster(&self) -> Result<Config, Failure> {
        if self.has_address_flag() || self.has_setting_flags() {
            print_error("note: a local file needs no cluster, so the target is not used");
        }
        Ok(self.load()?.config().clone())
    }

    /// The settings of the log, for a command that has one.
    pub fn take_log_settings(&mut self) -> Result<Log, Failure> {
        let log = self.load()?.config().log.clone();
        self.settings.flags.retain(|(flag, _)| *flag != "log-format");
        Ok(log)
    }

    /// Prints the target of a command that changes it.
    pub fn announce(intent: Intent, cluster: ClusterId, place: &str) {
        if intent == Intent::Change {
            print_target(Some(&cluster.to_string()), place);
        }
    }
}

/// Writes to standard error, so that the result of a command stays what scripts expect.
fn print_target(cluster: Option<&str>, place: &str) {
    let cluster = cluster.map_or("the cluster".to_owned(), |id| format!("cluster {id}"));
    let cluster = match context().security.namespace.name() {
        Some(namespace) => format!("namespace {namespace}, {cluster}"),
        None => cluster,
    };
    let profile = context().security.profile.clone().map(|name| format!(" (profile {name})"));
    print_error(&printable(&format!("target: {cluster} {place}{}", profile.unwrap_or_default())));
}

fn with_connection_flags(command: Command) -> Command {
    LoginFlags::augment_args(AddressFlags::augment_args(command).arg(profile_flag()))
}

impl Args for TargetArgs {
    fn augment_args(command: Command) -> Command {
        SettingArgs::augment_args(with_connection_flags(command))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for TargetArgs {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let AddressFlags { bootstrap, admin } = AddressFlags::from_arg_matches(matches)?;
        let source_of = |id| matches.value_source(id).unwrap_or(ValueSource::DefaultValue);
        let source = source_of("bootstrap").max(source_of("admin"));
        let strongest =
            |id, addresses| if source_of(id) == source { addresses } else { Vec::new() };
        let addresses = ListenerSet {
            bootstrap: strongest("bootstrap", bootstrap),
            admin: strongest("admin", admin),
        };
        let mut login = Box::new(LoginFlags::from_arg_matches(matches)?);
        for (id, key) in
            [("bootstrap", ClientProperty::Bootstrap), ("admin", ClientProperty::Admin)]
        {
            let texts = matches.get_raw(id).filter(|_| source_of(id) == source);
            for text in texts.into_iter().flatten() {
                login.flags.note_schemes(key, &text.to_string_lossy());
            }
        }
        Ok(Self { addresses, source, settings: SettingArgs::from_arg_matches(matches)?, login })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

/// The addresses and credentials that a profile saves.
#[derive(Clone, Debug, PartialEq)]
pub struct ProfileFlags(TargetArgs);

impl ProfileFlags {
    /// The options, with the addresses among them.
    ///
    /// # Errors
    /// Without an address.
    pub fn options(&self) -> Result<ClientOptions, Failure> {
        let mut target = self.0.clone();
        let mut options = target.options_with_addresses()?;
        let missing = || Failure::of_usage("a profile needs --bootstrap or --admin");
        let ListenerSet { bootstrap, admin } = target.given_addresses().ok_or_else(missing)?;
        for (key, addresses) in
            [(ClientProperty::Bootstrap, bootstrap), (ClientProperty::Admin, admin)]
        {
            let addresses: Vec<String> = addresses.iter().map(HostPort::to_string).collect();
            options.set(key, &addresses.join(","));
        }
        Ok(options)
    }
}

impl Args for ProfileFlags {
    fn augment_args(command: Command) -> Command {
        LoginFlags::augment_args(AddressFlags::augment_args(command))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for ProfileFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        TargetArgs::from_arg_matches(matches).map(Self)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        self.0.update_from_arg_matches(matches)
    }
}
