//! An alias is the same topic, and one that is replaced gives and takes no records.

use ottla::StepOutputConfig;

use super::*;

#[tokio::test]
async fn an_alias_is_the_same_topic_until_it_is_replaced() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("steps-aliases")?;
    let (server, ottla, factory) = start_process(&scratch).await?;
    server.ask("alias create sales events").await?;
    let by_alias = || StepInputConfig::new(["sales"]);
    let mut output = factory.output("output", StepOutputConfig::new(TOPIC)).await?;
    output.start_step(0)?;
    output.write(numbered(0..2)).await?;
    factory.input(NAME, config()).await?.commit(0).await?;

    let mut output = factory.output("output", StepOutputConfig::new("sales")).await?;
    output.start_step(0)?;
    ensure!(output.write(numbered(0..3)).await?.appended == 1);
    let input = factory.input(NAME, by_alias()).await?;
    for changes in [input.changes(), output.changes()] {
        ensure!(changes == ["topic events is now named sales: it is the same topic"]);
    }
    input.commit(1).await?;
    ensure!(numbers(&replay(&input, 0).await?) == [0, 1]);
    input.expire(1).await?;
    let described = server.ask(&format!("source describe {NAME}")).await?;
    ensure!(described.contains("steps 1 to 1, 2 is open"), "{described}");
    let both = factory.input("both", StepInputConfig::new([TOPIC, "sales"])).await;
    expect_error(both, ErrorKind::Invalid, "one topic twice")?;

    ottla.producer().await?.send("other", numbered(90..99)).await?;
    server.ask("alias delete sales --yes").await?;
    server.ask("alias create sales other").await?;
    let mut seen = SeenEvents::default();
    for step in [1, 2] {
        expect_error(input.read(step, &mut seen).await, ErrorKind::NotFound, "or replaced")?;
    }
    ensure!(seen.records.is_empty() && seen.signals.is_empty());
    expect_error(output.write(numbered(3..4)).await, ErrorKind::NotFound, "or replaced")?;
    let reason = "an alias of another topic now";
    expect_error(factory.input(NAME, by_alias()).await, ErrorKind::Invalid, reason)?;
    let reopened = factory.output("output", StepOutputConfig::new("sales")).await;
    expect_error(reopened, ErrorKind::Invalid, reason)?;

    let input = factory.input(NAME, config()).await?;
    ensure!(numbers(&replay(&input, 1).await?) == [2] && next_step(&input).await?.is_empty());
    ensure!(ottla.offsets("other").await?[0].end == 9);
    scratch.done();
    Ok(())
}
