//! The files with a command's credentials.

use ottla_client::files::stores::{StorePasswords, as_pem};
use ottla_client::files::{jaas, properties};

use super::{Target, Verdict};

const JKS: &[u8] = include_bytes!("../../../../client/src/files/samples/store.jks");
const PEM: &[u8] = include_bytes!("../../../../client/src/files/samples/plain.pem");
const LOGIN: &str =
    r#"a.ScramLoginModule required username=jörg password="x\"y" tokenauth='true';"#;
const PROPERTIES: &str = "# ö\r\nsecurity.protocol = SSL\nssl.key.password:a\\u00e9\\\n  b\\\\\n";

pub(super) const TARGETS: &[Target] = &[
    Target {
        name: "properties",
        read: read_properties,
        examples: |_| Ok(vec![PROPERTIES.into()]),
        reseal: None,
    },
    Target {
        name: "jaas",
        read: read_login,
        examples: |_| Ok(vec![LOGIN.into(), format!("/* a */ KafkaClient {{ {LOGIN} }};").into()]),
        reseal: None,
    },
    Target {
        name: "key-store",
        read: read_store,
        examples: |_| Ok(vec![JKS.into(), PEM.into()]),
        reseal: None,
    },
];

fn read_login(bytes: &[u8]) -> Verdict {
    let text = str::from_utf8(bytes)?;
    let entry = jaas::entry_of_file(text).transpose()?;
    Ok(jaas::login_options(entry.as_deref().unwrap_or(text)).map(drop)?)
}

fn read_properties(bytes: &[u8]) -> Verdict {
    for line in properties::entries(str::from_utf8(bytes)?) {
        let value = properties::unescaped(&line.raw).ok_or("an invalid escape")?;
        assert_eq!(properties::unescaped(&properties::escaped(&value)), Some(value));
    }
    Ok(())
}

/// Without the store's password, so that its checksum does not hide the parser.
fn read_store(bytes: &[u8]) -> Verdict {
    Ok(as_pem(bytes, StorePasswords { store: None, key: Some("key-secret") }).map(drop)?)
}
