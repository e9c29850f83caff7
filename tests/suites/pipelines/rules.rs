//! Results, failures and retries.

use super::*;

#[tokio::test]
async fn one_valid_result_counts_also_across_a_kill() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("pipeline-results")?;
    let (mut server, pipeline) = start(&scratch).await?;
    let mut filtered = chain();
    filtered["eventTypes"] = json!(["paid"]);
    pipeline.apply(&filtered).await?;
    let paid = json!([{"name": "ce_type", "value": "cGFpZA=="}]);
    let orders =
        json!([{"value": "other"}, {"key": "ada", "value": {"total": 12}, "headers": paid}]);
    pipeline.produce("orders", orders).await?;
    let first = pipeline.tasks("a", 1).await?.remove(0);
    ensure!(
        first["source"]["value"]["total"] == 12 && first["source"]["headers"]["ce_type"] == "paid"
    );

    pipeline.produce("pipeline.p.a.results", json!([{"value": "garbage"}, {"key": 7}])).await?;
    let stolen = json!([{"key": first["task"], "value": {"outputs": {"x": "stolen"}}}]);
    pipeline.produce("pipeline.p.b.results", stolen).await?;
    pipeline.answer(&first, json!({"outputs": {"x": 1, "y": 2}})).await?;
    let second = pipeline.tasks("a", 2).await?.remove(1);
    ensure!(
        second["lastError"].as_str().is_some_and(|error| error.contains("undeclared output \"y\""))
    );
    pipeline.until("/stages/1/lastRefusal/message", "the stage a").await?;
    pipeline.succeed(&second, "counts").await?;
    pipeline.succeed(&second, "duplicate").await?;
    pipeline.tasks("b", 1).await?;

    server.kill().await?;
    server.start().await?;
    pipeline.succeed(&first, "late").await?;
    pipeline.until("/stages/0/ignored", 2).await?;
    let next = pipeline.tasks("b", 1).await?.remove(0);
    ensure!(next["inputs"] == json!({"a": {"x": "counts"}}), "{next}");
    pipeline.succeed(&next, "last").await?;
    let status = pipeline.until("/counts/completed", 1).await?;
    ensure!(status["counts"]["filtered"] == 1 && status["stages"][0]["refused"] == 3, "{status}");
    ensure!(pipeline.outputs("a").await? == json!(["counts"]));
    let outputs = pipeline.records("pipeline.p.b.out.x").await?;
    ensure!(column(&outputs, "/key") == json!(["ada"]), "{outputs}");
    let history = column(&pipeline.instance("0-1").await?["history"], "/kind");
    // The duplicate and the late result follow the task of the second stage.
    let expected =
        ["issued", "refused", "issued", "completed", "issued", "refused", "refused", "completed"];
    ensure!(history == json!(expected), "{history}");
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_failed_instance_blocks_no_other_and_runs_again_within_the_bound() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("pipeline-retries")?;
    let (_server, pipeline) = start(&scratch).await?;
    let mut narrow = chain();
    narrow["maxRunning"] = json!(1);
    pipeline.order(0..4).await?;
    pipeline.apply(&narrow).await?;
    let fatal = json!({"error": "no stock", "retry": false});
    for number in 0..3 {
        pipeline.succeed(&pipeline.tasks("a", number + 1).await?[number], number).await?;
        let task = pipeline.tasks("b", number + 1).await?.remove(number);
        let result = if number < 2 { fatal.clone() } else { json!({"outputs": {"x": "done"}}) };
        pipeline.answer(&task, result).await?;
    }
    let last = pipeline.tasks("a", 4).await?.remove(3);
    let mut listed = Vec::new();
    let mut query = String::new();
    loop {
        let path = format!("/v1/pipeline-instances?pipeline=p&limit=1{query}");
        let page = pipeline.admin.get(&path).await?.json(200)?;
        listed.extend(page["instances"].as_array().into_iter().flatten().cloned());
        let Some(next) = page["next"].as_str() else { break };
        query = format!("&cursor={next}");
    }
    let listed = Value::from(listed);
    ensure!(column(&listed, "/offset") == json!([3, 0, 1, 2]), "{listed}");
    ensure!(column(&listed, "/stages/1/error") == json!([null, "no stock", "no stock", null]));

    pipeline.operate("retry", json!({"instance": "0-2"})).await?.json(404)?;
    pipeline.operate("retry", json!({"fromStage": "z"})).await?.json(400)?;
    pipeline.operate("discard", json!({"instance": "0-1"})).await?.json(200)?;
    let retried = pipeline.operate("retry", json!({"fromStage": "a"})).await?.json(200)?;
    let counts = pipeline.status().await?["counts"].take();
    ensure!(
        retried["instances"] == 1 && counts["queued"] == 1 && counts["failed"] == 0,
        "{counts}"
    );
    pipeline.succeed(&last, 3).await?;
    let before = pipeline.tasks("b", 4).await?.remove(3);
    pipeline.tasks("a", 4).await?;
    pipeline.succeed(&before, "done").await?;
    let again = pipeline.tasks("a", 5).await?.remove(4);
    ensure!(again["run"] == 2 && again["source"]["value"] == 0, "{again}");
    pipeline.succeed(&again, "again").await?;
    pipeline.succeed(&pipeline.tasks("b", 5).await?[4], "done").await?;
    let status = pipeline.until("/counts/completed", 3).await?;
    ensure!(status["stages"][1]["failed"] == 0, "{status}");
    ensure!(pipeline.outputs("a").await? == json!([0, 1, 2, 3, "again"]));
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn an_output_that_its_topic_rejects_stops_no_other_instance() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("pipeline-rejections")?;
    let (server, pipeline) = start(&scratch).await?;
    topic::create_with(&server.bootstrap(), "checked", 1, &[("ottla.schema.validation", "id")])
        .await?;
    let schema = json!({"schema": "\"int\""});
    let id =
        server.registry().post("/subjects/checked-value/versions", &schema).await?.json(200)?;
    ensure!(id["id"] == 1, "{id}");
    let mut checked = chain();
    checked["stages"][0]["outputs"][0]["topic"] = json!("checked");
    checked["stages"][0]["retries"] = json!(0);
    pipeline.order(0..2).await?;
    pipeline.apply(&checked).await?;
    let tasks = pipeline.tasks("a", 2).await?;
    pipeline.succeed(&tasks[0], "without a schema").await?;
    pipeline.answer(&tasks[1], json!({"outputsBase64": {"x": "AAAAAAEC"}})).await?;
    let next = pipeline.tasks("b", 1).await?.remove(0);
    ensure!(next["inputsBase64"]["a"]["x"] == "AAAAAAEC", "{next}");
    pipeline.until("/stages/0/lastRefusal/message", "the topic checked rejects an output").await?;
    pipeline.until("/counts/failed", 1).await?;
    let path = "/topics/pipeline.p.b.tasks/partitions/0/records?isolation=read_uncommitted";
    let uncommitted = pipeline.rest.get(path).await?.json(200)?;
    ensure!(uncommitted["records"].as_array().map(Vec::len) == Some(1), "{uncommitted}");
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn more_payloads_than_the_engine_keeps_reach_their_tasks() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("pipeline-payloads")?;
    let (_server, pipeline) = start(&scratch).await?;
    let mut stages = chain();
    stages["stages"][0]["outputs"][0]["internal"] = json!(true);
    pipeline.apply(&stages).await?;
    let value = |number: usize| format!("{number}{}", "x".repeat(900_000));
    let task = async |stage: &str, offset: &mut Value| {
        let path = format!(
            "/topics/pipeline.p.{stage}.tasks/partitions/0/records?format=json&count=1&timeout=1000&offset={offset}"
        );
        let mut page = pipeline.rest.get(&path).await?.json(200)?;
        *offset = page["next_offset"].take();
        anyhow::Ok(page.pointer_mut("/records/0/value").map(Value::take))
    };
    for number in 0..20 {
        pipeline.produce("orders", json!([{"value": value(number)}])).await?;
    }
    pipeline.until("/counts/running", 20).await?;
    // A new engine has no payload, however much memory it may keep.
    for operation in ["pause", "resume"] {
        pipeline.operate(operation, json!({})).await?.json(200)?;
    }
    let wait = Wait::new("the tasks", SOON);
    for stage in ["a", "b"] {
        let mut offset = json!(0);
        let mut number = 0;
        while number < 20 {
            let Some(task) = task(stage, &mut offset).await? else {
                wait.pause().await?;
                continue;
            };
            ensure!(
                task["source"]["value"] == value(number),
                "task {number} of {stage} has another record"
            );
            ensure!(stage == "a" || task["inputs"]["a"]["x"] == number);
            pipeline.succeed(&task, number).await?;
            number += 1;
        }
    }
    pipeline.until("/counts/completed", 20).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn the_example_of_the_manual_prints_what_it_shows() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("pipeline-manual")?;
    let (server, _) = start(&scratch).await?;
    let page = std::fs::read_to_string(ottla_tests::root().join("docs/pipelines.md"))?;
    let session = page.split("```").find_map(|block| block.strip_prefix("console"));
    let binary = ottla_tests::ottla::binary()?;
    for step in session.context("no example")?.split("\n$ ").skip(1) {
        let joined = format!("{}\n", step.replace("\\\n", ""));
        let (typed, shown) = joined.split_once('\n').context("no line")?;
        let mut shell = tokio::process::Command::new("sh");
        shell.current_dir(scratch.path()).arg("-c");
        shell.arg(format!("ottla() {{ '{}' \"$@\"; }}; {typed}", binary.display()));
        shell.env("OTTLA_ADMIN", format!("127.0.0.1:{}", server.admin_port()));
        let printed = ottla_tests::process::run(shell, SOON).await?;
        let mut rest = printed.as_str();
        for part in shown.trim().split('…') {
            rest = rest.split_once(part).with_context(|| format!("{typed}: {printed}"))?.1;
        }
        ensure!(rest.trim().is_empty(), "{typed}: {printed}");
    }
    scratch.done();
    Ok(())
}
