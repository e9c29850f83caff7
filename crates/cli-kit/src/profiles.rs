//! Named profiles: one properties file for each, which only its owner can read.

use std::fs::{self, DirBuilder, OpenOptions};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use ottla_client::credentials::ClientOptions;
use ottla_client::credentials::secrets::file_failure;
use ottla_client::failure::{Failure, FailureKind};
use ottla_client::limits::PROFILE_NAME_BYTES_MAX;

use crate::output::{print_error, printable, quoted};

const EXTENSION: &str = ".properties";

/// The file with the name of the current profile.
const CURRENT: &str = "current";

/// The directory of a user's profiles.
pub struct ProfileStore(PathBuf);

impl ProfileStore {
    /// The profiles of this process's user.
    ///
    /// # Errors
    /// Without a home directory.
    pub fn of_user() -> Result<Self, Failure> {
        let variable =
            |name| std::env::var_os(name).map(PathBuf::from).filter(|it| it.is_absolute());
        let base = variable("XDG_CONFIG_HOME").or_else(|| Some(variable("HOME")?.join(".config")));
        let base = base.ok_or_else(|| Failure::new("profiles need HOME or XDG_CONFIG_HOME"))?;
        Ok(Self(base.join("ottla/profiles")))
    }

    /// The file of a profile.
    ///
    /// # Errors
    /// For an invalid name.
    pub fn path(&self, name: &str) -> Result<PathBuf, Failure> {
        match is_name(name) {
            true => Ok(self.0.join(format!("{name}{EXTENSION}"))),
            false => Err(Failure::of_usage(&format!(
                "invalid profile name; use up to {PROFILE_NAME_BYTES_MAX} ASCII letters, digits, \
                 '.', '_' and '-', beginning with a letter or a digit"
            ))),
        }
    }

    /// All names, in order.
    pub fn names(&self) -> Result<Vec<String>, Failure> {
        let files = match fs::read_dir(&self.0) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
            files => files.map_err(|error| file_failure(&self.0, error))?,
        };
        let name = |file: fs::DirEntry| {
            Some(file.file_name().to_str()?.strip_suffix(EXTENSION)?.to_owned())
        };
        let mut names: Vec<_> = files.flatten().filter_map(name).filter(|it| is_name(it)).collect();
        names.sort();
        Ok(names)
    }

    /// Reads a profile.
    ///
    /// # Errors
    /// When it is missing or invalid.
    pub fn read(&self, name: &str) -> Result<ClientOptions, Failure> {
        let path = self.path(name)?;
        let mode = fs::metadata(&path).map_err(|error| missing(name, &path, &error))?.permissions();
        let options = ClientOptions::read(&path)?;
        if options.has_secret() && mode.mode() & 0o077 != 0 {
            let file = quoted(&path.to_string_lossy());
            print_error(&format!("warning: others can read this profile; run `chmod 600 {file}`"));
        }
        Ok(options)
    }

    /// Creates or replaces a profile.
    pub fn write(&self, name: &str, options: &ClientOptions) -> Result<(), Failure> {
        self.replace(&self.path(name)?, &options.to_file())
    }

    /// Deletes a profile.
    pub fn delete(&self, name: &str) -> Result<(), Failure> {
        let path = self.path(name)?;
        if self.current().as_deref() == Some(name) {
            self.set_current(None)?;
        }
        fs::remove_file(&path).map_err(|error| missing(name, &path, &error))
    }

    /// The profile of commands without a target. A home directory that cannot be read has none.
    pub fn current(&self) -> Option<String> {
        let name = fs::read_to_string(self.0.join(CURRENT)).ok()?;
        Some(name.trim().to_owned()).filter(|name| !name.is_empty())
    }

    /// Sets or clears the current profile.
    pub fn set_current(&self, name: Option<&str>) -> Result<(), Failure> {
        self.replace(&self.0.join(CURRENT), &format!("{}\n", name.unwrap_or_default()))
    }

    /// Writes a whole file or nothing. It is private from its first byte.
    fn replace(&self, path: &Path, text: &str) -> Result<(), Failure> {
        let draft = self.0.join(format!(".draft-{}", std::process::id()));
        let written = (|| {
            DirBuilder::new().recursive(true).mode(0o700).create(&self.0)?;
            let mut file =
                OpenOptions::new().write(true).create_new(true).mode(0o600).open(&draft)?;
            file.write_all(text.as_bytes())?;
            file.sync_all()?;
            fs::rename(&draft, path)
        })();
        written.map_err(|error| {
            let _ = fs::remove_file(&draft);
            file_failure(path, format!("cannot write the file: {error}"))
        })
    }
}

fn is_name(name: &str) -> bool {
    name.len() <= PROFILE_NAME_BYTES_MAX
        && name.starts_with(|first: char| first.is_ascii_alphanumeric())
        && name.chars().all(|one| one.is_ascii_alphanumeric() || "._-".contains(one))
}

fn missing(name: &str, path: &Path, error: &io::Error) -> Failure {
    if error.kind() != ErrorKind::NotFound {
        return file_failure(path, error);
    }
    let reason = format!("profile {} does not exist; see `ottla profile list`", printable(name));
    Failure::new(reason).with_kind(FailureKind::NotFound)
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_client::credentials::ClientProperty;

    #[test]
    fn a_profile_is_private_has_absolute_paths_and_stays_in_its_directory() {
        let home = tempfile::tempdir().unwrap();
        let store = ProfileStore(home.path().join("profiles"));
        let options = ClientOptions::parse("pass=hush\ntls.ca=ca.pem").unwrap();
        store.write("prod", &options).unwrap();
        store.set_current(Some("prod")).unwrap();
        let mode = |path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
        assert_eq!([store.0.clone(), store.path("prod").unwrap()].map(mode), [0o700, 0o600]);
        assert!(store.read("prod").unwrap().path(ClientProperty::Trust).unwrap().is_absolute());
        assert_eq!(store.names().unwrap(), ["prod"]);
        assert!(["../a", "a/b", "", ".a"].iter().all(|name| store.write(name, &options).is_err()));
        store.delete("prod").unwrap();
        assert!(store.current().is_none() && store.read("prod").unwrap_err().is_not_found());
    }
}
