//! Secrets from standard input and the terminal.

use std::io::{self, BufRead as _, IsTerminal as _, Read as _};
use std::path::Path;

use console::Term;
use ottla_client::credentials::SecretPrompts;
use ottla_client::credentials::secrets::{STANDARD_INPUT, one_line, read_secret_file};
use ottla_client::failure::Failure;
use ottla_client::limits::CREDENTIAL_FILE_BYTES_MAX;

use crate::deadline::DEADLINE;
use crate::output::printable;

/// The standard input and the terminal of this process.
pub struct TerminalPrompts;

impl SecretPrompts for TerminalPrompts {
    fn read(&self, path: &Path, prompt: &str) -> Result<String, Failure> {
        read_secret(path, prompt)
    }

    fn ask(&self, prompt: &str) -> Option<Result<String, Failure>> {
        has_terminal().then(|| ask(prompt))
    }
}

/// Reads the secret in a file, or the next line of standard input for `-`. A terminal gets the `prompt`.
pub fn read_secret(path: &Path, prompt: &str) -> Result<String, Failure> {
    if path != Path::new(STANDARD_INPUT) {
        return read_secret_file(path);
    }
    if has_terminal() {
        return ask(prompt);
    }
    let (mut line, mut input) = (Vec::new(), io::stdin().lock().take(CREDENTIAL_FILE_BYTES_MAX));
    let read = DEADLINE.excluding(|| input.read_until(b'\n', &mut line));
    let secret = read.map_err(|error| error.to_string()).and_then(|_| one_line(&line));
    secret.map_err(|reason| Failure::new(format!("standard input: {reason}")))
}

/// Whether a person can answer a prompt.
pub fn has_terminal() -> bool {
    io::stdin().is_terminal() && io::stderr().is_terminal()
}

/// Asks on the terminal, without an echo.
pub fn ask(prompt: &str) -> Result<String, Failure> {
    let terminal = Term::stderr();
    let answer = DEADLINE.excluding(|| {
        terminal.write_str(&printable(&format!("{prompt}: ")))?;
        terminal.read_secure_line()
    });
    match answer {
        Ok(secret) if secret.is_empty() => Err(Failure::new("nothing was entered")),
        Ok(secret) => Ok(secret),
        Err(error) => Err(Failure::new(format!("cannot read from the terminal: {error}"))),
    }
}
