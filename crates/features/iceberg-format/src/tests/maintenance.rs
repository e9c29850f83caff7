//! Merges, expiry and cleanup.

use super::*;

/// The most that a table needed during some commits, and the metadata that they wrote.
#[derive(Debug, Default)]
struct Extent {
    manifests: usize,
    data_files: u64,
    stored_files: usize,
    written_bytes: u64,
}

async fn stays_flat(commits: i64) {
    let world = World::new();
    let mut table = world.create(&events()).await;
    let mut memory = MaintenanceMemory::default();
    let mut quarters = Vec::new();
    for quarter in 0..4 {
        let mut extent = Extent::default();
        for id in quarter * commits / 4..(quarter + 1) * commits / 4 {
            add(&mut table, [id]).await;
            world.clock.advance(60_000);
            while table.maintain(&terms(), &mut memory).await.unwrap() {}
            extent.manifests = extent.manifests.max(table.manifests().await.unwrap().len());
            extent.data_files = extent.data_files.max(table.totals().files);
            extent.stored_files = extent.stored_files.max(world.folder.0.lock().files.len());
        }
        let written = std::mem::take(&mut world.folder.0.lock().written_bytes);
        extent.written_bytes = written["avro"] + written["json"];
        quarters.push(extent);
    }
    let last = &quarters[3];
    assert!(
        last.manifests <= 10 && last.data_files <= 40 && last.stored_files <= 200,
        "{quarters:?}"
    );
    assert!(last.written_bytes <= quarters[1].written_bytes * 5 / 4, "{quarters:?}");
    assert_eq!(table.totals().snapshots, 5);
    assert_eq!(world.ids().await, Vec::from_iter(0..commits));
}

#[tokio::test(start_paused = true)]
async fn metadata_stays_flat_over_200_commits() {
    stays_flat(200).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "make test-long"]
async fn metadata_stays_flat_over_10_000_commits() {
    stays_flat(10_000).await;
}

#[tokio::test(start_paused = true)]
async fn appends_alone_keep_the_manifests_few() {
    let world = World::new();
    let mut table = world.create(&events()).await;
    table.maintain(&terms(), &mut MaintenanceMemory::default()).await.unwrap();
    for id in 0..70 {
        add(&mut table, [id]).await;
        // Three each of 1, 4 and 16 files.
        assert!(table.manifests().await.unwrap().len() <= 9);
    }
    assert_eq!(world.ids().await, Vec::from_iter(0..70));
}

#[tokio::test(start_paused = true)]
async fn a_quiet_table_ends_with_a_file_for_each_partition_and_makes_no_request() {
    let world = World::new();
    let mut table = world.create(&events()).await;
    let ids = [0, 1, 2, 2000, 2001];
    add(&mut table, ids).await;
    world.folder.put("data/of-spark.parquet", "x".into()).await.unwrap();
    let expiry = Some(RowExpiry { column: "at".into(), before_micros: 0 });
    let terms = MaintenanceTerms { snapshots_max: 1, expiry, ..terms() };
    let mut memory = world.settle(&mut table, &terms).await;
    assert_eq!(world.ids().await, ids);
    let stored = world.folder.paths("data.parquet");
    let bytes: usize = stored.iter().map(|path| world.folder.content(path).unwrap().len()).sum();
    let totals = table.totals();
    assert_eq!(
        (totals.rows, totals.files, totals.bytes, totals.snapshots),
        (5, 2, bytes as u64, 1)
    );
    assert_eq!(world.folder.paths("list.avro").len(), 1);
    assert!(world.folder.content("data/of-spark.parquet").is_some());

    let before = world.folder.requests();
    for _ in 0..10 {
        world.clock.advance(3_600_000);
        assert!(!table.maintain(&terms, &mut memory).await.unwrap());
    }
    assert_eq!(world.folder.requests(), before);
}

#[tokio::test(start_paused = true)]
async fn a_file_without_a_reference_stays_for_the_grace() {
    let world = World::new();
    let mut table = world.create(&events()).await;
    add(&mut table, [0, 2000]).await;
    let terms = MaintenanceTerms { snapshots_max: 1, ..terms() };
    let mut memory = MaintenanceMemory::default();
    for (pause_ms, lists) in [(0, 3), (GRACE_MS - 1, 3), (1, 1)] {
        world.clock.advance(pause_ms);
        while table.maintain(&terms, &mut memory).await.unwrap() {}
        assert_eq!(world.folder.paths("list.avro").len(), lists);
    }
}

#[tokio::test(start_paused = true)]
async fn rows_expire_by_whole_files_and_are_not_merged_with_younger_ones() {
    let world = World::new();
    let mut table = world.create(&events()).await;
    add(&mut table, [-100, -60, -2, -1]).await;
    for (minutes, expected) in [(-100, &[-100, -60, -2, -1][..]), (-99, &[-60, -2, -1]), (0, &[])] {
        let before_micros = (START_MS + minutes * 60_000) * 1000;
        let expiry = Some(RowExpiry { column: "at".into(), before_micros });
        world.settle(&mut table, &MaintenanceTerms { expiry, snapshots_max: 1, ..terms() }).await;
        assert_eq!(world.ids().await, expected);
    }
    assert_eq!(world.folder.paths("data.parquet"), [""; 0]);
    assert_eq!(table.totals().bytes, 0);
}

#[tokio::test(start_paused = true)]
async fn a_damaged_file_is_reported_once_and_the_others_are_merged() {
    let world = World::new();
    let mut table = world.create(&events()).await;
    add(&mut table, 0..4).await;
    let damaged = world.folder.paths("data.parquet").remove(1);
    world.folder.0.lock().files.insert(damaged.clone(), "rubbish".into());
    world.clock.advance(GRACE_MS);
    let mut memory = MaintenanceMemory::default();
    let error = table.maintain(&terms(), &mut memory).await.unwrap_err();
    assert!(error.message.contains(&damaged), "{error}");
    while table.maintain(&terms(), &mut memory).await.unwrap() {}
    assert_eq!(table.totals().files, 2);
}

#[tokio::test(start_paused = true)]
async fn nothing_is_deleted_while_a_manifest_cannot_be_read() {
    let world = World::new();
    let mut table = world.create(&events()).await;
    add(&mut table, [0]).await;
    let path = world.folder.paths("manifest.avro").remove(0);
    let whole = world.folder.content(&path).unwrap();
    let listed = table.manifests().await.unwrap()[0].clone();
    // The header is JSON, in which little can go wrong.
    for length in (0..40).chain(whole.len() - 300..whole.len()) {
        ManifestReading::default().read(&listed, &whole[..length]).unwrap_err();
    }
    world.folder.0.lock().files.insert(path, whole.slice(..whole.len() - 1));
    let mut memory = MaintenanceMemory::default();
    for _ in 0..3 {
        assert_eq!(
            kind(table.maintain(&terms(), &mut memory).await),
            Some(IcebergErrorKind::Invalid)
        );
        world.clock.advance(GRACE_MS);
    }
    assert_eq!(world.folder.paths("data.parquet").len(), 1);
}
