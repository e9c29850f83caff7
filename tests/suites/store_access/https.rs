//! A store behind HTTPS, with an authority of its own.

use std::time::Duration;

use anyhow::{Result, ensure};
use ottla_tests::ottla::Ottla;
use ottla_tests::scratch::Scratch;
use ottla_tests::store_front::{StoreFront, StoreScheme};
use ottla_tests::topic;
use ottla_tests::versitygw::Versitygw;
use ottla_tests::wait::{SOON, Wait};

#[tokio::test(flavor = "multi_thread")]
async fn records_are_uploaded_merged_on_other_threads_and_read_again() -> Result<()> {
    ottla_tests::isolate!(Light, "versitygw");
    let scratch = Scratch::new("store-https")?;
    let s3 = Versitygw::start_new(&scratch).await?;
    let front = StoreFront::start(&scratch, &s3, StoreScheme::Https, Duration::from_millis(1))?;
    let server = front.serve(Ottla::new(&scratch, "node")?).objects_only("a merge needs objects");
    let mut server = server.env("OTTLA__MERGE__AGE", "0ms").env("OTTLA__MERGE__INTERVAL", "100ms");
    server.start().await?;
    topic::create(&server.bootstrap(), "orders", 1).await?;
    let time = ottla_env::Clock::system().now().0;
    let values: Vec<String> = (0..40).map(|at| format!("{at:07}").repeat(50_000)).collect();
    for value in &values {
        let batch = topic::batch(std::slice::from_ref(value), time, None)?;
        let request = topic::produce_request("orders", 0, batch);
        ensure!(topic::produce_one(&server.bootstrap(), &request).await?.0 == 0);
    }
    let wait = Wait::new("a merge", SOON);
    while server.scrape().await?.sum("ottla_merge_bytes_total", &[]) == 0.0 {
        wait.pause().await?;
    }
    let threads = std::fs::read_dir(format!("/proc/{}/task", server.process()?.id()?))?.flatten();
    let mut names =
        threads.filter_map(|thread| std::fs::read_to_string(thread.path().join("comm")).ok());
    ensure!(names.any(|name| name.trim() == "ottla-merge"));

    server.stop().await?;
    server.start().await?;
    let read = topic::read(&server.bootstrap(), "orders", 0).await?.records;
    ensure!(read.iter().map(|(.., value)| value).eq(&values), "other records were read");
    scratch.done();
    Ok(())
}
