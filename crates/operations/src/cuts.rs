//! The cuts of a cluster, through the admin listener of one of its brokers, and the offsets that readers take from them.

use std::collections::{BTreeMap, BTreeSet};

use ottla_admin::api::table::{CREATE_CUT, DELETE_CUT, GET_CUT, LIST_CUTS};
use ottla_admin::api::{CutName, CutQuery, CutRequest, NoFields};
use ottla_client::admin::NodeClient;
use ottla_client::cluster::ClusterClient;
use ottla_client::cuts::{CutCreation, CutRow};
use ottla_client::failure::{Failure, FailureKind};
use ottla_client::topics::{OffsetRanges, TopicPlacement};
use ottla_model::counted;
use ottla_model::cut::{ClusterCut, CutError, CutSummary, DescribedCut, PartitionCut};
use ottla_wire::cut_filter::CutFilter;

pub use ottla_service::NewCut;

/// The operations on cuts, at one node.
pub struct CutClient(pub NodeClient);

impl CutClient {
    /// Creates a cut, and returns once a restore would keep it.
    pub async fn create(&self, new: &NewCut) -> Result<CutCreation, Failure> {
        let request = CutRequest {
            name: new.name.clone(),
            topics: new.topics.clone(),
            hold_ms: new.hold.map(|hold| hold.as_millis() as u64),
            hold_from: new.hold_from.clone(),
            if_not_exists: new.may_exist,
        };
        self.0.ask(CREATE_CUT, &request).await
    }

    /// All cuts, the oldest first.
    pub async fn list(&self) -> Result<Vec<CutRow>, Failure> {
        Ok(self.0.ask(LIST_CUTS, &NoFields {}).await?.cuts)
    }

    /// A cut with the topics that the user may describe.
    pub async fn describe(&self, name: &str) -> Result<DescribedCut, Failure> {
        self.read_pages(name, None).await
    }

    /// The same for a reader of these names. It also has those that are aliases, each with the offsets of its topic.
    ///
    /// # Errors
    /// When one is an alias of another namespace's topic.
    pub async fn describe_for(
        &self,
        name: &str,
        used_names: &[impl AsRef<str>],
    ) -> Result<DescribedCut, Failure> {
        let DescribedCut { cut, mut present } = self.describe(name).await?;
        let ClusterCut { summary, mut topics } = cut;
        for alias in self.aliases_among(used_names).await? {
            let of_alias = self.read_pages(name, Some(alias.clone())).await?;
            if of_alias.cut.summary.position != summary.position {
                return Err(changed(name));
            }
            // A deleted topic may have had the name of the alias.
            topics.retain(|topic| topic.name != alias);
            topics.extend(of_alias.cut.topics);
            present.extend(of_alias.present);
        }
        Ok(DescribedCut { cut: ClusterCut::new(summary, topics), present })
    }

    async fn aliases_among(&self, names: &[impl AsRef<str>]) -> Result<Vec<String>, Failure> {
        if names.is_empty() {
            return Ok(Vec::new());
        }
        let aliases = match self.0.aliases().await {
            // A node of an earlier release has none.
            Err(failure) if failure.is_not_found() => Vec::new(),
            listed => listed?,
        };
        let names: BTreeSet<&str> = names.iter().map(AsRef::as_ref).collect();
        let aliases = aliases.into_iter().map(|alias| alias.name);
        Ok(aliases.filter(|alias| names.contains(alias.as_str())).collect())
    }

    async fn read_pages(&self, name: &str, topic: Option<String>) -> Result<DescribedCut, Failure> {
        let mut query = CutQuery { cut: name.to_owned(), topic, after: String::new() };
        let mut page = self.0.ask(GET_CUT, &query).await?;
        let first = page.cut.clone();
        let mut topics = Vec::new();
        let mut present = BTreeMap::new();
        loop {
            for row in page.topics {
                let partitions = row.present_partitions;
                let malformed = || Failure::new(format!("{}: a cut is malformed", self.0.address));
                let topic = row.into_topic().ok_or_else(malformed)?;
                present.extend(partitions.map(|partitions| (topic.id, partitions)));
                topics.push(topic);
            }
            let Some(after) = page.next else { break };
            query.after = after;
            page = self.0.ask(GET_CUT, &query).await?;
            if page.cut != first {
                return Err(changed(name));
            }
        }
        Ok(DescribedCut { cut: ClusterCut::new(first.into(), topics), present })
    }

    /// Deletes a cut with its hold.
    pub async fn delete(&self, name: &str) -> Result<(), Failure> {
        self.0.perform(DELETE_CUT, &CutName { cut: name.to_owned() }).await
    }
}

fn changed(name: &str) -> Failure {
    Failure::new(format!("cut {name} has changed; repeat the command"))
}

/// The failure of a command that cannot use a cut.
pub fn cut_failure(error: CutError) -> Failure {
    let kind = match error {
        CutError::IllegalName | CutError::Reversed { .. } => FailureKind::Usage,
        CutError::Unknown(_) | CutError::NotCovered { .. } => FailureKind::NotFound,
        CutError::Recreated { .. } => FailureKind::Other,
    };
    Failure::new(error).with_kind(kind)
}

/// The warning for a reader that takes only the offsets of a cut, if those are not exact.
pub fn inexact_warning(summary: &CutSummary) -> Option<String> {
    (summary.open_transactions > 0).then(|| {
        format!(
            "warning: cut {} has {}, so its offsets alone are not exact: records of the cut may lie \
             after them. `ottla topic consume` and the library read it exactly",
            summary.name,
            counted(summary.open_transactions, "open transaction")
        )
    })
}

/// The offset of each partition by topic. Its JSON is that of Spark's `startingOffsets` and `endingOffsets`.
pub type SparkOffsets = BTreeMap<String, BTreeMap<i32, i64>>;

/// The last stable offsets of a cut, for all present partitions of the topics of `shape`. That is the same cut, or a later
/// one. Spark demands an offset for every partition, so those that the cut lacks have 0.
pub fn spark_offsets(cut: &ClusterCut, shape: &DescribedCut) -> Result<SparkOffsets, CutError> {
    cut.check_precedes(&shape.cut)?;
    let mut offsets = SparkOffsets::new();
    for topic in &shape.cut.topics {
        let Some(partitions) = shape.present.get(&topic.id) else { continue };
        let of_topic = offsets.entry(topic.name.clone()).or_default();
        for index in 0..*partitions {
            of_topic.insert(index, cut.partition(&topic.name, topic.id, index)?.stable().0);
        }
    }
    Ok(offsets)
}

/// The cuts between which a topic is read.
#[derive(Debug, Default)]
pub struct CutBounds {
    /// The reader leaves out its records.
    pub from: Option<ClusterCut>,
    /// The reader has only its records.
    pub until: Option<ClusterCut>,
}

impl CutBounds {
    /// Moves the ends of `ranges` to the cuts, and returns the filter of each partition. `logs` are the offsets that the
    /// partitions have now.
    pub fn narrow(
        &self,
        client: &ClusterClient,
        topic: &TopicPlacement,
        logs: &OffsetRanges,
        ranges: &mut OffsetRanges,
    ) -> Result<BTreeMap<i32, CutFilter>, Failure> {
        let mut filters = BTreeMap::new();
        match (&self.from, &self.until) {
            (None, None) => return Ok(filters),
            (Some(from), Some(until)) => from.check_precedes(until).map_err(cut_failure)?,
            _ => {}
        }
        if topic.is_internal {
            return Err(Failure::new(format!("topic {} is internal, and in no cut", topic.name)));
        }
        for ((index, range), log) in ranges.iter_mut().zip(logs.values()) {
            let at = |cut: &Option<ClusterCut>| {
                let found = cut.as_ref().map(|cut| cut.partition(&topic.name, topic.id, *index));
                found.transpose().map_err(cut_failure)
            };
            let earlier = at(&self.from)?;
            let later = at(&self.until)?;
            range.start = earlier.as_ref().map_or(range.start, |cut| cut.stable().0);
            range.end = later.as_ref().map_or(range.end, |cut| cut.end.0).max(range.start);
            let place = || format!("topic {}, partition {index}", topic.name);
            if range.start < log.start && !range.is_empty() {
                return Err(Failure::new(format!(
                    "{}: offsets {} to {} are deleted; `ottla cut create --hold` keeps records",
                    place(),
                    range.start,
                    log.start.min(range.end) - 1
                )));
            }
            let has_lost = |cut: &&PartitionCut| cut.log_start.0 < log.start.min(cut.end.0);
            if earlier.is_none() && later.as_ref().filter(has_lost).is_some() {
                let lost = format!("the cut's records before offset {} are deleted", log.start);
                client.note(&format!("warning: {}: {lost}", place()));
            }
            filters.insert(*index, CutFilter::new(earlier.unwrap_or_default(), later, range.end));
        }
        Ok(filters)
    }
}
