//! The same requests to both servers, and the differences between their answers.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_env::delay;
use tokio::time::Instant;

use super::answer::PRESENT;
use super::case::Case;
use super::server::{CONNECTION, Fields, SILENT, Server};

/// Versions, by API key, that both servers advertise and neither has: librdkafka wants Produce to begin at 0
/// (KAFKA-18659).
const ONLY_ADVERTISED: [(i16, i16); 3] = [(0, 0), (0, 1), (0, 2)];

/// Variations that nobody asks, by the beginning of their names.
const LEFT_OUT: [&str; 6] = [
    // Both wait for records.
    "ShareFetch max_wait_ms is the largest",
    // Kafka's answer depends on its speed in loading that group.
    "ShareFetch group_id",
    // Kafka lists the partition in some runs only.
    "ShareFetch max_bytes is -1",
    // The answer has the topics of other questions, or the bytes that those have written.
    "DescribeLogDirs topics is a null list",
    "ElectLeaders topic_partitions is a null list",
    // Kafka's controller fails at an unknown operation, and nothing else is changed for seconds.
    "IncrementalAlterConfigs resources.configs.config_operation",
];

/// The value of [`CONNECTION`] when the server has answered.
const ANSWERED: &str = "answered";
/// The field with the code of an error.
const ERROR: &str = "error_code";

/// The time for the answer to any question.
const ANSWER_WITHIN: Duration = Duration::from_secs(60);
/// The time for an answer of Kafka that never came, by the list of known differences.
const SILENCE: Duration = Duration::from_millis(300);
/// The time in which Kafka's broker learns of a change by its controller.
const LEARNT_WITHIN: Duration = Duration::from_secs(30);

/// Both servers, and all that their answers have shown.
pub struct Comparison {
    kafka: Server,
    ottla: Server,
    /// The versions that both advertise, by API key.
    shared: BTreeSet<(i16, i16)>,
    /// Those with a varied question.
    varied: BTreeSet<(i16, i16)>,
    /// The APIs with a question of users.
    asked_by_users: BTreeSet<i16>,
    /// Questions that no version can ask.
    never_asked: Vec<String>,
    /// The list of known differences.
    known: BTreeSet<String>,
    /// The differences in the known form: `API case field: Kafka's value | Ottla's value`, each with its versions or users.
    found: BTreeMap<String, BTreeSet<String>>,
}

impl Comparison {
    /// Nothing is compared yet. `known` is the list of known differences.
    pub fn new(kafka: Server, ottla: Server, known: &str) -> Self {
        let mut shared = BTreeSet::new();
        for (key, theirs) in &kafka.versions {
            let Some(ours) = ottla.versions.get(key) else { continue };
            let versions = theirs.0.max(ours.0)..=theirs.1.min(ours.1);
            shared.extend(versions.map(|version| (*key, version)));
        }
        let is_difference = |line: &&str| !line.is_empty() && !line.starts_with('#');
        let known = known.lines().filter(is_difference).map(str::to_owned).collect();
        let (varied, asked_by_users, never_asked, found) = Default::default();
        Self { kafka, ottla, shared, varied, asked_by_users, never_asked, known, found }
    }

    /// The versions that can ask a question, with the bodies for both servers.
    fn requests(&self, case: &Case) -> Vec<(i16, [Vec<u8>; 2])> {
        let versions = self.shared.range((case.key, i16::MIN)..=(case.key, i16::MAX));
        let request = |(_, version): &(i16, i16)| {
            let theirs = case.body(*version, self.kafka.member(*version))?;
            let ours = case.body(*version, self.ottla.member(*version))?;
            Some((*version, [theirs, ours]))
        };
        versions.filter_map(request).collect()
    }

    /// Asks a question in every version.
    pub async fn ask(&mut self, case: &Case) -> Result<()> {
        let requests = self.requests(case);
        if requests.is_empty() {
            self.never_asked.push(format!("{} {}", case.api(), case.name));
        }
        for (version, bodies) in requests {
            let deadline = Instant::now() + LEARNT_WITHIN;
            let mut differences = self.differences(case, case.name, version, &bodies).await?;
            while case.follows_change
                && !self.are_known(case, &differences)
                && Instant::now() < deadline
            {
                delay(Duration::from_millis(50)).await;
                differences = self.differences(case, case.name, version, &bodies).await?;
            }
            self.note(case, case.name, version, differences);
        }
        Ok(())
    }

    fn are_known(&self, case: &Case, differences: &[String]) -> bool {
        let line = |difference| format!("{} {} {difference}", case.api(), case.name);
        differences.iter().all(|difference| self.known.contains(&line(difference)))
    }

    /// Asks a question in every version with each of its fields changed. Differences that the question has without a
    /// change are not repeated.
    pub async fn vary(&mut self, case: &Case) -> Result<()> {
        for (version, bodies) in self.requests(case) {
            let usual = self.differences(case, case.name, version, &bodies).await?;
            let [theirs, ours] = bodies.map(|body| case.variations(version, &body));
            for ((name, theirs), (_, ours)) in theirs?.into_iter().zip(ours?) {
                let question = format!("{} {name}", case.api());
                if LEFT_OUT.iter().any(|left_out| question.starts_with(left_out)) {
                    continue;
                }
                let mut differences =
                    self.differences(case, &name, version, &[theirs, ours]).await?;
                differences
                    .retain(|found| !usual.contains(found) && !usual.contains(&of_first(found)));
                self.note(case, &name, version, differences);
            }
            self.varied.insert((case.key, version));
        }
        Ok(())
    }

    /// Asks a question as each user: the first one in every version, the others in the oldest and the newest.
    /// `setup` is asked anonymously before each. Differences that an anonymous super user sees too are not repeated,
    /// and texts for people do not count.
    pub async fn ask_as_each(
        &mut self,
        users: &[String],
        case: &Case,
        setup: Option<&Case>,
    ) -> Result<()> {
        let requests = self.requests(case);
        ensure!(!requests.is_empty(), "no version can ask {} {}", case.api(), case.name);
        let mut found: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        let deadline = Instant::now() + LEARNT_WITHIN;
        for (at, (version, bodies)) in requests.iter().enumerate() {
            let is_for_all = at + 1 == requests.len() || (at == 0 && setup.is_none());
            let users = if is_for_all { users } else { &users[..1] };
            let mut usual = Vec::new();
            // The second answer of the super user shows the state that the first question leaves.
            for user in [None, None].into_iter().chain(users.iter().map(|user| Some(&**user))) {
                if let Some(setup) = setup {
                    self.tell(setup).await?;
                }
                let differences = loop {
                    let mut new =
                        self.differences_of(user, case, case.name, *version, bodies).await?;
                    new.retain(|found| !usual.contains(found) && !found.contains("error_message"));
                    if !case.follows_change || new.is_empty() || Instant::now() >= deadline {
                        break new;
                    }
                    delay(Duration::from_millis(50)).await;
                };
                match user {
                    None => usual.extend(differences),
                    Some(user) => differences.into_iter().for_each(|difference| {
                        found.entry(difference).or_default().insert(user.to_owned());
                    }),
                }
            }
        }
        for (difference, users) in found {
            let line = format!("{} {} ({} users) {difference}", case.api(), case.name, users.len());
            self.found.insert(line, users);
        }
        self.asked_by_users.insert(case.key);
        Ok(())
    }

    /// Sends a request in its newest version, for its effect alone.
    pub async fn tell(&mut self, case: &Case) -> Result<()> {
        let (version, bodies) = self.requests(case).pop().context("no version can ask")?;
        self.differences(case, case.name, version, &bodies).await.map(drop)
    }

    /// Sends an anonymous request to both servers.
    async fn differences(
        &mut self,
        case: &Case,
        name: &str,
        version: i16,
        bodies: &[Vec<u8>; 2],
    ) -> Result<Vec<String>> {
        self.differences_of(None, case, name, version, bodies).await
    }

    async fn differences_of(
        &mut self,
        user: Option<&str>,
        case: &Case,
        name: &str,
        version: i16,
        [theirs, ours]: &[Vec<u8>; 2],
    ) -> Result<Vec<String>> {
        let silence = format!("{} {name} {CONNECTION}: {SILENT} | {ANSWERED}", case.api());
        let of_kafka = if self.known.contains(&silence) { SILENCE } else { ANSWER_WITHIN };
        let answers = tokio::try_join!(
            self.kafka.ask(user, case, version, theirs, of_kafka),
            self.ottla.ask(user, case, version, ours, ANSWER_WITHIN)
        );
        let question = || format!("{} {version}, {}: {name}", case.api(), case.name);
        let (theirs, ours) = answers.with_context(question)?;
        Ok(compare(&theirs, &ours))
    }

    fn note(&mut self, case: &Case, name: &str, version: i16, differences: Vec<String>) {
        for difference in differences {
            let line = format!("{} {name} {difference}", case.api());
            self.found.entry(line).or_default().insert(format!("v{version}"));
        }
    }

    /// All that has to be decided or changed, in the form of the list of known differences. Empty: the list in
    /// `file` is right.
    pub fn report(&self, file: &str) -> Result<String> {
        let mut report = String::new();
        // Differences of the same versions often have the same reason.
        let mut new: BTreeMap<&BTreeSet<String>, Vec<&str>> = BTreeMap::new();
        for (line, versions) in &self.found {
            if !self.known.contains(line) {
                new.entry(versions).or_default().push(line);
            }
        }
        if !new.is_empty() {
            writeln!(report, "\nAdd to {file}, each with its reason (Kafka | Ottla):")?;
        }
        for (versions, lines) in new {
            writeln!(report, "\n# Why? For {versions:?}.\n{}", lines.join("\n"))?;
        }
        let mut gone = self.known.iter().filter(|line| !self.found.contains_key(*line)).peekable();
        if gone.peek().is_some() {
            writeln!(report, "\nRemove from {file}, no difference any more:\n")?;
        }
        for line in gone {
            writeln!(report, "{line}")?;
        }
        if !self.never_asked.is_empty() {
            writeln!(report, "\nNo version can ask: {}", self.never_asked.join(", "))?;
        }
        Ok(report)
    }

    /// Fails unless every version of every API has a varied question.
    pub fn check_all_varied(&self) -> Result<()> {
        let missing: Vec<(i16, i16)> = self.shared.difference(&self.varied).copied().collect();
        ensure!(
            missing == ONLY_ADVERTISED,
            "no varied question for these API keys and versions: {missing:?}"
        );
        Ok(())
    }

    /// The keys of the APIs without a question of users.
    pub fn not_asked_by_users(&self) -> BTreeSet<i16> {
        let keys = self.shared.iter().map(|(key, _)| *key);
        keys.filter(|key| !self.asked_by_users.contains(key)).collect()
    }
}

/// The same difference in the first of repeated elements. The others have numbers: `topics[orders]#1.error_code`.
fn of_first(difference: &str) -> String {
    let (element, rest) = difference.split_once('#').unwrap_or((difference, ""));
    element.to_owned() + rest.trim_start_matches(|digit: char| digit.is_ascii_digit())
}

/// The fields of two answers that differ, each with both values.
fn compare(kafka: &Fields, ottla: &Fields) -> Vec<String> {
    let values = |field: &str, absent: &'static str| {
        [kafka, ottla].map(|answer| answer.get(field).map_or(absent, String::as_str))
    };
    // The fields of the only answer say nothing more.
    if kafka.contains_key(CONNECTION) != ottla.contains_key(CONNECTION) {
        let [theirs, ours] = values(CONNECTION, ANSWERED);
        return vec![format!("{CONNECTION}: {theirs} | {ours}")];
    }
    // Beside another error there are other values: they say nothing more.
    let errors = kafka.iter().filter_map(|(field, theirs)| {
        let element = field.strip_suffix(ERROR)?;
        (ottla.get(field)? != theirs).then_some(element)
    });
    let errors: Vec<&str> = errors.collect();
    let is_beside_error = |field: &str| {
        let is_in = |element: &&str| field.strip_prefix(*element).is_some_and(|at| at != ERROR);
        errors.iter().any(is_in)
    };
    let mut lines = Vec::new();
    // An element that one answer lacks: its fields say nothing more.
    let mut missing: Option<&String> = None;
    for field in kafka.keys().chain(ottla.keys()).collect::<BTreeSet<_>>() {
        let [theirs, ours] = values(field, "absent");
        if theirs == ours || missing.is_some_and(|element| field.starts_with(element)) {
            continue;
        }
        // The elements of the other list say more.
        let is_empty_list = matches!((theirs, ours), ("[]", "absent") | ("absent", "[]"));
        if is_empty_list || is_beside_error(field) {
            continue;
        }
        if [theirs, ours].contains(&PRESENT) {
            missing = Some(field);
        }
        lines.push(format!("{field}: {theirs} | {ours}"));
    }
    lines
}
