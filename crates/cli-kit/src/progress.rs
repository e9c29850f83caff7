//! The progress of long work, on standard error: a bar on a terminal, and a line now and then elsewhere.

use std::pin::pin;
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};
use ottla_config::show_duration;
use ottla_env::delay;
use ottla_operations::progress::{StepCount, StepUnit, WorkProgress, WorkStep};
use tokio::time::Instant;

use crate::output::{human_bytes, print_error, printable};

/// The time between two looks at the work.
const REDRAW_EVERY: Duration = Duration::from_millis(100);

/// Work that ends earlier prints no line.
const FIRST_LINE_AFTER: Duration = Duration::from_secs(2);

/// The bounds of the time between two lines. It grows with the work, so that hours do not fill a log.
const LINE_PAUSE_MIN: Duration = Duration::from_secs(3);
const LINE_PAUSE_MAX: Duration = Duration::from_secs(30);

const WITH_BAR: &str = "{elapsed_precise} [{bar:20}] {wide_msg}";
const WITH_SPINNER: &str = "{elapsed_precise} {spinner} {wide_msg}";

/// Runs work and shows the steps that it reports. The work must not print or ask.
pub async fn with_progress<T>(work: impl Future<Output = T>) -> T {
    let (progress, mut display) = (WorkProgress::default(), ProgressDisplay::new());
    let mut work = pin!(progress.observe(Box::pin(work)));
    loop {
        tokio::select! {
            biased;
            result = &mut work => {
                display.draw(progress.step().as_ref());
                return result;
            }
            () = delay(REDRAW_EVERY) => display.show(progress.step().as_ref()),
        }
    }
}

/// Dropping it clears the bar, also when `--timeout` cuts the work off.
struct ProgressDisplay {
    /// It is hidden unless standard error is a terminal.
    bar: ProgressBar,
    began: Instant,
    /// The age of the work at which the next line is due.
    next_line: Duration,
}

impl ProgressDisplay {
    fn new() -> Self {
        Self { bar: ProgressBar::no_length(), began: Instant::now(), next_line: FIRST_LINE_AFTER }
    }

    fn show(&mut self, step: Option<&WorkStep>) {
        self.draw(step);
        let age = self.began.elapsed();
        if let Some(step) = step.filter(|_| self.bar.is_hidden() && age >= self.next_line) {
            let seconds = show_duration(Duration::from_secs(age.as_secs()));
            print_error(&format!("{} (after {seconds})", step_text(step)));
            self.next_line = line_after(age);
        }
    }

    fn draw(&self, step: Option<&WorkStep>) {
        let Some(step) = step.filter(|_| !self.bar.is_hidden()) else { return };
        let template = if step.count.is_some() { WITH_BAR } else { WITH_SPINNER };
        let style = ProgressStyle::with_template(template).expect("both templates are tested");
        self.bar.set_style(style.progress_chars("=> ").tick_chars(r"-\|/ "));
        let (done, total) = step.count.map_or((0, 0), |count| (count.done, count.total));
        self.bar.update(|state| {
            state.set_len(total);
            state.set_pos(done);
        });
        self.bar.set_message(step_text(step));
        self.bar.force_draw();
    }
}

impl Drop for ProgressDisplay {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}

/// The age at which the line after one at `age` is due.
fn line_after(age: Duration) -> Duration {
    age + (age / 4).clamp(LINE_PAUSE_MIN, LINE_PAUSE_MAX)
}

fn step_text(WorkStep { name, count }: &WorkStep) -> String {
    let name = printable(name);
    let Some(StepCount { unit, done, total }) = *count else { return name };
    let amounts = match unit {
        StepUnit::Bytes => format!("{} of {}", human_bytes(done), human_bytes(total)),
        StepUnit::Objects => format!("{done} of {total} objects"),
        StepUnit::Folders => format!("{done} of {total} folders"),
        StepUnit::Subjects => format!("{done} of {total} subjects"),
        StepUnit::Schemas => format!("{done} of {total} schemas"),
        StepUnit::Records => format!("{done} of {total} records"),
    };
    let percent = (u128::from(done) * 100).checked_div(total.into()).unwrap_or(100);
    format!("{name}: {amounts}, {percent}%")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_is_one_line_with_its_share() {
        let text = |name: &str, count| step_text(&WorkStep { name: name.to_owned(), count });
        let count = |unit, done, total| Some(StepCount { unit, done, total });
        assert_eq!(text("a\nb", None), r"a\nb");
        assert_eq!(
            text("a", count(StepUnit::Bytes, 1 << 20, 3 << 20)),
            "a: 1.0 MiB of 3.0 MiB, 33%"
        );
        assert_eq!(text("a", count(StepUnit::Objects, 0, 0)), "a: 0 of 0 objects, 100%");
        assert!(
            [WITH_BAR, WITH_SPINNER].iter().all(|one| ProgressStyle::with_template(one).is_ok())
        );
    }

    #[test]
    fn lines_come_every_few_seconds_at_first_and_twice_a_minute_later() {
        let pause = |age| line_after(Duration::from_secs(age)).as_secs() - age;
        assert_eq!([2, 60, 3_600].map(pause), [3, 15, 30]);
    }
}
