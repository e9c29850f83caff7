//! The file of `--command-config`, as the application beside the command has it: properties, or a JAAS file.
//!
//! Keys without a prefix are the strongest, then those of a framework. The keys of one of its clients (admin, consumer,
//! producer) count only if the others have no login, so that two identities never mix.

use std::collections::BTreeMap;
use std::path::Path;

use crate::files::jaas;
use crate::files::placeholders::expanded;
use crate::files::prefixes::{CLIENT_ROLES, PrefixedKey};
use crate::files::properties::{self, PropertyLine};
use ottla_model::{decode_text, printable};

use super::keys::{ClientProperty, ClientValueKind};
use super::options::ClientOptions;
use super::secrets::{read_secret_file, read_small};
use crate::failure::Failure;

const JAAS: &str = "sasl.jaas.config";

/// Names whose values have no escapes, because only librdkafka's tools read them.
const WITHOUT_ESCAPES: [&str; 2] = ["sasl.username", "sasl.password"];

/// Kafka's config providers: the usual name, and the end of the class.
const PROVIDERS: [(&str, &str); 3] = [
    ("env", ".EnvVarConfigProvider"),
    ("file", ".FileConfigProvider"),
    ("directory", ".DirectoryConfigProvider"),
];

impl ClientOptions {
    /// Reads a properties file or a JAAS file.
    ///
    /// # Errors
    /// One line with the file, and the line in it.
    pub fn read(path: &Path) -> Result<Self, Failure> {
        Self::parse(&read_text(path)?)
            .map_err(|reason| Failure::new(printable(&format!("{}, {reason}", path.display()))))
    }

    /// Reads the text of such a file. Keys that do not concern the connection are ignored.
    pub fn parse(text: &str) -> Result<Self, String> {
        parse_with(text, &|name| std::env::var(name).ok())
    }

    /// Whether the options decide how the client logs in.
    fn has_login(&self) -> bool {
        use ClientProperty::{
            Certificate, CertificatePem, KeyStore, Token, TokenFile, TokenUrl, User,
        };
        let protocol = self.get(ClientProperty::Protocol).unwrap_or_default().to_ascii_uppercase();
        let has_any = |keys: &[ClientProperty]| keys.iter().any(|key| self.get(*key).is_some());
        protocol == "PLAINTEXT"
            || has_any(&[User, Token, TokenFile, TokenUrl])
            || (!protocol.starts_with("SASL") && has_any(&[KeyStore, Certificate, CertificatePem]))
    }
}

fn read_text(path: &Path) -> Result<String, Failure> {
    let bytes = read_small(path)?;
    // Java reads these files as ISO 8859-1.
    Ok(decode_text(&bytes).unwrap_or_else(|_| bytes.iter().copied().map(char::from).collect()))
}

fn parse_with(
    text: &str,
    variable: &dyn Fn(&str) -> Option<String>,
) -> Result<ClientOptions, String> {
    if let Some(entry) = jaas::entry_of_file(text) {
        let file = PropertiesFile { lines: Vec::new(), variable };
        let mut options = ClientOptions::default();
        // Java takes any other placeholder of a JAAS file for a system property.
        let resolve = |inner: &str| match file.resolve(inner, false)? {
            None => Err("it has a placeholder of a Java property; write ${env:NAME}".to_owned()),
            value => Ok(value),
        };
        let entry = entry.and_then(|entry| expanded(&entry, false, resolve));
        let added = entry.and_then(|entry| options.add(JAAS, &format!("{entry} ")));
        return added.map(|_| options).map_err(|reason| format!("a JAAS file: {reason}"));
    }
    let file = PropertiesFile { lines: properties::entries(text), variable };
    if let Some(line) = file.lines.iter().find(|line| line.key == "spring" && line.raw.is_empty()) {
        return Err(format!(
            "line {}: this is Spring's YAML; write its keys as properties, such as \
             spring.kafka.bootstrap-servers=HOST:PORT",
            line.number
        ));
    }
    let mut plain = Vec::new();
    let mut prefixed: BTreeMap<Option<&str>, Vec<_>> = BTreeMap::new();
    for line in &file.lines {
        let name = line.key.to_ascii_lowercase().replace(['_', '-'], ".");
        let key = PrefixedKey::of(&name);
        if is_known(&name) {
            plain.push((line, PrefixedKey { name, role: None, is_spring: false }));
        } else if is_known(&key.name) {
            prefixed.entry(key.role).or_default().push((line, key));
        }
    }
    let mut options = file.options(&plain)?;
    if let Some(common) = prefixed.get(&None).filter(|_| !options.has_login()) {
        options = file.options(common)?.below(&options);
    }
    let mut without_login = None;
    for lines in CLIENT_ROLES.iter().filter_map(|role| prefixed.get(&Some(*role))) {
        if options.has_login() {
            break;
        }
        let of_role = file.options(lines)?.below(&options);
        match of_role.has_login() {
            true => return Ok(of_role),
            false => without_login = without_login.or(Some(of_role)),
        }
    }
    Ok(without_login.unwrap_or(options))
}

fn is_known(name: &str) -> bool {
    name == JAAS || ClientProperty::of_name(name).is_some()
}

/// The entries of a file, and the sources of their placeholders.
struct PropertiesFile<'a> {
    lines: Vec<PropertyLine>,
    variable: &'a dyn Fn(&str) -> Option<String>,
}

impl PropertiesFile<'_> {
    fn options(&self, lines: &[(&PropertyLine, PrefixedKey)]) -> Result<ClientOptions, String> {
        let mut options = ClientOptions::default();
        for (line, key) in lines {
            let added = self.value(line, key).and_then(|value| options.add(&key.name, &value));
            added.map_err(|reason| format!("line {}: {reason}", line.number))?;
        }
        Ok(options)
    }

    fn value(&self, line: &PropertyLine, key: &PrefixedKey) -> Result<String, String> {
        let has_escapes = !WITHOUT_ESCAPES.contains(&line.key.as_str());
        let value =
            expanded(line.raw.trim(), has_escapes, |inner| self.resolve(inner, key.is_spring))?;
        let kind = ClientProperty::of_name(&key.name).map(ClientProperty::kind);
        if !key.is_spring || kind != Some(ClientValueKind::Path) {
            return Ok(value);
        }
        if value.starts_with("classpath:") {
            return Err(
                "Spring's classpath: leads into the application; write the file's path".into()
            );
        }
        let path = value.strip_prefix("file://").or(value.strip_prefix("file:"));
        Ok(path.unwrap_or(&value).to_owned())
    }

    /// The value of the text between `${` and `}`. `None`: it is a part of the value, as in a password.
    fn resolve(&self, inner: &str, is_spring: bool) -> Result<Option<String>, String> {
        let (first, rest) =
            inner.split_once(':').map_or((inner, None), |(first, rest)| (first, Some(rest)));
        let is_word = |letter: char| letter.is_ascii_alphanumeric() || "._-".contains(letter);
        let is_short = first.len() < 3 && self.provider(first).is_none() && !is_spring;
        if is_short || first.is_empty() || !first.chars().all(is_word) {
            return Ok(None);
        }
        let value = match (self.provider(first), rest) {
            (Some(provider), Some(rest)) => self.provided(provider, rest)?,
            _ if is_spring => {
                let variable = (self.variable)(first);
                let value =
                    variable.or_else(|| property(&self.lines, first)).or(rest.map(str::to_owned));
                let value = value.ok_or_else(|| {
                    format!("Spring's placeholder {first} has no value; set that variable")
                })?;
                if value.contains("${") || inner.contains("${") {
                    return Err(format!(
                        "Spring's placeholder {first} has another in it; write ${{env:NAME}}"
                    ));
                }
                value
            }
            (_, Some(_)) if first.starts_with(|letter: char| letter.is_ascii_lowercase()) => {
                return Err("the value has a placeholder of an unsupported config provider; use \
                            ${env:NAME}, ${file:PATH:KEY} or ${directory:PATH:FILE}"
                    .to_owned());
            }
            _ => return Ok(None),
        };
        Ok(Some(value))
    }

    /// The usual name of a provider. Its class decides, if the file names one.
    fn provider(&self, name: &str) -> Option<&'static str> {
        let class = property(&self.lines, &format!("config.providers.{name}.class"));
        let is_meant = |(usual, end): &(&str, &str)| match &class {
            Some(class) => class.ends_with(end),
            None => name == *usual || (name, *usual) == ("dir", "directory"),
        };
        PROVIDERS.into_iter().find(is_meant).map(|(usual, _)| usual)
    }

    fn provided(&self, provider: &str, place: &str) -> Result<String, String> {
        let (path, key) = place.rsplit_once(':').unwrap_or(("", place));
        match provider {
            "env" => (self.variable)(key)
                .ok_or_else(|| format!("the variable {key} of ${{env:…}} is not set")),
            _ if path.is_empty() => Err(format!("expected ${{{provider}:PATH:KEY}}")),
            "file" => {
                let text = read_text(Path::new(path)).map_err(|failure| failure.to_string())?;
                property(&properties::entries(&text), key)
                    .ok_or_else(|| format!("{path} has no key {key}"))
            }
            _ => {
                read_secret_file(&Path::new(path).join(key)).map_err(|failure| failure.to_string())
            }
        }
    }
}

/// The last value of a key.
fn property(lines: &[PropertyLine], key: &str) -> Option<String> {
    properties::unescaped(lines.iter().rfind(|line| line.key == key)?.raw.trim())
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOGIN: &str = "a.ScramLoginModule required username=al password=\"hush\";";

    fn parsed(text: &str) -> Result<ClientOptions, String> {
        parse_with(text, &|name| (name == "SECRET").then(|| "hush".to_owned()))
    }

    #[test]
    fn every_kind_of_file_gives_the_same_login() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("keys"), "a=1\nb=hush\n").unwrap();
        std::fs::write(folder.path().join("one"), "hush\n").unwrap();
        let folder = folder.path().display();
        let other = LOGIN.replace("=al", "=bo");
        for text in [
            format!("// it's\nClient {{ a.B required b=\"}}\"; }};\n/* a */ KafkaClient {{\n{LOGIN}\n}};"),
            LOGIN.to_owned(),
            format!("producer.sasl.jaas.config={other}\nconsumer.override.sasl.jaas.config={LOGIN}"),
            format!("sasl.jaas.config={LOGIN}\nadmin.sasl.jaas.config=Krb5LoginModule required;"),
            format!("spring.kafka.properties[sasl.jaas.config]={LOGIN}\nspring.kafka.admin.fail-fast=a"),
            format!("spring.kafka.producer.properties.sasl.jaas.config={}", LOGIN.replace("hush", "${SECRET}")),
            "spring.kafka.jaas.options.username=${NAME:al}\nspring.kafka.jaas.options.password=${a.b}\na.b=hush".into(),
            format!("mp.messaging.connector.smallrye-kafka.sasl.jaas.config={LOGIN}"),
            format!("config.providers=env\nsasl.jaas.config={}", LOGIN.replace("hush", "${env:SECRET}")),
            "config.providers.e.class=a.EnvVarConfigProvider\nuser=al\npass=${e:SECRET}\nacks=${env:NONE}".into(),
            format!("user=al\npass=${{file:{folder}/keys:b}}"),
            format!("sasl.username=al\nsasl.password=${{dir:{folder}:one}}"),
        ] {
            assert!(parsed(&text) == parsed("user=al\npass=hush"), "{text}: {:?}", parsed(&text));
        }
        let spring =
            "spring.kafka.bootstrap-servers=a:1\nspring.kafka.ssl.trust-store-location=file:/ca";
        assert!(parsed(spring) == parsed("brokers=a:1\ntls.ca=/ca"));
    }

    #[test]
    fn an_error_names_what_the_file_has_and_no_secret() {
        for (text, reason) in [
            (&*format!("KafkaServer {{ {LOGIN} }};"), "a JAAS file: it has no section KafkaClient"),
            ("KafkaClient { a.Krb5LoginModule required a=hush; };", "not supported"),
            (&*LOGIN.replace("hush", "${P}"), "a Java property"),
            ("spring.kafka.bootstrap-servers=${B}", "Spring's placeholder B"),
            ("\npass=${env:NONE}", "line 2: the variable NONE"),
            ("pass=${vault:hush:a}", "unsupported config provider"),
            ("spring.kafka.bootstrap-servers=${BROKERS}", "Spring's placeholder BROKERS"),
            ("spring.kafka.ssl.key-store-location=classpath:a", "classpath"),
            ("spring:\n  kafka:\n    bootstrap-servers: a", "Spring's YAML"),
        ] {
            let error = parsed(text).unwrap_err();
            assert!(error.contains(reason) && !error.contains("hush"), "{text}: {error}");
        }
    }

    #[test]
    fn a_password_with_the_marks_of_a_placeholder_survives_its_profile() {
        let mut options = parsed("user=a${b}${x+y}${UPPER}").unwrap();
        assert_eq!(options.get(ClientProperty::User), Some("a${b}${x+y}${UPPER}"));
        options.set(ClientProperty::Password, "${env:SECRET}");
        assert!(parsed(&options.to_file()).unwrap() == options);
    }
}
