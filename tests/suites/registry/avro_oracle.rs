//! Compares Ottla's Avro with Java's on generated pairs of schemas (`tests/clients/java/AvroOracle.java`).

use std::fs;

use anyhow::{Context, Result, bail, ensure};
use ottla_schemas::{ReferencedSchema, Schema, SchemaFormat, SchemaPayload, WorkBudget};
use ottla_tests::{Scratch, jvm};

use super::avro_pairs::{GeneratedSchema, generate};

const PAIRS: u64 = 3_000;

/// A pair, with Ottla's results.
struct JudgedPair {
    /// The line for Java.
    question: String,
    reader_text: String,
    writer_text: String,
    has_valid_defaults: bool,
    reasons: Vec<String>,
    json: String,
}

fn parse(generated: &GeneratedSchema, text: &str) -> Result<Schema> {
    let reference = ReferencedSchema { name: "other".into(), text: generated.reference.clone() };
    let references = Vec::from_iter((!generated.reference.is_empty()).then_some(reference));
    Schema::parse(SchemaFormat::Avro, text, &references, &mut WorkBudget::for_schema())
        .with_context(|| text.to_owned())
}

fn judge(number: u64) -> Result<JudgedPair> {
    let old = generate(number, 1);
    let new = generate(number, 2);
    let writer = parse(&old, &old.text)?;
    let reader = parse(&new, &new.text)?;
    ensure!(parse(&new, reader.text())?.text() == reader.text(), "{}", new.text);
    let normalized = reader.normalized_text();
    ensure!(parse(&new, &normalized)?.normalized_text() == normalized, "{}", new.text);
    let payload = writer.encode(&old.value, None).with_context(|| old.value.clone())?;
    let hex: Vec<_> = payload.bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    let reasons = reader.incompatibilities(&writer, &mut WorkBudget::for_schema())?;
    Ok(JudgedPair {
        question: [new.reference, new.text, old.reference, old.text, hex.concat()].join("\t"),
        reader_text: reader.text().to_owned(),
        writer_text: writer.text().to_owned(),
        has_valid_defaults: reader.check_strictly().is_ok(),
        reasons: reasons.iter().map(ToString::to_string).collect(),
        json: writer.decode(SchemaPayload::new(&payload.bytes))?,
    })
}

fn compare(pair: &JudgedPair, answer: &str) -> Result<()> {
    let columns: Vec<_> = answer.split('\t').collect();
    let [reader, writer, has_valid_defaults, is_compatible, json, outcome] = columns[..] else {
        bail!("Java's answer is {answer}");
    };
    for [ours, javas] in [[&pair.reader_text, reader], [&pair.writer_text, writer]] {
        ensure!(ours == javas, "the texts differ:\n{ours}\n{javas}");
    }
    // Java's encoder prints nothing for a record that has no value but further such records.
    let has_only_records = pair.json.ends_with("{}}") || pair.json == "{}";
    let is_same_json = pair.json == json || has_only_records && json.is_empty();
    ensure!(is_same_json, "the values differ:\n{}\n{json}", pair.json);
    ensure!(pair.has_valid_defaults == (has_valid_defaults == "true"), "the defaults of {reader}");
    ensure!(pair.reasons.is_empty() == (is_compatible == "true"), "ours: {:?}", pair.reasons);
    let must_read = pair.reasons.is_empty() && pair.has_valid_defaults;
    let is_read = outcome == "read" || is_moved_branch(outcome);
    ensure!(!must_read || is_read, "Java cannot read {json}: {outcome}");
    Ok(())
}

/// True if Java's reader fails at a branch of a union whose namespace has changed. The specification
/// and Java's own verdict compare simple names, but for an enum or a fixed its reader does not.
fn is_moved_branch(outcome: &str) -> bool {
    outcome.split_once(", expecting union[").is_some_and(|(found, branches)| {
        let simple_name = found.rsplit(['.', ' ']).next().unwrap_or(found);
        branches.split([',', ' ', ']']).any(|branch| branch == simple_name)
    })
}

#[tokio::test]
#[ignore = "make test-long"]
async fn texts_and_verdicts_are_those_of_java_and_accepted_changes_read() -> Result<()> {
    ottla_tests::isolate!(Light, "java");
    let scratch = Scratch::new("avro-oracle")?;
    let pairs: Vec<_> = (0..PAIRS).map(judge).collect::<Result<_>>()?;
    let questions = scratch.path().join("questions");
    let answers = scratch.path().join("answers");
    fs::write(
        &questions,
        pairs.iter().map(|pair| pair.question.clone() + "\n").collect::<String>(),
    )?;
    let mut java = jvm::command("java/jars")?;
    let output = java.arg("AvroOracle").args([&questions, &answers]).output().await?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let answers = fs::read_to_string(answers)?;
    ensure!(answers.lines().count() == pairs.len());
    for (number, (pair, answer)) in pairs.iter().zip(answers.lines()).enumerate() {
        compare(pair, answer).with_context(|| format!("pair {number}: {}", pair.question))?;
    }

    // The pairs are worth comparing: many real changes are accepted, and every rule refuses some.
    let is_change = |pair: &&JudgedPair| pair.reader_text != pair.writer_text;
    let accepted = pairs.iter().filter(is_change).filter(|pair| pair.reasons.is_empty()).count();
    ensure!(accepted > 500, "{accepted} changes are accepted");
    for rule in ["TYPE_", "NAME_", "FIXED_SIZE_", "MISSING_UNION", "MISSING_ENUM", "READER_FIELD"] {
        let reasons = pairs.iter().flat_map(|pair| &pair.reasons);
        let refusals = reasons.filter(|reason| reason.starts_with(rule)).count();
        ensure!(refusals >= 10, "{rule} refuses {refusals} changes");
    }
    scratch.done();
    Ok(())
}
