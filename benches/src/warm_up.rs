//! The end of a server's warm-up. A JVM compiles its hot code for minutes on a machine with few cores.

/// A round counts as an improvement if it takes less than this part of the processor time of the best one before.
const IMPROVED: f64 = 0.95;

/// A server is warm after so many rounds in a row without one.
const STEADY_ROUNDS: usize = 3;

const ROUNDS_MAX: usize = 30;

/// The processor time of each round of the same load.
#[derive(Default)]
pub struct WarmUp(Vec<f64>);

impl WarmUp {
    pub fn add_round(&mut self, cpu_seconds: f64) {
        self.0.push(cpu_seconds);
        if self.is_over() {
            println!("  warm after rounds of {:.1?} CPU seconds", self.0);
        }
    }

    pub fn is_over(&self) -> bool {
        let (earlier, last) = self.0.split_at(self.0.len().saturating_sub(STEADY_ROUNDS));
        let best = earlier.iter().copied().reduce(f64::min);
        self.0.len() >= ROUNDS_MAX
            || best.is_some_and(|best| last.iter().all(|round| *round >= IMPROVED * best))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_is_warm_after_three_rounds_without_an_improvement() {
        let rounds = [9.0, 7.0, 7.5, 6.0, 6.1, 5.9, 6.0];
        let over: Vec<usize> = (0..=rounds.len())
            .filter(|count| WarmUp(rounds[..*count].to_vec()).is_over())
            .collect();
        assert_eq!(over, [7]);
    }
}
