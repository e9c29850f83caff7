//! The part that the reports of both kinds of restore share: the changes that may be lost, and the aborted transactions.

use ottla_cli_kit::output::{printable, table};
use ottla_model::TransactionalId;
use ottla_operations::LostChange;
use serde::Serialize;

use super::report::first_names;

/// The kinds of change that a restore may lose, and the transactions that it aborts.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Losses {
    lost_changes: Vec<LostKind>,
    aborted_transactions: Vec<String>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct LostKind {
    kind: &'static str,
    effect: &'static str,
    awaits_archive: bool,
}

impl Losses {
    /// The losses of a restore that aborts the transactions of these ids.
    pub fn new(aborted: &[TransactionalId]) -> Self {
        let kind = |change: LostChange| LostKind {
            kind: change.name(),
            effect: change.effect(),
            awaits_archive: change.awaits_archive(),
        };
        Self {
            lost_changes: LostChange::all().into_iter().map(kind).collect(),
            aborted_transactions: aborted.iter().map(ToString::to_string).collect(),
        }
    }

    /// A line for each kind of change, and the effects on running clients. `before_archived` precedes the kinds that
    /// wait for the archive.
    pub fn text(&self, before_archived: &str) -> String {
        let rows = |awaits_archive: bool| {
            let kinds =
                self.lost_changes.iter().filter(|lost| lost.awaits_archive == awaits_archive);
            let row = |lost: &LostKind| [format!("  {}", lost.kind), lost.effect.to_owned()];
            table(&kinds.map(row).collect::<Vec<_>>())
        };
        let aborted = match self.aborted_transactions.as_slice() {
            [] => String::new(),
            ids => format!(
                "Open transactions are aborted, even if they committed later: {}\n",
                printable(&first_names(ids))
            ),
        };
        format!(
            "{}{before_archived}\n{}{aborted}Transactional producers are fenced, and the members of \
             groups must rejoin.\n",
            rows(false),
            rows(true)
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_and_json_list_every_kind_of_change_and_the_aborted_transactions() {
        let losses = Losses::new(&["sink-0-7".into()]);
        let text = losses.text("And these:");
        let (others, archived) = text.split_once("And these:").unwrap();
        let json = serde_json::to_value(&losses).unwrap();
        for (at, change) in LostChange::all().into_iter().enumerate() {
            let part = if change.awaits_archive() { archived } else { others };
            assert!(part.contains(change.name()) && part.contains(change.effect()), "{text}");
            assert_eq!(json["lostChanges"][at]["kind"], change.name());
            assert_eq!(json["lostChanges"][at]["awaitsArchive"], change.awaits_archive());
        }
        assert!(others.contains("inline records") && archived.contains("later: sink-0-7"));
        assert_eq!(json["abortedTransactions"][0], "sink-0-7");
    }
}
