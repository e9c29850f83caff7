//! The dependents of a topic, for its description and for the previews of deletions.

use ottla_admin::api::DependentList;
use ottla_cli_kit::output::print_error;
use ottla_cli_kit::target::NodeAddress;

/// `None` if they are unknown, which a note says. The commands about topics also work with Kafka's port alone.
pub async fn dependents(address: &NodeAddress, topic: &str) -> Option<DependentList> {
    let asked = Box::pin(DependentList::ask(address.admin(), topic)).await;
    let note =
        |failure: &_| print_error(&format!("note: what uses the topic is unknown: {failure}"));
    asked.inspect_err(note).ok()
}

/// The dependents as the continuation of a sentence about the topic; empty without any.
pub async fn dependents_clause(address: &NodeAddress, topic: &str) -> String {
    let words = dependents(address, topic).await.and_then(|list| list.in_words());
    words.map(|words| format!("; {words}")).unwrap_or_default()
}
