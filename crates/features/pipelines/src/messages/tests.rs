//! The contents of tasks, and the meanings of results.

use ottla_model::TopicId;
use serde_json::{Value, json};

use super::*;
use crate::definition::tests::diamond;
use crate::definition::{PipelineDefinition, PipelineFormat, StageOutput};
use crate::stored::KeptOutput;

fn record(value: &[u8], headers: &[(&str, &[u8])]) -> LogRecord {
    let copy = Bytes::copy_from_slice;
    let headers = headers.iter().map(|(name, value)| (copy(name.as_bytes()), Some(copy(value))));
    LogRecord { value: Some(copy(value)), headers: headers.collect(), ..LogRecord::default() }
}

#[test]
fn the_filter_reads_the_type_of_cloudevents_and_of_the_outbox() {
    let passes = |value: &str, headers: &[(&str, &[u8])]| {
        is_of_type(&record(value.as_bytes(), headers), &["paid".to_owned()])
    };
    assert!(passes("", &[("ce_type", b"paid")]));
    assert!(passes("", &[("type", b"paid")]));
    assert!(passes(r#"{"specversion": "1.0", "type": "paid"}"#, &[]));
    assert!(!passes("", &[("type", b"paid"), ("ce_type", b"sent")]));
    assert!(!passes(r#"{"type": "paid"}"#, &[]));
    assert!(is_of_type(&LogRecord::default(), &[]));
}

#[test]
fn a_source_record_keeps_bytes_that_its_format_cannot_express() {
    let source = |format, record: &LogRecord| -> Value {
        let definition = PipelineDefinition { format, ..diamond() };
        serde_json::from_slice(&source_json(&definition, 3, record)).unwrap()
    };
    let binary = record(b"\xff", &[("h", b"\xff"), ("t", b"\xff"), ("t", b"\"")]);
    let binary = LogRecord { key: Some(Bytes::from_static(b"\xff")), ..binary };
    let expected = json!({
        "topic": "orders", "partition": 3, "offset": 0, "timestamp": 0, "keyBase64": "/w==",
        "valueBase64": "/w==", "headers": {"t": "\""}, "headersBase64": {"h": "/w=="},
    });
    assert_eq!(source(PipelineFormat::Json, &binary), expected);
    assert_eq!(source(PipelineFormat::Json, &record(b"[1]", &[]))["value"], json!([1]));
    assert_eq!(source(PipelineFormat::Json, &record(b"1}", &[]))["valueBase64"], "MX0=");
    assert_eq!(source(PipelineFormat::String, &record(b"1}", &[]))["value"], "1}");
    assert_eq!(source(PipelineFormat::Binary, &record(b"1", &[]))["valueBase64"], "MQ==");
    assert_eq!(
        source(PipelineFormat::Binary, &LogRecord::default()).get("value"),
        Some(&Value::Null)
    );
}

#[test]
fn a_task_is_one_line_with_its_inputs_by_stage() {
    let input = |stage, name, is_json, value: &'static str| TaskInput {
        stage,
        name,
        output: KeptOutput { index: 0, is_json, value: value.as_bytes() },
    };
    let inputs = [
        input("a", "x", true, "[\n1]"),
        input("a", "y", true, "2"),
        input("b", "x", true, "3"),
        input("b", "y", false, "4"),
    ];
    let instance = InstanceId { partition: 1, offset: 2, topic: TopicId(u128::MAX) };
    let token = TaskToken { stage: "d", attempt: 2, nonce: 255, instance };
    let message = TaskMessage {
        token,
        pipeline: "p",
        version: 3,
        run: 4,
        last_error: Some("\n"),
        source: b"{}",
        inputs: &inputs,
    };
    let value = message.value(&message.key());
    assert!(!value.contains(&b'\n'));
    let expected = json!({
        "task": "d.2.ff.1-2-_____________________w", "pipeline": "p", "version": 3, "stage": "d",
        "instance": "1-2-_____________________w", "run": 4, "attempt": 2, "lastError": "\n", "source": {},
        "inputs": {"a": {"x": [1], "y": 2}, "b": {"x": 3}}, "inputsBase64": {"b": {"y": "NA=="}},
    });
    assert_eq!(serde_json::from_slice::<Value>(&value).unwrap(), expected);
    assert_eq!(TaskToken::parse(expected["task"].as_str().unwrap()), Some(token));
}

fn report(value: &str) -> Result<WorkerReport<'static>, String> {
    let record = Box::leak(Box::new(record(value.as_bytes(), &[])));
    WorkerResult::read(record).report(&[StageOutput::new("x")])
}

#[test]
fn a_result_has_outputs_an_error_or_a_start() {
    let output = |is_json, value: &'static str, key| {
        Ok(WorkerReport::Outputs(vec![ReportedOutput {
            is_json,
            value: value.as_bytes().into(),
            key,
        }]))
    };
    assert_eq!(report(r#"{"outputs": {"x": 1.10}, "error": null}"#), output(true, "1.10", None));
    assert_eq!(
        report(r#"{"outputsBase64": {"x": "NA=="}, "keys": {"x": "k"}}"#),
        output(false, "4", Some(Some("k".into())))
    );
    assert_eq!(report(r#"{"started": true}"#), Ok(WorkerReport::Started));
    let error =
        |reason: &str, may_retry| Ok(WorkerReport::Error { reason: reason.into(), may_retry });
    for zero_values in [r#""error": """#, r#""error": "", "retry": false, "started": false"#] {
        let value = format!(r#"{{"outputs": {{"x": 1}}, {zero_values}}}"#);
        assert_eq!(report(&value), output(true, "1", None));
    }
    assert_eq!(report(r#"{"started": true, "error": ""}"#), Ok(WorkerReport::Started));
    assert_eq!(report(r#"{"error": ""}"#), error("", true));
    assert_eq!(report(r#"{"outputs": {"x": 1}, "error": "why"}"#), error("why", true));
    assert_eq!(report(r#"{"error": "why"}"#), error("why", true));
    assert_eq!(report(r#"{"error": [1], "retry": false}"#), error("[1]", false));
}

#[test]
fn a_wrong_result_is_refused_with_its_reason() {
    for (value, reason) in [
        ("{}", "missing the output x"),
        (r#"{"outputs": {"x": 1, "y": 2}}"#, "undeclared output \"y\""),
        (r#"{"outputs": {"x": 1}, "outputsBase64": {"x": ""}}"#, "twice"),
        (r#"{"outputsBase64": {"x": "!"}}"#, "no base64"),
        (r#"{"output": {"x": 1}}"#, "unknown field `output`"),
        (r#"[null, {"x": 1}]"#, "no JSON object"),
        (r#"{"started": false}"#, "can only be true"),
        ("", "no JSON object"),
    ] {
        let refusal = report(value).unwrap_err();
        assert!(refusal.contains(reason), "{value}: {refusal}");
    }
}

#[test]
fn the_token_is_in_the_value_or_in_the_key() {
    let token = |key: &'static str, value: &str| {
        let record = LogRecord { key: Some(key.into()), ..record(value.as_bytes(), &[]) };
        WorkerResult::read(&record).token.into_owned()
    };
    assert_eq!(token("\"k\"", "{}"), "k");
    assert_eq!(token("k", "no JSON"), "k");
    assert_eq!(token("k", r#"{"task": "v"}"#), "v");
    assert_eq!(token("k", r#"{"task": "v", "unknown": 1}"#), "v");
}
