//! Plans that cannot work, and the protection of the state topic.

use super::*;

/// The error of `ottla apply --dry-run`.
async fn refusal(scratch: &Scratch, server: &Ottla, text: &str) -> Result<String> {
    let file = scratch.path().join("plan.yaml");
    std::fs::write(&file, text)?;
    let command =
        format!("apply -f {} --dry-run --bootstrap {}", file.display(), server.bootstrap());
    let planned = server.ask(&command).await;
    Ok(format!("{:#}", planned.err().with_context(|| format!("{text} has passed"))?))
}

fn writing(source: &str, output: &str) -> String {
    let stage = format!("{{name: a, outputs: [{{name: x, topic: {output}}}]}}");
    format!("pipelines: [{{name: q, source: {source}, stages: [{stage}]}}]\n")
}

#[tokio::test]
async fn a_plan_refuses_loops_and_outputs_to_the_topics_of_the_cluster_or_a_pipeline() -> Result<()>
{
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("pipeline-plans")?;
    let (server, pipeline) = start(&scratch).await?;
    pipeline.apply(&chain()).await?;
    server.ask("alias create feed orders").await?;
    server.ask("alias create hidden pipeline.p.state").await?;
    let with_new_alias = writing("new", "orders") + "aliases: [{name: new, topic: orders}]";
    for (text, expected) in [
        (writing("feed", "orders"), "are one topic"),
        (writing("orders", "feed"), "are one topic"),
        (with_new_alias, "are one topic"),
        (writing("orders", "__consumer_offsets"), "is an internal topic"),
        (writing("orders", "pipeline.p.a.tasks"), "name another topic"),
        (writing("orders", "hidden"), "is a topic of the pipeline p"),
    ] {
        let error = refusal(&scratch, &server, &text).await?;
        ensure!(error.contains(expected), "{text}: {error}");
    }
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn the_state_topic_stays_compacted_and_its_deletion_has_a_remedy() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("pipeline-state")?;
    let (server, pipeline) = start(&scratch).await?;
    pipeline.apply(&chain()).await?;
    let alter = "topic alter pipeline.p.state --set cleanup.policy=delete";
    let error = server.ask_as_client(alter).await.err().context("it has changed")?;
    ensure!(format!("{error:#}").contains("must stay compact"), "{error:#}");

    topic::delete(&server.bootstrap(), "pipeline.p.state").await?;
    pipeline.until("/error", "run `ottla pipeline delete`").await?;
    ensure!(pipeline.try_apply(&chain()).await?.text().contains("run `ottla pipeline delete`"));
    pipeline.admin.send("DELETE", "/v1/pipeline?pipeline=p", b"").await?.json(200)?;
    ensure!(pipeline.apply(&chain()).await? == "created");
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn no_alias_under_a_name_of_the_pipeline_makes_a_loop() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("pipeline-names")?;
    let (server, pipeline) = start(&scratch).await?;
    for (name, expected) in [
        ("a.out.x", "are one topic"),
        ("a.tasks", "is an alias"),
        ("b.results", "is an alias"),
        ("history", "is an alias"),
    ] {
        server.ask(&format!("alias create pipeline.p.{name} orders")).await?;
        let refusal = pipeline.try_apply(&chain()).await?.text();
        ensure!(refusal.contains(expected), "{name}: {refusal}");
        topic::delete(&server.bootstrap(), &format!("pipeline.p.{name}")).await?;
    }

    pipeline.apply(&chain()).await?;
    for (name, expected) in [("a.out.x", "are one topic"), ("a.tasks", "is an alias")] {
        topic::delete(&server.bootstrap(), &format!("pipeline.p.{name}")).await?;
        server.ask(&format!("alias create pipeline.p.{name} orders")).await?;
        pipeline.until("/error", expected).await?;
    }
    scratch.done();
    Ok(())
}
