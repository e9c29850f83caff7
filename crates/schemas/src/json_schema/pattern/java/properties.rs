//! The names that Java knows in `\p{…}`.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use super::classes::NO_CHARACTER;
use crate::SchemaError;
use crate::json_schema::pattern::invalid;

/// Each POSIX class, with its ASCII members and its members in all of Unicode.
const POSIX_CLASSES: [[&str; 3]; 13] = [
    ["Lower", "a-z", r"\p{Lowercase}"],
    ["Upper", "A-Z", r"\p{Uppercase}"],
    ["ASCII", r"\x00-\x7f", r"\x00-\x7f"],
    ["Alpha", "A-Za-z", r"\p{Alphabetic}"],
    ["Digit", "0-9", r"\p{Nd}"],
    ["Alnum", "0-9A-Za-z", r"\p{Alphabetic}\p{Nd}"],
    ["Punct", r"!-/:-@\[-`\{-\~", r"\p{P}"],
    ["Graph", r"!-\~", r"[^\p{White_Space}\p{gc=Cc}\p{gc=Cn}]"],
    ["Print", r" -\~", r"[^\p{Zl}\p{Zp}\p{gc=Cc}\p{gc=Cn}]"],
    ["Blank", r" \t", r"\p{Zs}\t"],
    ["Cntrl", r"\x00-\x1f\x7f", r"\p{gc=Cc}"],
    ["XDigit", "0-9A-Fa-f", r"\p{Nd}\p{Hex_Digit}"],
    ["Space", r" \t-\r", r"\p{White_Space}"],
];

/// Java's older names of blocks, and Unicode's.
const BLOCK_ALIASES: [[&str; 2]; 3] = [
    ["greek", "greekandcoptic"],
    ["cyrillicsupplementary", "cyrillicsupplement"],
    ["combiningmarksforsymbols", "combiningdiacriticalmarksforsymbols"],
];

/// The members of each block of Unicode, by its loose name.
static BLOCKS: LazyLock<BTreeMap<String, String>> = LazyLock::new(|| {
    let mut blocks = BTreeMap::new();
    let mut code = 0;
    while code <= u32::from(char::MAX) {
        let block = char::from_u32(code).and_then(unicode_blocks::find_unicode_block);
        if let Some(block) = block {
            let members = format!(r"\x{{{:x}}}-\x{{{:x}}}", block.start(), block.end());
            blocks.insert(loose_name(block.name()), members);
        }
        // Every block begins at a multiple of 16.
        code = block.map_or(code + 16, |block| block.end() + 1);
    }
    blocks
});

/// The members of a property, for use between brackets. `is_unicode` is the flag `U`.
pub fn members_of_property(name: &str, is_unicode: bool) -> Result<String, SchemaError> {
    let unknown = || invalid(format_args!("the property {name} is unknown"));
    if let Some((key, value)) = name.split_once('=') {
        return match loose_name(key).as_str() {
            "blk" | "block" => members_of_block(value).ok_or_else(unknown),
            "gc" | "generalcategory" => Ok(members_of_category(value)),
            _ => Ok(format!(r"\p{{{name}}}")),
        };
    }
    if let Some(block) = name.strip_prefix("In") {
        return members_of_block(block).ok_or_else(unknown);
    }
    let bare_name = name.strip_prefix("Is");
    let is_unicode = is_unicode || bare_name.is_some();
    let name = bare_name.unwrap_or(name);
    let posix = POSIX_CLASSES.iter().find(|[posix, ..]| posix.eq_ignore_ascii_case(name));
    Ok(match posix {
        Some([_, ascii, unicode]) => (if is_unicode { *unicode } else { *ascii }).to_owned(),
        None => members_of_category(name),
    })
}

/// `regex-syntax` knows the general categories, scripts and binary properties, and refuses others.
fn members_of_category(name: &str) -> String {
    let members = match name {
        "all" => r"\p{any}",
        "Cs" => NO_CHARACTER,
        "L1" => r"\x00-\u00ff",
        "LD" | "javaLetterOrDigit" => r"\p{L}\p{Nd}",
        "javaLowerCase" => r"\p{Lowercase}",
        "javaUpperCase" => r"\p{Uppercase}",
        "javaTitleCase" | "Titlecase" | "TitleCase" | "TITLECASE" => r"\p{Lt}",
        "javaAlphabetic" => r"\p{Alphabetic}",
        "javaIdeographic" => r"\p{Ideographic}",
        "javaDigit" => r"\p{Nd}",
        "javaDefined" => r"\P{gc=Cn}",
        "javaLetter" => r"\p{L}",
        "javaSpaceChar" => r"\p{Z}",
        "javaWhitespace" => r"[\p{Z}&&[^\u00a0\u2007\u202f]]\t-\r\x1c-\x1f",
        "javaISOControl" => r"\p{gc=Cc}",
        "javaMirrored" => r"\p{Bidi_Mirrored}",
        "javaIdentifierIgnorable" => r"\x00-\x08\x0e-\x1b\x7f-\u009f\p{gc=Cf}",
        "javaJavaIdentifierStart" => r"\p{L}\p{Nl}\p{gc=Sc}\p{Pc}",
        "javaUnicodeIdentifierStart" => r"\p{ID_Start}\u2e2f",
        "javaJavaIdentifierPart" | "javaUnicodeIdentifierPart" => {
            let start = members_of_category(&name.replace("Part", "Start"));
            let ignorable = members_of_category("javaIdentifierIgnorable");
            return format!(r"{start}{ignorable}\p{{Pc}}\p{{Nd}}\p{{Mc}}\p{{Mn}}");
        }
        _ if name.len() <= 2 && name != "Yi" => return format!(r"\p{{gc={name}}}"),
        _ => return format!(r"\p{{{name}}}"),
    };
    members.to_owned()
}

fn members_of_block(name: &str) -> Option<String> {
    let name = loose_name(name);
    if name.contains("surrogates") {
        return Some(NO_CHARACTER.to_owned());
    }
    let alias = BLOCK_ALIASES.iter().find(|[older, _]| *older == name);
    BLOCKS.get(alias.map_or(name.as_str(), |[_, current]| current)).cloned()
}

/// The name without case, spaces, hyphens and underscores.
fn loose_name(name: &str) -> String {
    name.chars()
        .filter(char::is_ascii_alphanumeric)
        .map(|letter| letter.to_ascii_lowercase())
        .collect()
}
