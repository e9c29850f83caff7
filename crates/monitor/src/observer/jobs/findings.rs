//! The findings about jobs. A paused job has only those about lost records.

use ottla_model::{NamespaceName, counted, printable};

use super::figures::unit_name;
use super::{JobActivity, JobGuard, JobState, ObservedJobs, TrackedJob};
use crate::health::Finding;
use crate::observer::{ObserverOptions, suggested_command};

impl ObservedJobs {
    pub fn findings(&self, options: &ObserverOptions) -> Vec<Finding> {
        let of_job = |job: &TrackedJob| {
            let failing = job.failing(options);
            // A failure explains the lag.
            let lagging = [job.stalled(options), job.behind(options)];
            let lagging = lagging.map(|finding| finding.filter(|_| failing.is_none()));
            [failing, job.lost(), job.rejected()].into_iter().chain(lagging).flatten()
        };
        self.by_key.values().flat_map(of_job).collect()
    }
}

impl TrackedJob {
    fn failing(&self, options: &ObserverOptions) -> Option<Finding> {
        let rules = &self.facts.rules;
        let problem = match self.lasting_failure(options)?.as_secs() {
            0 => "fails".to_owned(),
            seconds => format!("has been failing for {seconds} s"),
        };
        let finding = self.finding(rules.failing_id, &problem, rules.failing_remedy);
        Some(finding.with_evidence(self.error().map(printable)))
    }

    fn stalled(&self, options: &ObserverOptions) -> Option<Finding> {
        let problem = format!("has made no progress for {} s", self.stall(options)?.as_secs());
        let finding = self.finding("job_stalled", &problem, self.facts.rules.behind_remedy);
        Some(finding.with_evidence([self.lag_text()]))
    }

    fn behind(&self, options: &ObserverOptions) -> Option<Finding> {
        let rules = &self.facts.rules;
        (self.facts.activity != JobActivity::Paused && self.is_behind(options)).then(|| {
            self.finding(rules.behind_id, "is behind its input", rules.behind_remedy)
                .with_evidence([self.lag_text()])
        })
    }

    fn lost(&self) -> Option<Finding> {
        let lost = self.ledger.unacknowledged_lost();
        let problem = match self.ledger.has_uncounted_loss() {
            false if lost == 0 => return None,
            false => format!("has lost {}", counted(lost, "record")),
            true if lost == 0 => "may have lost records".to_owned(),
            true => format!("has lost at least {}", counted(lost, "record")),
        };
        let remedy = "produce the records again if you can, and then acknowledge the loss";
        let cause = self.ledger.last_loss.as_deref().map(printable);
        let cause = cause.unwrap_or("they were deleted before the job had read them".to_owned());
        let finding = self.finding(self.facts.rules.loss_id, &problem, remedy);
        Some(finding.with_evidence([cause]).with_command(self.acknowledgement()))
    }

    fn rejected(&self) -> Option<Finding> {
        let rejected = self.ledger.unacknowledged_rejected();
        if rejected == 0 || matches!(self.state, JobState::Paused | JobState::Deleted) {
            return None;
        }
        let remedy = format!(
            "correct the producer or the job; `{}` ends the report of the records so far",
            self.acknowledgement()
        );
        if self.ledger.is_rejecting() && self.state != JobState::Stopped {
            let streak = counted(self.ledger.rejected_streak, "record");
            let evidence =
                format!("{streak} were rejected since it last accepted most of its input");
            let finding = self.finding("job_rejects_input", "rejects most new records", &remedy);
            return Some(finding.with_evidence([evidence]));
        }
        let problem = format!("has rejected {}", counted(rejected, "record"));
        Some(self.finding(self.facts.rules.rejected_id?, &problem, &remedy))
    }

    fn finding(&self, id: &str, problem: &str, remedy: &str) -> Finding {
        let (namespace, name) = NamespaceName::split(&self.facts.stored_name);
        let title = format!("{} {}", self.facts.rules.kind, printable(name));
        let message = match namespace.is_default() {
            true => format!("{title} {problem}"),
            false => format!("{title} in namespace {namespace} {problem}"),
        };
        // A job that is named after a transactional id shows that id.
        let shown_id = match &self.facts.guard {
            JobGuard::TransactionalId(id) if *id == self.facts.stored_name => Some(id.as_str()),
            _ => None,
        };
        Finding::new(id, None, message, remedy)
            .with_command(self.facts.command.clone())
            .naming_transactional_id(shown_id)
    }

    fn acknowledgement(&self) -> String {
        let words = format!("job acknowledge {}", self.facts.rules.kind);
        suggested_command(&words, &self.facts.stored_name, "job list")
    }

    fn lag_text(&self) -> String {
        match self.facts.lag().zip(self.waited()) {
            Some((lag, waited)) => format!(
                "its lag is {lag} {}, and the oldest has waited for {} s",
                unit_name(self.facts.unit),
                waited.as_secs()
            ),
            None => "its lag is unknown, and input was waiting at the last measurement".to_owned(),
        }
    }
}
