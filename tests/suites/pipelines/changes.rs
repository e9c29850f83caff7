//! Changes of a pipeline and of its source, while instances run.

use ottla_tests::raw::RawClient;

use super::*;

#[tokio::test]
async fn an_instance_keeps_its_version_and_a_new_pipeline_ignores_old_results() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("pipeline-versions")?;
    let (_server, pipeline) = start(&scratch).await?;
    pipeline.order(0..1).await?;
    ensure!(
        pipeline.apply(&chain()).await? == "created"
            && pipeline.apply(&chain()).await? == "unchanged"
    );
    pipeline.tasks("a", 1).await?;
    let shorter = definition(json!([{"name": "a", "outputs": [{"name": "x"}]}]));
    ensure!(pipeline.apply(&shorter).await? == "updated");
    pipeline.order(1..2).await?;
    let tasks = pipeline.tasks("a", 2).await?;
    for task in &tasks {
        pipeline.succeed(task, task["version"].clone()).await?;
    }
    let status = pipeline.until("/counts/completed", 1).await?;
    ensure!(
        status["earlierVersions"] == json!([1]) && status["stages"][1]["isRemoved"] == true,
        "{status}"
    );
    pipeline.succeed(&pipeline.tasks("b", 1).await?[0], 1).await?;
    pipeline.until("/earlierVersions", json!([])).await?;
    ensure!(column(&pipeline.instance("0-0").await?["stages"], "/name") == json!(["a", "b"]));

    pipeline.admin.send("DELETE", "/v1/pipeline?pipeline=p", b"").await?.json(200)?;
    let topics = pipeline.rest.get("/topics").await?.json(200)?;
    ensure!(topics == json!(["orders", "pipeline.p.a.out.x", "pipeline.p.b.out.x"]), "{topics}");
    ensure!(pipeline.apply(&shorter).await? == "created");
    let again = pipeline.tasks("a", 2).await?;
    pipeline.succeed(&tasks[0], "of the deleted pipeline").await?;
    pipeline.succeed(&again[0], "new").await?;
    pipeline.until("/counts/completed", 1).await?;
    ensure!(pipeline.outputs("a").await? == json!([1, 2, "new"]));
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_source_can_grow_lose_records_and_be_created_again() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("pipeline-source")?;
    let (server, pipeline) = start(&scratch).await?;
    pipeline.order(0..1).await?;
    pipeline.apply(&chain()).await?;
    let first = pipeline.tasks("a", 1).await?.remove(0);

    pipeline.operate("pause", json!({})).await?.json(200)?;
    pipeline.order(1..4).await?;
    let mut client = RawClient::connect(&server.bootstrap()).await?;
    ensure!(topic::delete_records(&mut client, "orders", 3).await? == (3, 0));
    let paused = pipeline.until("/state", "paused").await?;
    ensure!(paused["sourceLag"] == 1 && paused["counts"]["running"] == 1, "{paused}");
    pipeline.operate("resume", json!({})).await?.json(200)?;
    pipeline.until("/counts/lost", 2).await?;
    pipeline.tasks("a", 2).await?;

    server.ask("topic add-partitions orders --total 2").await?;
    pipeline.produce("orders", json!([{"value": 4, "partition": 1}])).await?;
    pipeline.tasks("a", 3).await?;

    topic::delete(&server.bootstrap(), "orders").await?;
    pipeline.until("/error", "the topic orders does not exist").await?;
    pipeline.succeed(&first, 1).await?;
    ensure!(pipeline.tasks("b", 1).await?[0]["source"]["value"] == 0);
    topic::create(&server.bootstrap(), "orders", 1).await?;
    pipeline.order(5..6).await?;
    let tasks = Value::from(pipeline.tasks("a", 4).await?);
    ensure!(
        column(&tasks, "/source/value") == json!([0, 3, 4, 5])
            && tasks[3]["instance"] != first["instance"]
    );
    pipeline.until("/lastLoss/message", "deleted and created again").await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_source_that_a_link_copies_again_starts_no_second_instances() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("pipeline-mirror")?;
    let (east, at_east) = start(&scratch).await?;
    at_east.order(0..2).await?;
    let mut west = Ottla::new(&scratch, "west")?.with_http()?;
    west.start().await?;
    west.ask(&format!("link create east --source {}", east.bootstrap())).await?;
    west.ask("link status east --wait").await?;
    let pipeline = TestedPipeline::at(&west);
    pipeline.apply(&chain()).await?;
    let first = pipeline.tasks("a", 2).await?.remove(0);

    topic::delete(&west.bootstrap(), "orders").await?;
    pipeline.until("/error", "a link has replaced the source orders").await?;
    pipeline.succeed(&first, 1).await?;
    pipeline.tasks("b", 1).await?;
    pipeline.tasks("a", 2).await?;
    drop((east, west));
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_purge_names_a_pipeline_and_waits_only_for_its_unread_records() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("pipeline-purge")?;
    let mut server = Ottla::new(&scratch, "server")?
        .with_http()?
        .env("OTTLA__SWEEP__INTERVAL", "100ms")
        .env("OTTLA__SWEEP__CONDEMNED_DELAY", "100ms");
    server.start().await?;
    topic::create(&server.bootstrap(), "orders", 1).await?;
    let pipeline = TestedPipeline::at(&server);
    let mut latest = chain();
    latest["start"] = json!("latest");
    pipeline.order(0..1).await?;
    pipeline.apply(&latest).await?;
    pipeline.order(1..2).await?;
    pipeline.tasks("a", 1).await?;
    let printed = server.succeed("topic purge orders").await?;
    ensure!(printed.contains("Pipeline \"p\" keeps copies"), "{printed}");

    pipeline.operate("pause", json!({})).await?.json(200)?;
    pipeline.order(2..3).await?;
    server.ask("topic trim orders --to 2 --yes").await?;
    let (status, _, errors) = server.run_beside("topic purge orders").await?;
    ensure!(status.code() == Some(3) && errors.contains("pipeline p holds"), "{errors}");
    ensure!(errors.contains("ottla pipeline describe p"), "{errors}");
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_source_alias_that_leaves_and_returns_starts_no_second_instances() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("pipeline-moved-alias")?;
    let (server, pipeline) = start(&scratch).await?;
    topic::create(&server.bootstrap(), "other", 1).await?;
    server.ask("alias create feed orders").await?;
    let mut single = definition(json!([{"name": "a", "outputs": [{"name": "x"}]}]));
    single["source"] = "feed".into();
    pipeline.apply(&single).await?;
    pipeline.order(0..1).await?;
    pipeline.succeed(&pipeline.tasks("a", 1).await?[0], 1).await?;
    pipeline.until("/counts/completed", 1).await?;

    let move_alias = async |target: &str| {
        topic::delete(&server.bootstrap(), "feed").await?;
        server.ask(&format!("alias create feed {target}")).await
    };
    move_alias("other").await?;
    pipeline.until("/error", "leads to another topic").await?;
    pipeline.order(1..2).await?;
    move_alias("orders").await?;
    let tasks = Value::from(pipeline.tasks("a", 2).await?);
    ensure!(column(&tasks, "/source/value") == json!([0, 1]), "{tasks}");
    scratch.done();
    Ok(())
}
