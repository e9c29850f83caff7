//! The address of a database and its login, from a URL or keywords and libpq's variables.
//!
//! No error repeats a value: a password that lacks its escapes ends up in any part of a URL.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use std::{fmt, fs};

use percent_encoding::percent_decode_str;

use super::charset::DatabaseCharset;
use super::tls::DatabaseTls;
use crate::error::{OutboxError, OutboxResult};
use crate::limits::CONNECT_TIMEOUT_DEFAULT;

/// The parameters, each with its variable.
const PARAMETERS: [(&str, &str); 15] = [
    ("host", "PGHOST"),
    ("port", "PGPORT"),
    ("user", "PGUSER"),
    ("dbname", "PGDATABASE"),
    ("password", "PGPASSWORD"),
    ("passfile", "PGPASSFILE"),
    ("options", "PGOPTIONS"),
    ("connect_timeout", "PGCONNECT_TIMEOUT"),
    ("sslmode", "PGSSLMODE"),
    ("sslrootcert", "PGSSLROOTCERT"),
    ("sslcert", "PGSSLCERT"),
    ("sslkey", "PGSSLKEY"),
    ("sslcrl", "PGSSLCRL"),
    ("channel_binding", "PGCHANNELBINDING"),
    ("target_session_attrs", "PGTARGETSESSIONATTRS"),
];

/// Parameters that other programs need in the same URL, and that change nothing for a relay.
const IGNORED: [&str; 8] = [
    "application_name",
    "client_encoding",
    "replication",
    "load_balance_hosts",
    "keepalives",
    "keepalives_idle",
    "keepalives_interval",
    "keepalives_count",
];

pub(super) type LibpqParameters = BTreeMap<String, String>;

/// A database, and the way to log in to it. Its texts show no password.
#[derive(Clone)]
pub struct DatabaseAddress {
    pub(super) host: String,
    pub(super) port: u16,
    /// The further hosts, each with its port.
    others: Vec<(String, u16)>,
    /// Whether a host whose transactions are read-only by default is passed over.
    pub(super) needs_writable: bool,
    pub(super) user: String,
    pub(super) database: String,
    password: Option<String>,
    password_file: Option<PathBuf>,
    /// Options for the server process, such as `-c search_path=shop`.
    pub(super) options: String,
    pub(super) timeout: Duration,
    pub(super) tls: DatabaseTls,
    /// The first connection to a database that is not in UTF-8 reads it, for all copies of this address.
    pub(super) charset: Arc<OnceLock<Arc<DatabaseCharset>>>,
}

impl DatabaseAddress {
    /// Reads `postgres://user:password@host:port,host:port/database?name=value`, or `name=value` pairs. `variable` gives the
    /// environment, which supplies what the text lacks.
    ///
    /// # Errors
    /// For an unknown parameter, or an invalid value.
    pub fn parse(text: &str, variable: &dyn Fn(&str) -> Option<String>) -> OutboxResult<Self> {
        let url = ["postgres://", "postgresql://"].iter().find_map(|name| text.strip_prefix(name));
        let mut given = url.map_or_else(|| of_keywords(text), of_url)?;
        given.retain(|name, value| !value.is_empty() && !IGNORED.contains(&name.as_str()));
        check_names(&given)?;
        for (name, variable_name) in PARAMETERS {
            if let Some(value) = variable(variable_name).filter(|value| !value.is_empty()) {
                given.entry(name.to_owned()).or_insert(value);
            }
        }
        let mut others = hosts_of(&given)?;
        let (host, port) = others.remove(0);
        let user = given.remove("user").or_else(|| variable("USER"));
        let user = user.ok_or_else(|| invalid("it names no user, and PGUSER is not set"))?;
        let seconds = given.get("connect_timeout").map_or(Ok(0), |text| text.parse::<u32>());
        let timeout = match seconds.map_err(|_| invalid("connect_timeout is no number"))? {
            0 => CONNECT_TIMEOUT_DEFAULT,
            seconds => Duration::from_secs(seconds.into()),
        };
        let home = variable("HOME").map(PathBuf::from);
        let default_file = home.as_ref().map(|home| home.join(".pgpass"));
        Ok(Self {
            host,
            port,
            others,
            needs_writable: given
                .get("target_session_attrs")
                .is_some_and(|kind| kind == "read-write"),
            database: given.remove("dbname").unwrap_or_else(|| user.clone()),
            user,
            password: given.remove("password"),
            password_file: given.remove("passfile").map(PathBuf::from).or(default_file),
            options: given.remove("options").unwrap_or_default(),
            timeout,
            tls: DatabaseTls::of(&given, home.as_deref())?,
            charset: Arc::default(),
        })
    }

    pub(crate) fn has_several_hosts(&self) -> bool {
        !self.others.is_empty()
    }

    /// An address for each host.
    pub(crate) fn hosts(&self) -> impl Iterator<Item = Self> {
        let hosts = std::iter::once((self.host.clone(), self.port)).chain(self.others.clone());
        hosts.map(|(host, port)| Self { host, port, others: Vec::new(), ..self.clone() })
    }

    pub(crate) fn is_same_host(&self, other: &Self) -> bool {
        self.host == other.host && self.port == other.port
    }

    /// The encoding from which the connections convert; `None` if they need not.
    pub(crate) fn charset(&self) -> Option<&DatabaseCharset> {
        self.charset.get().map(|charset| &**charset)
    }

    /// The password. Its file is read for each login, so it can be renewed.
    pub(super) fn password(&self) -> Option<String> {
        let of_file = || self.password_in(&fs::read_to_string(self.password_file.as_ref()?).ok()?);
        self.password.clone().or_else(of_file)
    }

    /// Finds the first matching line of `host:port:database:user:password`.
    fn password_in(&self, file: &str) -> Option<String> {
        let port = self.port.to_string();
        let wanted = [&self.host, &port, &self.database, &self.user];
        file.lines().filter(|line| !line.starts_with('#')).find_map(|line| {
            let mut fields = vec![String::new()];
            let mut letters = line.chars();
            while let Some(letter) = letters.next() {
                match letter {
                    ':' => fields.push(String::new()),
                    '\\' => fields.last_mut()?.push(letters.next().unwrap_or('\\')),
                    _ => fields.last_mut()?.push(letter),
                }
            }
            let is_match =
                fields.iter().zip(wanted).all(|(field, own)| field == "*" || field == own);
            fields.into_iter().nth(wanted.len()).filter(|_| is_match)
        })
    }
}

impl fmt::Display for DatabaseAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "database {} at {}:{}", self.database, self.host, self.port)?;
        self.others.iter().try_for_each(|(host, port)| write!(f, ",{host}:{port}"))
    }
}

impl fmt::Debug for DatabaseAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

pub(super) fn invalid(reason: &str) -> OutboxError {
    OutboxError::usage(format!(
        "--database: {reason}; its form is postgres://USER@HOST:PORT/DATABASE?sslmode=verify-full, \
         with special characters as %XX"
    ))
}

/// At least one host. As in libpq, one port counts for all hosts, and an empty item is the default.
fn hosts_of(given: &LibpqParameters) -> OutboxResult<Vec<(String, u16)>> {
    let list = |name: &str, default: &'static str| -> Vec<&str> {
        let items = given.get(name).map_or("", String::as_str).split(',');
        items.map(|item| if item.is_empty() { default } else { item }).collect()
    };
    let hosts = list("host", "localhost");
    let ports = list("port", "5432");
    if ports.len() != 1 && ports.len() != hosts.len() {
        return Err(invalid("it takes one port, or one for each host"));
    }
    let server = |(host, port): (&&str, &&str)| {
        if host.starts_with(['/', '@']) {
            return Err(invalid("it takes TCP hosts, and no Unix socket"));
        }
        let port = port.parse().map_err(|_| invalid("the port is no number up to 65535"))?;
        Ok(((*host).to_owned(), port))
    };
    hosts.iter().zip(ports.iter().cycle()).map(server).collect()
}

/// Splits `host:port` or `[host]:port`. The port may be missing.
fn split_port(server: &str) -> (&str, &str) {
    match server.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        Some((host, rest)) => (host, rest.strip_prefix(':').unwrap_or(rest)),
        None => server.rsplit_once(':').unwrap_or((server, "")),
    }
}

fn check_names(given: &LibpqParameters) -> OutboxResult<()> {
    let known = PARAMETERS.map(|(name, _)| name);
    let Some(unknown) = given.keys().find(|name| !known.contains(&name.as_str())) else {
        return Ok(());
    };
    let is_word = unknown.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_');
    let shown = if is_word { unknown } else { "a parameter" };
    Err(invalid(&format!("{shown} is none of {}", known.join(", "))))
}

/// Reads a URL behind its scheme.
fn of_url(url: &str) -> OutboxResult<LibpqParameters> {
    let (rest, query) = url.split_once('?').unwrap_or((url, ""));
    let (login, rest) = rest.rsplit_once('@').unwrap_or(("", rest));
    let (user, password) = login.split_once(':').unwrap_or((login, ""));
    let (servers, database) = rest.split_once('/').unwrap_or((rest, ""));
    let (hosts, ports): (Vec<&str>, Vec<&str>) = servers.split(',').map(split_port).unzip();
    let host = hosts.join(",");
    // Without any port, PGPORT counts.
    let port = if ports.concat().is_empty() { String::new() } else { ports.join(",") };
    let mut pairs = vec![
        ("user", user),
        ("password", password),
        ("host", host.as_str()),
        ("port", port.as_str()),
        ("dbname", database),
    ];
    for pair in query.split('&').filter(|pair| !pair.is_empty()) {
        pairs.push(pair.split_once('=').ok_or_else(|| invalid("a parameter lacks its ="))?);
    }
    let decode = |(name, value): (&str, &str)| {
        let value =
            percent_decode_str(value).decode_utf8().ok().filter(|text| !text.contains('\0'));
        Ok((name.to_owned(), value.ok_or_else(|| invalid("a value is no text"))?.into_owned()))
    };
    pairs.into_iter().map(decode).collect()
}

/// Reads `name=value name='a value'`.
fn of_keywords(text: &str) -> OutboxResult<LibpqParameters> {
    let mut given = LibpqParameters::new();
    let mut rest = text.trim_start();
    while !rest.is_empty() {
        let (name, after) = rest.split_once('=').ok_or_else(|| invalid("it is no URL"))?;
        let after = after.trim_start();
        let quoted = after.strip_prefix('\'');
        let mut letters = quoted.unwrap_or(after).chars();
        let mut value = String::new();
        loop {
            match (letters.next(), quoted) {
                (Some('\\'), _) => value.extend(letters.next()),
                (Some('\''), Some(_)) | (None, None) => break,
                (Some(letter), None) if letter.is_whitespace() => break,
                (Some(letter), _) => value.push(letter),
                (None, Some(_)) => return Err(invalid("a quote is not closed")),
            }
        }
        given.insert(name.trim_end().to_owned(), value);
        rest = letters.as_str().trim_start();
    }
    Ok(given)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> OutboxResult<DatabaseAddress> {
        let variables = [("PGUSER", "relay"), ("PGPORT", "6000"), ("PGPASSWORD", "inherited")];
        let variables = BTreeMap::from(variables);
        DatabaseAddress::parse(text, &|name| variables.get(name).map(|value| value.to_string()))
    }

    #[test]
    fn the_text_precedes_the_variables() {
        for (text, expected) in [
            ("", "relay:inherited database relay at localhost:6000"),
            ("postgres://a:p%40/@x@db:1/shop", "a:p@/@x database shop at db:1"),
            ("postgresql://[::1]:2?dbname=a%20b", "relay:inherited database a b at ::1:2"),
            ("postgres://a:1,[::1],c:3/d", "relay:inherited database d at a:1,::1:5432,c:3"),
            ("postgres://a,b/d", "relay:inherited database d at a:6000,b:6000"),
            ("host=a,b port=1,2 dbname=d", "relay:inherited database d at a:1,b:2"),
            (r"host = db password='a \' b' user=c", "c:a ' b database c at db:6000"),
        ] {
            let address = parse(text).unwrap();
            let password = address.password().unwrap();
            assert_eq!(format!("{}:{password} {address:?}", address.user), expected);
        }
    }

    #[test]
    fn no_error_shows_the_password() {
        for text in [
            "postgres://a:secret?x@db/shop",
            "postgres://a:1?secret@db/shop?sslmode=require",
            "postgres://a:secret/shop",
            "postgres://a:secret@db/shop?sslmode=secret",
            "postgres://a:secret@one,two/shop?port=1,2,3",
            "mysql://a:secret@db/shop?a=b",
            "password='secret",
        ] {
            let error = parse(text).unwrap_err().to_string();
            assert!(error.starts_with("--database: ") && !error.contains("secret"), "{error}");
        }
    }

    #[test]
    fn the_first_matching_line_of_the_password_file_counts() {
        let file = "# a:b\ndb:1:*:*:port\ndb\n*:6000:shop:relay:a\\:b\n*:*:*:*:any";
        assert_eq!(parse("postgres://db/shop").unwrap().password_in(file).unwrap(), "a:b");
        assert_eq!(parse("postgres://db/other").unwrap().password_in(file).unwrap(), "any");
    }
}
