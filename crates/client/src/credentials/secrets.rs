//! Secrets in files.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use ottla_model::{decode_text, printable};

use crate::failure::Failure;
use crate::limits::CREDENTIAL_FILE_BYTES_MAX;

/// The name of standard input in place of a file.
pub const STANDARD_INPUT: &str = "-";

/// An error about a file.
pub fn file_failure(path: &Path, reason: impl std::fmt::Display) -> Failure {
    Failure::new(printable(&format!("{}: {reason}", path.display())))
}

/// Reads a file of credentials, which may be a pipe.
pub fn read_small(path: &Path) -> Result<Vec<u8>, Failure> {
    let mut bytes = Vec::new();
    let read = File::open(path)
        .and_then(|file| file.take(CREDENTIAL_FILE_BYTES_MAX + 1).read_to_end(&mut bytes));
    match read {
        Ok(count) if count as u64 <= CREDENTIAL_FILE_BYTES_MAX => Ok(bytes),
        Ok(_) => Err(file_failure(path, "the file is too large for credentials")),
        Err(error) => Err(file_failure(path, format!("cannot read the file: {error}"))),
    }
}

/// Reads the secret in a file.
pub fn read_secret_file(path: &Path) -> Result<String, Failure> {
    one_line(&read_small(path)?).map_err(|reason| file_failure(path, reason))
}

/// The secret without the line ends that editors add. Spaces are part of it.
pub fn one_line(bytes: &[u8]) -> Result<String, String> {
    let text = decode_text(bytes).map_err(|_| "the secret is not UTF-8 text")?;
    match text.trim_matches(['\r', '\n']) {
        "" => Err("the secret is empty".to_owned()),
        line if line.contains('\n') => Err("expected one line with nothing but the secret".into()),
        line => Ok(line.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_loses_its_line_end_and_byte_order_mark_but_no_space() {
        for bytes in [&b" a b "[..], b" a b \r\n\r\n", b"\xef\xbb\xbf a b \n"] {
            assert_eq!(one_line(bytes).unwrap(), " a b ");
        }
        assert_eq!(one_line(b"\xff\xfea\0\r\0\n\0").unwrap(), "a");
        assert!([&b"\n"[..], b"user\nsecret\n"].iter().all(|bytes| one_line(bytes).is_err()));
    }
}
