//! Generated schemas, small changes of them, and generated values.

use super::{refusals, schema, validate};

/// A fixed sequence of choices. The choice at `changed_draw` differs, which changes the schema there.
struct Choices {
    seed: u64,
    changed_draw: Option<u64>,
    draws: u64,
}

impl Choices {
    fn new(seed: u64, changed_draw: Option<u64>) -> Self {
        Self { seed, changed_draw, draws: 0 }
    }

    /// A choice that depends only on the seed and on `place`, so that a change stays local.
    fn pick<'a>(&mut self, place: &str, options: &[&'a str]) -> &'a str {
        self.draws += 1;
        let start = self.seed * 2 + u64::from(self.changed_draw == Some(self.draws));
        let mix = |state: u64, byte: u8| {
            (state ^ u64::from(byte)).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29)
        };
        options[(place.bytes().chain(*b"end").fold(start, mix) % options.len() as u64) as usize]
    }

    /// One of the templates. `@` is a subschema, `^` the root, `$` a value and `%` a number.
    fn fill(&mut self, place: &str, templates: &[&str]) -> String {
        let mut text = String::new();
        for (position, character) in self.pick(place, templates).char_indices() {
            let inner = format!("{place}/{position}");
            match character {
                '@' => text.push_str(&self.schema(&inner)),
                '$' => text.push_str(&self.value(&inner)),
                '%' => text.push_str(self.pick(&inner, &["1", "2", "3"])),
                '^' => text.push_str("{'$ref':'#'}"),
                _ => text.push(character),
            }
        }
        text
    }

    fn schema(&mut self, place: &str) -> String {
        let leaves = ["true", "false", "null", "string", "integer", "number", "enum"];
        let inner =
            ["object", "object", "object", "array", "array", "logic", "logic", "number", "string"];
        let kind = self.pick(place, if place.matches('/').count() < 2 { &inner } else { &leaves });
        let slots: &[&[&str]] = match kind {
            "true" | "false" => return kind.to_owned(),
            "null" => {
                &[&["'type':'null'", "'type':['null','string']", "'type':['integer','null']"]]
            }
            "enum" => &[&["'enum':[%,'a']", "'enum':[%,%,'a',null]", "'const':%"]],
            "string" => {
                &[&["'type':'string'"], &["", "'maxLength':%", "'minLength':%", "'pattern':'a'"]]
            }
            "integer" | "number" => &[
                &["'type':'integer'", "'type':'number'"],
                &["", "'minimum':%", "'exclusiveMinimum':%", "'maximum':%", "'multipleOf':%"],
            ],
            "array" => &[
                &["'type':'array'"],
                &["", "'items':@", "'items':[@]", "'items':[@,@]", "'items':^", "'contains':@"],
                &["", "'additionalItems':false", "'additionalItems':@"],
                &["", "", "'maxItems':%", "'minItems':%", "'uniqueItems':true"],
            ],
            "object" => &[
                &["'type':'object'"],
                &["", "'properties':{'a':@}", "'properties':{'a':@,'b':@}", "'properties':{'b':^}"],
                &["", "'additionalProperties':false", "'additionalProperties':@"],
                &["", "", "'required':['a']", "'dependencies':{'a':['b']}", "'maxProperties':%"],
            ],
            _ => &[&[
                "'anyOf':[@,@]",
                "'anyOf':[@,@,@]",
                "'allOf':[@,@]",
                "'allOf':[@]",
                "'not':@",
                "'if':@,'then':@",
            ]],
        };
        let filled = slots
            .iter()
            .enumerate()
            .map(|(slot, templates)| self.fill(&format!("{place}.{slot}"), templates));
        let keywords: Vec<String> = filled.filter(|text| !text.is_empty()).collect();
        format!("{{{}}}", keywords.join(","))
    }

    /// A schema with an `unevaluated` keyword. `&` is a subschema for the same value.
    fn closed_schema(&mut self, place: &str, is_array: bool) -> String {
        let member = ["true", "false", "{'type':'integer'}", "{'type':'number'}", "{'const':'a'}"];
        let own: &[&str] = match is_array {
            true => &[
                "'prefixItems':[@]",
                "'prefixItems':[@,@]",
                "'items':@",
                "'contains':@",
                "'minItems':1",
                "'prefixItems':[@],'items':@",
            ],
            false => &[
                "'properties':{'a':@}",
                "'properties':{'a':@,'b':@}",
                "'properties':{'c':@}",
                "'required':['a']",
                "'properties':{'b':@},'additionalProperties':@",
            ],
        };
        let logic = [
            "",
            "",
            "'allOf':[&]",
            "'allOf':[&,&]",
            "'anyOf':[&,&]",
            "'if':&,'then':&,'else':&",
            "'dependentSchemas':{'a':&}",
        ];
        let keyword = if is_array { "'unevaluatedItems':@" } else { "'unevaluatedProperties':@" };
        let is_root = !place.contains('/');
        let slots = [
            own,
            if place.matches('/').count() < 2 { &logic } else { &logic[..1] },
            &[keyword, if is_root { keyword } else { "" }, "", if is_root { keyword } else { "" }],
        ];
        let mut text = format!("{{D2020,'type':'{}'", if is_array { "array" } else { "object" });
        for (slot, templates) in slots.iter().enumerate() {
            let template = self.pick(&format!("{place}.{slot}"), templates);
            text.push_str(if template.is_empty() { "" } else { "," });
            for (position, character) in template.char_indices() {
                let inner = format!("{place}.{slot}/{position}");
                match character {
                    '@' => text.push_str(self.pick(&inner, &member)),
                    '&' => text.push_str(&self.closed_schema(&inner, is_array)),
                    _ => text.push(character),
                }
            }
        }
        text + "}"
    }

    fn value(&mut self, place: &str) -> String {
        let all = [
            "null",
            "%",
            "%",
            "%.5",
            "'a'",
            "'bcd'",
            "[]",
            "{}",
            "[$]",
            "[$,$]",
            "[$,$,$]",
            "{'a':$}",
            "{'b':$}",
            "{'a':$,'b':$}",
            "{'a':$,'c':$}",
        ];
        self.fill(place, if place.matches('/').count() < 2 { &all } else { &all[..8] })
    }
}

#[test]
fn data_of_an_accepted_change_really_reads() {
    let values: Vec<String> = (0..150).map(|seed| Choices::new(seed, None).value("")).collect();
    check_accepted_changes(&values, 400, |choices| choices.schema(""));
}

#[test]
fn data_of_an_accepted_change_beside_unevaluated_members_really_reads() {
    let members = ["1", "1.5", "'a'"];
    let mut values = vec!["[]".to_owned(), "{}".to_owned()];
    for first in members {
        values.extend(
            ["[X]", "{'a':X}", "{'b':X}", "{'c':X}", "{'d':X}"]
                .map(|text| text.replace('X', first)),
        );
        for second in members {
            let pairs =
                ["[X,Y]", "[X,Y,Y]", "[X,X,Y]", "{'a':X,'b':Y}", "{'a':X,'c':Y}", "{'a':X,'d':Y}"];
            values.extend(pairs.map(|text| text.replace('X', first).replace('Y', second)));
        }
    }
    check_accepted_changes(&values, 360, |choices| {
        choices.closed_schema("", choices.seed % 2 == 0)
    });
}

/// Changes one choice of each generated schema at a time, and reads the values where that is accepted.
fn check_accepted_changes(
    values: &[String],
    seeds: u64,
    generate: impl Fn(&mut Choices) -> String,
) {
    let mut accepted = 0;
    let mut refused = 0;
    let mut read = 0;
    for seed in 0..seeds {
        let mut choices = Choices::new(seed, None);
        let writer = schema(&generate(&mut choices));
        assert_eq!(refusals(&writer, &writer), [""; 0], "{}", writer.text());
        let written: Vec<_> =
            values.iter().filter(|value| validate(&writer, value).is_ok()).collect();
        for draw in 1..=choices.draws {
            let reader = schema(&generate(&mut Choices::new(seed, Some(draw))));
            if reader.text() == writer.text() {
                continue;
            }
            if !refusals(&reader, &writer).is_empty() {
                refused += 1;
                continue;
            }
            accepted += 1;
            read += written.len();
            for value in &written {
                assert_eq!(
                    validate(&reader, value),
                    Ok(()),
                    "{value} of {} in {}",
                    writer.text(),
                    reader.text()
                );
            }
        }
    }
    assert!(accepted > 500 && refused > 500 && read > 10_000, "{accepted}, {refused}, {read}");
}
