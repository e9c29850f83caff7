//! From saved samples to pages, in a scratch folder with a copy of the real page.

use ottla_tests::Scratch;

use super::*;
use crate::report::Report;
use crate::side::Side;
use crate::targets::PRODUCE;

fn checkout(test: &str) -> Result<Scratch> {
    let scratch = Scratch::new(&format!("publish-{test}"))?;
    fs::create_dir(scratch.path().join("docs"))?;
    fs::copy(ottla_tests::root().join(PAGE), scratch.path().join(PAGE))?;
    fs::write(scratch.path().join(README), "<!-- bench:headline --><!-- /bench:headline -->")?;
    Ok(scratch)
}

/// Each measure has the samples 100, 101, … for Kafka, 200, 201, … for Ottla, and 777,777 for the baseline.
fn result(case: &str, measures: &[Measure], runs: u32) -> CaseResult {
    let mut report = Report::default();
    for run in (0..runs).map(f64::from) {
        for &measure in measures {
            report.add(measure, Side::Kafka, 100.0 + run);
            report.add(measure, Side::Ottla, 200.0 + run);
            report.add(measure, Side::Baseline, 777_777.0);
        }
    }
    CaseResult { case: case.to_owned(), provenance: Provenance::default(), seconds: 1.0, report }
}

#[test]
fn invocations_add_up_and_losses_stand_beside_wins() -> Result<()> {
    let scratch = checkout("pages")?;
    let root = scratch.path();
    result("throughput", &CATCH_UP_WARM, 5).save(root)?;
    result("throughput", &CATCH_UP_WARM, 3).save(root)?;
    let mut single = result("single-records", &[SYNCHRONOUS_SIZES[0].1], 3);
    single.provenance.variables.push("OTTLA_BENCH_RECORDS=9".to_owned());
    single.save(root)?;
    run(root)?;

    let read = |path| fs::read_to_string(root.join(path));
    for text in [read(PAGE)?, read(README)?] {
        assert!(text.contains("| MB/s | 101 (100–102) | 201 (200–202) | 1.99 | Ottla |"), "{text}");
        assert!(text.contains("1 KB, p50 | ms | 101 (100–102) | 201 (200–202) | 1.99 | Kafka |"));
        assert!(
            !text.contains("777,777") && !text.contains("Target") && !text.contains("missed**")
        );
    }
    assert!(read(PAGE)?.contains("`OTTLA_BENCH_RECORDS=9 make bench CASES=\"single-records\"`"));
    assert!(read("docs/plots/one-node.svg")?.contains(CATCH_UP_WARM[0].name));

    // A result that cannot be published leaves neither rows nor a plot behind.
    result("throughput", &CATCH_UP_WARM, 2).save(root)?;
    run(root)?;
    assert!(!read(README)?.contains("Catch up") && !read(PAGE)?.contains("one-node.svg"));
    assert!(!root.join("docs/plots/one-node.svg").exists());
    scratch.done();
    Ok(())
}

#[test]
fn a_result_of_another_method_is_refused() {
    let refusal = |change: fn(&mut CaseResult)| {
        let mut result = result("throughput", &PRODUCE, 3);
        change(&mut result);
        check(&result, &SECTIONS[0]).err().map(|reason| reason.to_string()).unwrap_or_default()
    };
    assert_eq!(refusal(|_| ()), "");
    assert!(refusal(|it| it.provenance.is_debug_build = true).contains("debug build"));
    assert!(refusal(|it| it.provenance.inherited_settings.push("X".to_owned())).contains("with X"));
    assert!(refusal(|it| it.report = Report::default()).contains("without Kafka"));
    assert!(refusal(|it| *it = result("one", &PRODUCE, 2)).contains("fewer than 3 runs"));
}

#[test]
fn an_error_changes_no_file() -> Result<()> {
    let scratch = checkout("errors")?;
    let root = scratch.path();
    let page = fs::read_to_string(root.join(PAGE))?;
    let error = || format!("{:#}", run(root).unwrap_err());
    assert!(error().contains("no saved result"));

    result("throughput", &PRODUCE, 3).save(root)?;
    fs::write(root.join(README), "no markers")?;
    assert!(error().contains("bench:headline"));

    let mut elsewhere = result("life", &[LIFE.whole], 3);
    elsewhere.provenance.machine = "another".to_owned();
    elsewhere.save(root)?;
    assert!(error().contains("several machines"));

    assert_eq!(fs::read_to_string(root.join(PAGE))?, page);
    assert!(!root.join(PLOTS).exists());
    scratch.done();
    Ok(())
}
