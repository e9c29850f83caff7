//! The command that starts a restored node.
//!
//! A restore takes all flags of `ottla server`. Those that only a running node needs, such as its addresses, take effect
//! through this command.

use ottla_cli_kit::args::SettingArgs;
use ottla_cli_kit::output::quoted;
use ottla_config::{Config, Roles};
use ottla_object_io::StoreUrl;

/// The command with the given flags, and with everything that the restored files depend on. `is_separate` also resets
/// the settings that tie a node to the old cluster, which may still run.
pub fn start_command(
    settings: &SettingArgs,
    config: &Config,
    store: &StoreUrl,
    is_separate: bool,
) -> String {
    let mut flags = vec![
        ("node-id", config.node.id.to_string()),
        ("data-dir", config.node.data_dir.display().to_string()),
        ("object-store", store.to_string()),
    ];
    let resets = [
        (config.node.roles != Roles::all(), "roles", Roles::all().to_string()),
        (!config.node.controllers.0.is_empty(), "controllers", String::new()),
        (config.kafka.advertise.is_some(), "kafka-advertise", String::new()),
        (config.rpc.advertise.is_some(), "rpc-advertise", String::new()),
    ];
    let resets = resets.into_iter().filter(|(is_set, ..)| is_separate && *is_set);
    let file = settings.file.iter().map(|file| ("config", file.display().to_string()));
    let given = file.chain(settings.flags.iter().cloned());
    for (flag, value) in given.chain(resets.map(|(_, flag, value)| (flag, value))) {
        if flags.iter().all(|(present, _)| *present != flag) {
            flags.push((flag, value));
        }
    }
    let words = flags.iter().map(|(flag, value)| format!(" --{flag} {}", quoted(value)));
    format!("ottla server{}", words.collect::<String>())
}

#[cfg(test)]
mod tests {
    use ottla_config::Sources;

    use super::*;

    fn flags(flags: &[(&'static str, &str)]) -> Vec<(&'static str, String)> {
        flags.iter().map(|(flag, value)| (*flag, (*value).to_owned())).collect()
    }

    #[test]
    fn a_new_cluster_keeps_the_given_flags_and_leaves_the_old_controllers() {
        let given = flags(&[("zone", "a b"), ("data-dir", "/copy")]);
        let of_file = flags(&[("roles", "broker"), ("node-id", "7"), ("controllers", "1@c:9093")]);
        let all = Sources { flags: [given.clone(), of_file].concat(), ..Sources::default() };
        let config = all.load().unwrap().config;
        let settings = SettingArgs { file: Some("old.toml".into()), flags: given };
        let same = "ottla server --node-id 7 --data-dir /copy --object-store memory: --config \
                    old.toml --zone 'a b'";
        assert_eq!(start_command(&settings, &config, &StoreUrl::Memory, false), same);
        let new = format!("{same} --roles broker,controller,compactor --controllers ''");
        assert_eq!(start_command(&settings, &config, &StoreUrl::Memory, true), new);
    }
}
