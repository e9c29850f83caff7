//! The file `last-start` in a controller's data directory: where and with which settings its server last ran.
//!
//! A command with `--data-dir` finds the running node by it, and treats a stopped one as its server would. Without it,
//! a forgotten `--config` would expire offsets and delete objects after the default times. The file also shows that a
//! directory is a copy: it names another path.
//!
//! Each line is `name=value`. A reader skips unknown names. The file has no secret, and no server reads it.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use ottla_config::{LoadedConfig, SettingInfo, Sources, settings};
use ottla_node::object_store;

use super::directory::identity_in;
use super::error::AccessError;

const FILE: &str = "last-start";
const DRAFT: &str = "last-start.new";

/// See the module.
#[derive(Debug)]
pub struct LastStart {
    /// The Raft id of the files. A restore replaces them, and leaves this record behind.
    pub raft_id: u64,
    /// The directory, without symbolic links.
    pub data_dir: PathBuf,
    /// The URL of the object store. It is only compared: a copy must not inherit it.
    pub store: String,
    /// The recorded settings, above the defaults.
    pub settings: LoadedConfig,
}

/// Whether a setting says where the node is, or what its controller keeps. Orders for a single start do not.
pub fn is_recorded(setting: &SettingInfo) -> bool {
    matches!(
        (setting.section, setting.key),
        ("node", "id" | "controllers" | "feature_level_max")
            | ("kafka", "listen" | "advertise" | "offsets_retention")
            | ("controller", "log_file_size" | "snapshot_entries" | "archive_interval")
            | ("rpc" | "admin", "listen" | "advertise")
            | ("sweep" | "merge", _)
    )
}

/// Whether a setting says how the node connects to others. Only connections use its record: a stopped node needs no
/// certificate.
fn is_of_transport(setting: &SettingInfo) -> bool {
    matches!(
        (setting.section, setting.key),
        ("tls" | "rpc", "certificate_file" | "key_file" | "ca_file" | "crl_file")
            | ("tls", "v1_ca_file")
            | ("rpc", "tls" | "allowed_names")
    )
}

/// The environment variable of a setting.
pub fn variable(setting: &SettingInfo) -> String {
    format!("OTTLA__{}__{}", setting.section, setting.key).to_uppercase()
}

/// Records the settings of a controller that has started, and so holds the lock of its data directory.
///
/// # Errors
/// Those of the disk. The earlier record stays then.
pub fn record_start(loaded: &LoadedConfig) -> io::Result<()> {
    let data_dir = loaded.config.node.data_dir.canonicalize()?;
    let identity = identity_in(&data_dir).ok_or(io::ErrorKind::NotFound)?;
    let (store, _) = object_store(&loaded.config, None).map_err(io::Error::other)?;
    let mut text = format!(
        "raft_id={}\ndata_dir={}\nobject_store={store}\n",
        identity.raft_id,
        data_dir.display()
    );
    for one in loaded.effective.iter().filter(|one| is_recorded(one.setting)) {
        text.push_str(&format!("{}={}\n", one.setting.name(), one.value()));
    }
    for one in loaded.effective.iter().filter(|one| is_of_transport(one.setting)) {
        let value = match one.value() {
            value if value.is_empty() => continue,
            // A command has another working directory.
            path if one.setting.key.ends_with("_file") => {
                std::path::absolute(path)?.display().to_string()
            }
            value => value,
        };
        text.push_str(&format!("{}={value}\n", one.setting.name()));
    }
    let mut draft = File::create(data_dir.join(DRAFT))?;
    draft.write_all(text.as_bytes())?;
    draft.sync_all()?;
    fs::rename(data_dir.join(DRAFT), data_dir.join(FILE))?;
    File::open(&data_dir)?.sync_all()
}

impl LastStart {
    /// Reads the record of a data directory, if it has one.
    pub fn read(data_dir: &Path) -> Result<Option<Self>, AccessError> {
        let path = data_dir.join(FILE);
        match fs::read(&path) {
            Ok(bytes) => Self::parse(&String::from_utf8_lossy(&bytes))
                .map(Some)
                .map_err(|reason| AccessError::LastStart(path, reason)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(AccessError::Directory(path, error)),
        }
    }

    fn parse(text: &str) -> Result<Self, String> {
        let values: BTreeMap<&str, &str> =
            text.lines().filter_map(|line| line.split_once('=')).collect();
        let value = |name: &str| values.get(name).copied().ok_or(format!("it lacks {name}"));
        let recorded = settings().filter(|one| is_recorded(one) || is_of_transport(one));
        let environment = recorded.filter_map(|setting| {
            let value = value(&setting.name()).ok().filter(|value| !value.is_empty())?;
            Some((variable(setting).into(), value.into()))
        });
        let sources = Sources { environment: environment.collect(), ..Sources::default() };
        Ok(Self {
            raft_id: value("raft_id")?.parse().map_err(|error| format!("raft_id: {error}"))?,
            data_dir: value("data_dir")?.into(),
            store: value("object_store")?.to_owned(),
            settings: sources.load().map_err(|errors| errors.to_string())?,
        })
    }
}
