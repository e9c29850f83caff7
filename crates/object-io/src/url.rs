//! Store URLs: `memory:`, `file:///path` (or a plain path), `s3://bucket/prefix`, `az://container/prefix`,
//! `gs://bucket/prefix`.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

use thiserror::Error;

/// The location of a store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StoreUrl {
    /// The memory of this process.
    Memory,
    /// A directory.
    File(PathBuf),
    /// A bucket of an S3 service.
    S3 {
        /// The bucket.
        bucket: String,
        /// The prefix of all keys, without a slash at either end; may be empty.
        prefix: String,
    },
    /// A container of Azure Blob Storage.
    Azure {
        /// The container.
        container: String,
        /// As in a bucket.
        prefix: String,
    },
    /// A bucket of Google Cloud Storage.
    Google {
        /// The bucket.
        bucket: String,
        /// As in S3.
        prefix: String,
    },
}

/// An invalid URL.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error(
    "'{url}' is not an object store URL: {reason} (use file:///absolute/path, a plain path, \
     s3://bucket/prefix, az://container/prefix, gs://bucket/prefix or memory:)"
)]
pub struct UrlError {
    /// The URL.
    pub url: String,
    /// The problem.
    pub reason: &'static str,
}

impl StoreUrl {
    /// The location of a folder in this store. `name` is a valid key.
    pub fn folder(&self, name: &str) -> Self {
        match self {
            Self::Memory => Self::Memory,
            Self::File(path) => Self::File(path.join(name)),
            Self::S3 { bucket, prefix } => {
                Self::S3 { bucket: bucket.clone(), prefix: joined(prefix, name) }
            }
            Self::Azure { container, prefix } => {
                Self::Azure { container: container.clone(), prefix: joined(prefix, name) }
            }
            Self::Google { bucket, prefix } => {
                Self::Google { bucket: bucket.clone(), prefix: joined(prefix, name) }
            }
        }
    }
}

/// Two parts of a path, of which one may be empty.
fn joined(one: &str, other: &str) -> String {
    let separator = if one.is_empty() || other.is_empty() { "" } else { "/" };
    format!("{one}{separator}{other}")
}

/// The bucket and the prefix of a URL without its scheme.
fn bucket_and_prefix(rest: &str) -> Result<(String, String), &'static str> {
    let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
    let prefix = prefix.trim_matches('/');
    if bucket.is_empty() {
        return Err("it names no bucket");
    }
    if !prefix.is_empty() && !is_key(prefix) {
        return Err(
            "a prefix may contain only ASCII letters, digits, '.', '_' and '-' between slashes",
        );
    }
    Ok((bucket.to_owned(), prefix.to_owned()))
}

impl FromStr for StoreUrl {
    type Err = UrlError;

    fn from_str(url: &str) -> Result<Self, UrlError> {
        let refuse = |reason| UrlError { url: url.to_owned(), reason };
        if matches!(url, "memory:" | "memory://") {
            return Ok(Self::Memory);
        }
        if let Some(path) = url.strip_prefix("file://") {
            if !path.starts_with('/') {
                return Err(refuse("a file: URL needs an absolute path after file://"));
            }
            return Ok(Self::File(PathBuf::from(path)));
        }
        if let Some(rest) = url.strip_prefix("s3://") {
            let (bucket, prefix) = bucket_and_prefix(rest).map_err(refuse)?;
            return Ok(Self::S3 { bucket, prefix });
        }
        if let Some(rest) = url.strip_prefix("az://") {
            let (container, prefix) = bucket_and_prefix(rest).map_err(refuse)?;
            return Ok(Self::Azure { container, prefix });
        }
        if let Some(rest) = url.strip_prefix("gs://") {
            let (bucket, prefix) = bucket_and_prefix(rest).map_err(refuse)?;
            return Ok(Self::Google { bucket, prefix });
        }
        if url.is_empty() {
            return Err(refuse("it is empty"));
        }
        if url.contains("://") || url.starts_with("file:") || url.starts_with("memory:") {
            return Err(refuse("unknown scheme"));
        }
        Ok(Self::File(PathBuf::from(url)))
    }
}

impl fmt::Display for StoreUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Memory => f.write_str("memory:"),
            Self::File(path) if path.is_absolute() => write!(f, "file://{}", path.display()),
            Self::File(path) => write!(f, "{}", path.display()),
            Self::S3 { bucket, prefix } => write!(f, "s3://{}", joined(bucket, prefix)),
            Self::Azure { container, prefix } => write!(f, "az://{}", joined(container, prefix)),
            Self::Google { bucket, prefix } => write!(f, "gs://{}", joined(bucket, prefix)),
        }
    }
}

/// Whether every store accepts `key` without encoding.
pub(crate) fn is_key(key: &str) -> bool {
    let part = |part: &str| {
        !part.is_empty()
            && part != "."
            && part != ".."
            && part.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'_' | b'-'))
    };
    key.split('/').all(part)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_are_parsed_and_printed() {
        let s3 = |bucket: &str, prefix: &str| StoreUrl::S3 {
            bucket: bucket.to_owned(),
            prefix: prefix.to_owned(),
        };
        for (url, want, shown) in [
            ("memory:", StoreUrl::Memory, "memory:"),
            ("file:///var/o", StoreUrl::File("/var/o".into()), "file:///var/o"),
            ("./data/objects", StoreUrl::File("./data/objects".into()), "./data/objects"),
            ("s3://b", s3("b", ""), "s3://b"),
            ("s3://b/a/c/", s3("b", "a/c"), "s3://b/a/c"),
            (
                "az://c/a",
                StoreUrl::Azure { container: "c".to_owned(), prefix: "a".to_owned() },
                "az://c/a",
            ),
            (
                "gs://b/a",
                StoreUrl::Google { bucket: "b".to_owned(), prefix: "a".to_owned() },
                "gs://b/a",
            ),
        ] {
            let read: StoreUrl = url.parse().unwrap();
            assert_eq!(read, want);
            assert_eq!(read.to_string(), shown);
        }
    }

    #[test]
    fn a_folder_of_a_store_is_a_store() {
        for (url, folder) in [
            ("memory:", "memory:"),
            ("file:///var/o", "file:///var/o/a/b"),
            ("s3://b", "s3://b/a/b"),
            ("s3://b/prefix/", "s3://b/prefix/a/b"),
            ("az://c", "az://c/a/b"),
            ("gs://b", "gs://b/a/b"),
        ] {
            assert_eq!(url.parse::<StoreUrl>().unwrap().folder("a/b").to_string(), folder);
        }
    }

    #[test]
    fn bad_urls_are_refused_with_the_reason() {
        for url in
            ["", "s3://", "s3:///x", "file://x", "gcs://b", "s3://b/ä", "s3://b/a//b", "file:x"]
        {
            assert!(url.parse::<StoreUrl>().is_err(), "{url}");
        }
    }
}
