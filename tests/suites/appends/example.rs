use ottla::{Record, SourceRecord};

fn main() -> Result<(), ottla::Error> {
    let topics = ottla::blocking::open("memory:")?;
    let mut source = topics.open_source("importer")?;
    let line =
        |number: u64| SourceRecord::new(number, "lines", Record::new(format!("line {number}")));
    source.append(&[line(1), line(2)])?;
    let receipt = source.append(&[line(2), line(3)])?;
    assert_eq!((receipt.appended, receipt.skipped), (1, 1));
    assert_eq!(topics.source_position("importer")?, Some(3.into()));
    topics.close()
}
