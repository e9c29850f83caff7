//! The messages of SASL, tokens and their keys, and the rules for the subjects of certificates.

use std::time::Duration;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use ottla_model::TimestampMs;
use ottla_sasl::{
    BearerMessage, ClientCredentials, Jwt, OauthOptions, PlainMessage, ScramClientFinal,
    ScramClientFirst, ScramServerFirst, SigningKeys,
};
use ottla_tls::PrincipalRules;
use ottla_wire::frame::FrameReader;
use tokio::runtime;

use super::{Inputs, Target, Verdict};

/// Keys, and tokens that they have signed.
const KEYS: &str = include_str!("../../../../sasl/src/tests/keys.json");
const TOKENS: &str = include_str!("../../../../sasl/src/tests/tokens.txt");

const fn target(
    name: &'static str,
    read: fn(&[u8]) -> Verdict,
    examples: fn(&ottla_env::Random) -> Inputs,
) -> Target {
    Target { name, read, examples, reseal: None }
}

pub(super) const TARGETS: &[Target] = &[
    target("login-frames", read_frames, |_| texts(["\0\0\0\0\0\0\0\x01\x01\0\0\0\x04\0a\0b"])),
    target(
        "sasl-plain",
        |bytes| Ok(PlainMessage::parse(bytes).map(drop)?),
        |_| texts(["\0alice\0secret", "jörg\0jörg\0ß"]),
    ),
    target(
        "scram-client-first",
        |bytes| Ok(ScramClientFirst::parse(bytes).map(drop)?),
        |_| texts(["n,,n=alice,r=abc", "y,a=ö=2C=3D,n=ö=2C=3D,r=abc,tokenauth=true,lc=1"]),
    ),
    target(
        "scram-server-first",
        |bytes| Ok(ScramServerFirst::parse(str::from_utf8(bytes)?).map(drop).ok_or("invalid")?),
        |_| texts(["r=abcdef,s=c2FsdA==,i=4096,x=ö"]),
    ),
    target(
        "scram-client-final",
        |bytes| Ok(ScramClientFinal::parse(bytes).map(drop)?),
        |_| texts(["c=biws,r=abcdef,lc=ö,p=cHJvb2Y="]),
    ),
    target(
        "oauthbearer",
        |bytes| Ok(BearerMessage::parse(bytes).map(drop)?),
        |_| texts(["n,a=jörg,\x01auth=Bearer a.b.c\x01cluster=1\x01\x01"]),
    ),
    target(
        "http-credentials",
        |bytes| Ok(ClientCredentials::of_http_header(str::from_utf8(bytes)?).map(drop)?),
        |_| texts(["Basic YWxpY2U6c2VjcmV0", "Bearer a.b.c"]),
    ),
    target(
        "jwt",
        |bytes| check(KEYS.as_bytes(), str::from_utf8(bytes)?),
        |_| texts(TOKENS.lines()),
    ),
    target("jwt-json", read_claims, |_| {
        texts([concat!(
            r#"{"alg":"RS256","kid":"r"}"#,
            "\n",
            r#"{"iss":"https://issuer.example","aud":["kafka"],"sub":"jörg","nbf":0,"exp":1.5e9}"#
        )])
    }),
    target(
        "jwks",
        |bytes| TOKENS.lines().try_for_each(|token| check(bytes, token)),
        |_| texts([KEYS]),
    ),
    target("principal-rules", read_rules, |_| {
        texts([
            "RULE:^CN=(.*?),OU=(.*)$/$1@$2/L,RULE:^CN=([a-z\\/]+)$/$1/U,DEFAULT\nCN=Jörg,OU=ops",
        ])
    }),
];

fn texts<'a>(texts: impl IntoIterator<Item = &'a str>) -> Inputs {
    Ok(texts.into_iter().map(Vec::from).collect())
}

fn read_frames(bytes: &[u8]) -> Verdict {
    runtime::Builder::new_current_thread().build()?.block_on(async {
        let mut reader = FrameReader::new(bytes);
        while reader.short_frame(8 << 10).await?.is_some() {}
        Ok(())
    })
}

fn check(keys: &[u8], token: &str) -> Verdict {
    let (keys, token) = (SigningKeys::parse(keys).ok_or("no JWKS")?, Jwt::parse(token)?);
    token.login(&issuer(), TimestampMs(0))?;
    Ok(keys.has_signed(&token).then_some(()).ok_or("a wrong signature")?)
}

/// The header and the claims of a token, in two lines: damage to base 64 rarely leaves JSON.
fn read_claims(bytes: &[u8]) -> Verdict {
    let parts = bytes.splitn(2, |byte| *byte == b'\n');
    let token: String = parts.map(|part| BASE64_URL_SAFE_NO_PAD.encode(part) + ".").collect();
    Ok(Jwt::parse(&token)?.login(&issuer(), TimestampMs(0)).map(drop)?)
}

fn issuer() -> OauthOptions {
    OauthOptions {
        jwks_url: String::new(),
        issuer: "https://issuer.example".to_owned(),
        audiences: vec!["kafka".to_owned()],
        principal_claim: "sub".to_owned(),
        groups_claim: Some("access.roles".to_owned()),
        refresh_interval: Duration::MAX,
        ..OauthOptions::default()
    }
}

/// Rules and a subject, in two lines.
fn read_rules(bytes: &[u8]) -> Verdict {
    let (rules, subject) = str::from_utf8(bytes)?.rsplit_once('\n').ok_or("no subject")?;
    Ok(rules.parse::<PrincipalRules>()?.principal(subject).map(drop).ok_or("no rule applies")?)
}
