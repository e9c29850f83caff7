use ottla::blocking::StepFactory;
use ottla::{Record, StepInputConfig, StepOutputConfig, StoredRecord};

fn main() -> Result<(), ottla::Error> {
    let topics = ottla::blocking::open("memory:")?;
    topics.producer()?.send("orders", [Record::new("tea"), Record::new("milk")])?;
    let factory = StepFactory::new(&topics);

    // The second round stands for a restart after a crash.
    for appended in [2, 0] {
        let input = factory.input("billing-in", StepInputConfig::new(["orders"]))?;
        let mut output = factory.output("billing-out", StepOutputConfig::new("bills"))?;
        let mut orders: Vec<StoredRecord> = Vec::new();
        input.commit(0)?;
        input.read(0, &mut orders)?;
        output.start_step(0)?;
        let bills = orders.iter().map(|order| Record::new(format!("bill {}", order.offset)));
        assert_eq!(output.write(bills)?.appended, appended);
    }
    topics.close()
}
