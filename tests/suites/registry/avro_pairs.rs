//! Generates pairs of similar Avro schemas, each with a value.
//!
//! Every choice is a hash of its place in the schema. Both sides of a pair make the same choices,
//! except for a few that their own salt changes. So a difference in one field leaves the rest equal.

use std::fmt::Write;

/// A primitive type with a value in JSON.
const PRIMITIVES: [[&str; 2]; 12] = [
    ["null", "null"],
    ["boolean", "true"],
    ["int", "-2147483648"],
    ["int", "64"],
    ["long", "9007199254740993"],
    ["long", "0"],
    ["float", "1.25"],
    ["double", "-2.5e-7"],
    ["double", "12345678"],
    ["bytes", r#""a\u0000""#],
    ["string", r#""é\n\"\u001f/""#],
    ["string", r#""""#],
];

const NAMESPACES: [&str; 4] = ["", "shop", "shop.eu", "bank"];

/// Attributes without an effect on the data, in many orders and spellings.
const DECORATIONS: [&str; 8] = [
    "",
    "",
    "",
    r#","doc":"Zürich \t\"x\"""#,
    r#","z":1.50,"doc":"","a":{"y":[1e3,-0,null],"b":0.00001}"#,
    r#","logicalType":"timestamp-millis""#,
    r#","scale":2,"logicalType":"decimal","precision":4"#,
    r#","connect.name":"x","size_hint":12345678901,"doc":7"#,
];

/// A schema with a value of it.
pub struct GeneratedSchema {
    /// A schema that it may refer to; empty if there is none.
    pub reference: String,
    pub text: String,
    /// In Avro's JSON encoding.
    pub value: String,
}

#[derive(Clone)]
struct GeneratedType {
    text: String,
    /// Its name in a union.
    branch: String,
    value: String,
    /// The same value as a field's default, which has no branch names.
    default: String,
}

/// A place in a schema.
#[derive(Clone, Copy)]
struct SchemaSpot {
    hash: u64,
    depth: u32,
    namespace: &'static str,
}

struct SchemaGenerator {
    salt: u64,
    /// The types that are complete, with their full names as their texts.
    defined: Vec<GeneratedType>,
    /// The full names of the enclosing records.
    enclosing: Vec<String>,
}

/// The schema of one `side` of the pair `number`.
pub fn generate(number: u64, side: u64) -> GeneratedSchema {
    let spot = SchemaSpot { hash: mix(number, 0), depth: 0, namespace: "" };
    let salt = mix(spot.hash, side);
    let mut generator = SchemaGenerator { salt, defined: Vec::new(), enclosing: Vec::new() };
    let reference = match number % 4 {
        0 => generator.record(spot.child(1)).text,
        _ => String::new(),
    };
    let root = match number % 5 {
        0 => generator.union(spot),
        _ => generator.record(spot),
    };
    GeneratedSchema { reference, text: root.text, value: root.value }
}

/// The finalizer of SplitMix64.
fn mix(hash: u64, tag: u64) -> u64 {
    let sum = hash.wrapping_add((tag ^ 0x5eed).wrapping_mul(0x9e37_79b9_7f4a_7c15));
    let first = (sum ^ (sum >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let second = (first ^ (first >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    second ^ (second >> 31)
}

impl SchemaSpot {
    fn child(self, index: usize) -> Self {
        Self { hash: mix(self.hash, index as u64), depth: self.depth + 1, ..self }
    }

    /// The choice that both sides make.
    fn shared(self, topic: &str) -> u64 {
        topic.bytes().fold(self.hash, |hash, byte| mix(hash, byte.into()))
    }
}

impl SchemaGenerator {
    /// One of `options` numbers. One choice in 25 is this side's own.
    fn choose(&self, spot: SchemaSpot, topic: &str, options: usize) -> usize {
        let shared = spot.shared(topic);
        let own = mix(shared, self.salt);
        (if own.is_multiple_of(25) { own >> 8 } else { shared }) as usize % options
    }

    fn decoration(&self, spot: SchemaSpot) -> &'static str {
        DECORATIONS[self.choose(spot, "decoration", DECORATIONS.len())]
    }

    fn any_type(&mut self, spot: SchemaSpot) -> GeneratedType {
        if self.choose(spot, "union", 4) == 0 { self.union(spot) } else { self.branch(spot) }
    }

    fn branch(&mut self, spot: SchemaSpot) -> GeneratedType {
        match self.choose(spot, "kind", if spot.depth < 4 { 12 } else { 9 }) {
            6 => self.enumeration(spot),
            7 => self.fixed(spot),
            8 => self.reuse(spot).unwrap_or_else(|| self.primitive(spot)),
            9 => self.container(spot),
            10 | 11 => self.record(spot),
            _ => self.primitive(spot),
        }
    }

    fn primitive(&self, spot: SchemaSpot) -> GeneratedType {
        // Neighbours in the list can often be promoted.
        let position = self.choose(spot, "primitive", 12) + self.choose(spot, "promotion", 3);
        let [name, value] = PRIMITIVES[position % PRIMITIVES.len()];
        let text = match self.choose(spot, "spelling", 3) {
            0 => format!(r#"{{ "type": "{name}"{}}}"#, self.decoration(spot)),
            _ => format!(r#""{name}""#),
        };
        GeneratedType { text, branch: name.into(), value: value.into(), default: value.into() }
    }

    fn container(&mut self, spot: SchemaSpot) -> GeneratedType {
        let inner = self.any_type(spot.child(0));
        let is_map = self.choose(spot, "map", 2) == 0;
        let [branch, key] = if is_map { ["map", "values"] } else { ["array", "items"] };
        let wrap = |value: &str| match is_map {
            true => format!(r#"{{"k":{value}}}"#),
            false => format!("[{value},{value}]"),
        };
        GeneratedType {
            text: format!(
                r#"{{"{key}":{}{},"type":"{branch}"}}"#,
                inner.text,
                self.decoration(spot)
            ),
            branch: branch.into(),
            value: wrap(&inner.value),
            default: wrap(&inner.default),
        }
    }

    fn union(&mut self, spot: SchemaSpot) -> GeneratedType {
        let mut branches = vec![self.branch(spot)];
        for index in 0..self.choose(spot, "branches", 4) {
            let defined = self.defined.len();
            let branch = self.branch(spot.child(100 + index));
            if branches.iter().any(|other| other.branch == branch.branch) {
                self.defined.truncate(defined);
            } else {
                branches.push(branch);
            }
        }
        let mut texts: Vec<_> = branches.iter().map(|branch| branch.text.clone()).collect();
        let recursion = self.enclosing.last().filter(|name| is_visible(name, spot));
        if self.choose(spot, "recursion", 4) == 0 {
            texts.extend(recursion.map(|name| format!(r#""{name}""#)));
        }
        let chosen = &branches[self.choose(spot, "value", branches.len())];
        GeneratedType {
            text: format!("[{}]", texts.join(", ")),
            branch: String::new(),
            value: match chosen.branch.as_str() {
                "null" => "null".into(),
                name => format!(r#"{{"{name}":{}}}"#, chosen.value),
            },
            default: branches[0].default.clone(),
        }
    }

    fn reuse(&self, spot: SchemaSpot) -> Option<GeneratedType> {
        let position = self.choose(spot, "reuse", self.defined.len().max(1));
        self.defined.get(position).filter(|found| is_visible(&found.branch, spot)).cloned()
    }

    /// The attributes that name a type, and its full name. It sets the namespace of `spot`.
    fn naming(&self, spot: &mut SchemaSpot, keyword: &str) -> [String; 2] {
        let stem = format!("T{}_{}", spot.hash % 1_000_000, keyword.len());
        let simple = format!("{stem}{}", ["a", "b"][self.choose(*spot, "name", 2)]);
        let inherited = spot.namespace;
        if spot.shared("moves").is_multiple_of(3) {
            spot.namespace = NAMESPACES[self.choose(*spot, "namespace", NAMESPACES.len())];
        }
        let namespace = spot.namespace;
        let full =
            if namespace.is_empty() { simple.clone() } else { format!("{namespace}.{simple}") };
        let mut text = match self.choose(*spot, "spelling", 3) {
            0 if namespace == inherited => format!(r#""name":"{simple}""#),
            1 if !namespace.is_empty() => format!(r#""namespace":"ignored","name":"{full}""#),
            _ => format!(r#""namespace":"{namespace}","name":"{simple}""#),
        };
        if self.choose(*spot, "aliases", 2) == 0 {
            _ = write!(text, r#","aliases":["{stem}b","old.{stem}","{stem}a"]"#);
        }
        [format!(r#"{text}{},"type":"{keyword}""#, self.decoration(*spot)), full]
    }

    fn define(&mut self, defined: GeneratedType) -> GeneratedType {
        let text = format!(r#""{}""#, defined.branch);
        self.defined.push(GeneratedType { text, ..defined.clone() });
        defined
    }

    fn enumeration(&mut self, mut spot: SchemaSpot) -> GeneratedType {
        let [naming, branch] = self.naming(&mut spot, "enum");
        let symbols = &[r#""C""#, r#""A""#, r#""Ü""#][..=self.choose(spot, "symbols", 3)];
        let default = ["", r#","default":"C""#][self.choose(spot, "default", 2)];
        let text = format!(r#"{{"symbols":[{}]{default},{naming}}}"#, symbols.join(","));
        let value = symbols[symbols.len() - 1].to_owned();
        self.define(GeneratedType { text, branch, default: value.clone(), value })
    }

    fn fixed(&mut self, mut spot: SchemaSpot) -> GeneratedType {
        let [naming, branch] = self.naming(&mut spot, "fixed");
        let size = self.choose(spot, "size", 4);
        let text = format!(r#"{{{naming},"size":{size}}}"#);
        let value = format!(r#""{}""#, "ÿ".repeat(size));
        self.define(GeneratedType { text, branch, default: value.clone(), value })
    }

    fn record(&mut self, mut spot: SchemaSpot) -> GeneratedType {
        let [naming, branch] = self.naming(&mut spot, "record");
        self.enclosing.push(branch.clone());
        let mut fields = Vec::new();
        let mut values = Vec::new();
        let mut defaults = Vec::new();
        for index in 0..5 {
            let spot = spot.child(10 + index);
            if self.choose(spot, "present", 2) == 0 {
                continue;
            }
            let variant = self.choose(spot, "field name", 2);
            let field = self.any_type(spot);
            let name = format!("f{index}_{variant}");
            let mut text = format!(r#"{{"type":{}{}"#, field.text, self.decoration(spot.child(1)));
            _ = match self.choose(spot, "field default", 60) {
                0 if self.enclosing.len() == 1 && spot.depth == 1 => {
                    write!(text, r#","default":[7]"#)
                }
                ..35 => write!(text, r#","default":{}"#, field.default),
                _ => Ok(()),
            };
            if self.choose(spot, "field aliases", 2) == 0 {
                _ = write!(text, r#","aliases":["x","f{index}_{}"]"#, 1 - variant);
            }
            let order = ["ascending", "DESCENDING", "ignore"][self.choose(spot, "order", 3)];
            fields.push(format!(r#"{text},"order":"{order}","name":"{name}"}}"#));
            values.push(format!(r#""{name}":{}"#, field.value));
            defaults.push(format!(r#""{name}":{}"#, field.default));
        }
        self.enclosing.pop();
        self.define(GeneratedType {
            text: format!(r#"{{"fields":[{}],{naming}}}"#, fields.join(",")),
            branch,
            value: format!("{{{}}}", values.join(",")),
            default: format!("{{{}}}", defaults.join(",")),
        })
    }
}

/// Java cannot always refer to a name without a namespace from inside one.
fn is_visible(name: &str, spot: SchemaSpot) -> bool {
    name.contains('.') || spot.namespace.is_empty()
}
