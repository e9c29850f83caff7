//! The assignor on chosen groups, and on seeded histories of random ones.

use ottla_env::Random;

use super::*;

/// The end of every changelog.
const END: i64 = 1_000;
const LAG: i64 = 10;

#[derive(Clone, Debug, Default)]
struct StreamThread {
    process: String,
    target: TaskRoles,
    offsets: TaskOffsets,
    is_old: bool,
}

#[derive(Debug)]
struct Application {
    tasks: BTreeMap<Arc<str>, SubtopologyTasks>,
    threads: Vec<StreamThread>,
    options: AssignorOptions,
}

impl StreamThread {
    fn member(&self) -> AssignorMember<'_> {
        AssignorMember {
            process: &self.process,
            target: &self.target,
            offsets: &self.offsets,
            reports_offsets: !self.is_old,
        }
    }

    /// Reports its standby and warm-up tasks at a position.
    fn report(&mut self, position: i64) {
        let followed = || self.target.standby.iter().chain(&self.target.warmup).cloned();
        self.offsets = TaskOffsets {
            offsets: followed().map(|task| (task, position)).collect(),
            end_offsets: followed().map(|task| (task, END)).collect(),
        };
    }
}

impl Application {
    /// The subtopology `0` is stateless, and `1` is stateful.
    fn new(stateless: i32, stateful: i32, standby_replicas: usize) -> Self {
        let tasks = [
            ("0".into(), SubtopologyTasks { count: stateless, is_stateful: false }),
            ("1".into(), SubtopologyTasks { count: stateful, is_stateful: true }),
        ];
        let options =
            AssignorOptions { standby_replicas, warmup_replicas: 2, acceptable_recovery_lag: LAG };
        Self { tasks: tasks.into(), threads: Vec::new(), options }
    }

    fn start(&mut self, process: &str, threads: usize) {
        let thread = StreamThread { process: process.to_owned(), ..StreamThread::default() };
        self.threads.extend(vec![thread; threads]);
    }

    fn next_targets(&self) -> Vec<TaskRoles> {
        let members: Vec<_> = self.threads.iter().map(StreamThread::member).collect();
        assign(&self.tasks, &BTreeSet::new(), &members, &self.options)
    }

    /// Assigns once, and checks what holds for every result. Returns the number of active tasks that changed members.
    fn assign(&mut self) -> usize {
        let mut moved = 0;
        for (target, thread) in self.next_targets().into_iter().zip(&mut self.threads) {
            moved += target.active.difference(&thread.target.active).count();
            thread.target = target;
        }
        self.check_roles();
        let targets: Vec<_> = self.threads.iter().map(|thread| thread.target.clone()).collect();
        assert_eq!(self.next_targets(), targets, "a second assignment differs: {self:?}");
        moved
    }

    fn check_roles(&self) {
        let mut active = BTreeSet::new();
        let mut held = BTreeSet::new();
        let mut copies: BTreeMap<&StreamsTask, usize> = BTreeMap::new();
        for thread in &self.threads {
            let target = &thread.target;
            assert!(target.active.iter().all(|task| active.insert(task)), "active twice");
            for task in target.active.iter().chain(&target.standby).chain(&target.warmup) {
                assert!(task.partition < self.tasks[&task.subtopology].count);
                assert!(held.insert((&thread.process, task)), "{task} is twice in a process");
                *copies.entry(task).or_default() += 1;
            }
            assert!(!has_finished_warmup(&thread.member(), &self.options));
        }
        assert_eq!(active.len() as i32, self.tasks.values().map(|tasks| tasks.count).sum::<i32>());
        assert!(self.warmups() <= self.options.warmup_replicas);
        let processes: BTreeSet<_> = self.threads.iter().map(|thread| &thread.process).collect();
        let replicas = processes.len().min(1 + self.options.standby_replicas);
        for (task, count) in copies {
            let is_stateful = self.tasks[&task.subtopology].is_stateful;
            let allowed = if is_stateful { replicas..=replicas + 1 } else { 1..=1 };
            assert!(allowed.contains(&count), "{task} has {count} copies");
        }
    }

    /// Lets warm-up tasks catch up until none is left, and checks the balance. Returns the number of moves.
    fn settle(&mut self) -> usize {
        let mut moved = self.assign();
        for _ in 0..self.tasks["1"].count {
            if self.warmups() == 0 {
                break;
            }
            self.threads.iter_mut().for_each(|thread| thread.report(END));
            moved += self.assign();
        }
        assert_eq!(self.warmups(), 0);
        assert!(spread(&self.counts(|target| target.active.len())) <= 1, "{self:?}");
        assert!(spread(&self.counts(stateful_count)) <= 1, "{self:?}");
        moved
    }

    fn counts(&self, count: impl Fn(&TaskRoles) -> usize) -> Vec<usize> {
        self.threads.iter().map(|thread| count(&thread.target)).collect()
    }

    fn warmups(&self) -> usize {
        self.counts(|target| target.warmup.len()).iter().sum()
    }
}

fn stateful_count(target: &TaskRoles) -> usize {
    target.active.iter().filter(|task| &*task.subtopology == "1").count()
}

fn spread(counts: &[usize]) -> usize {
    counts.iter().max().unwrap() - counts.iter().min().unwrap()
}

/// An application whose processes have one thread each, in balance.
fn settled(stateless: i32, stateful: i32, standbys: usize, processes: usize) -> Application {
    let mut application = Application::new(stateless, stateful, standbys);
    for process in 0..processes {
        application.start(&process.to_string(), 1);
    }
    application.settle();
    application
}

#[test]
fn a_stateful_task_moves_once_its_warmup_is_within_the_acceptable_lag() {
    let mut application = settled(6, 6, 0, 1);
    application.start("new", 1);
    application.assign();
    assert_eq!(application.counts(|target| target.active.len()), [9, 3]);
    assert_eq!(application.counts(stateful_count), [6, 0]);
    let warming = application.threads[1].target.warmup.clone();
    assert_eq!(warming.len(), 2);

    for position in [i64::MIN, 0, END - LAG - 1, UNKNOWN_OFFSET] {
        application.threads[1].report(position);
        assert!(!has_finished_warmup(&application.threads[1].member(), &application.options));
        assert_eq!(application.assign(), 0);
    }
    application.threads[1].report(END - LAG);
    assert!(has_finished_warmup(&application.threads[1].member(), &application.options));
    assert_eq!(application.assign(), 2);
    assert!(application.threads[1].target.active.is_superset(&warming));
    assert_eq!(application.warmups(), 1);
    assert_eq!(application.settle(), 1);
}

#[test]
fn only_a_warmup_without_an_end_offset_is_cut_short() {
    let mut application = settled(0, 4, 0, 1);
    application.start("new", 1);
    application.assign();
    let thread = &mut application.threads[1];
    thread.report(0);
    let empty = thread.target.warmup.first().unwrap().clone();
    thread.offsets.end_offsets.insert(empty.clone(), UNKNOWN_OFFSET);
    assert_eq!(application.assign(), 0);

    let thread = &mut application.threads[1];
    thread.offsets.assume_unknown_ends_reached(&thread.target.warmup);
    application.assign();
    assert_eq!(application.threads[1].target.active, [empty].into());
}

#[test]
fn warmup_tasks_stay_when_other_members_join() {
    let mut application = settled(0, 12, 0, 1);
    application.start("second", 1);
    application.assign();
    let warming = application.threads[1].target.warmup.clone();
    for process in ["third", "fourth"] {
        application.start(process, 1);
        application.assign();
        assert_eq!(application.threads[1].target.warmup, warming);
    }
    assert_eq!(application.settle(), 9);
}

#[test]
fn tasks_move_at_once_to_an_old_client_to_a_sibling_thread_and_without_warmups() {
    let changes: [fn(&mut Application); 3] = [
        |application| application.threads[1].is_old = true,
        |application| application.threads[1].process = "0".to_owned(),
        |application| application.options.warmup_replicas = 0,
    ];
    for change in changes {
        let mut application = settled(0, 8, 0, 1);
        application.start("new", 1);
        change(&mut application);
        assert_eq!(application.assign(), 4);
        assert_eq!(application.warmups(), 0);
    }
}

#[test]
fn the_tasks_of_a_lost_process_become_active_at_their_standbys() {
    let mut application = settled(0, 12, 1, 4);
    let lost = application.threads.remove(0);
    let before = application.threads.clone();
    assert_eq!(application.assign(), lost.target.active.len());
    for (thread, before) in application.threads.iter().zip(before) {
        let mut gained = thread.target.active.difference(&before.target.active);
        assert!(gained.all(|task| before.target.standby.contains(task)));
    }
}

#[test]
fn restarted_processes_get_the_tasks_whose_state_they_have() {
    let mut application = settled(0, 9, 0, 3);
    application.threads.reverse();
    let mut before = Vec::new();
    for thread in &mut application.threads {
        let target = std::mem::take(&mut thread.target);
        thread.offsets.offsets = target.active.iter().map(|task| (task.clone(), END)).collect();
        before.push(target);
    }
    assert_eq!(application.next_targets(), before);
}

#[test]
fn processes_share_fewer_tasks_than_threads() {
    let mut application = Application::new(0, 4, 0);
    application.start("first", 4);
    application.settle();
    application.start("second", 4);
    assert_eq!(application.settle(), 2);
    assert_eq!(application.counts(stateful_count)[4..].iter().sum::<usize>(), 2);
}

#[test]
fn a_group_without_members_or_tasks_gets_nothing() {
    assert_eq!(Application::new(2, 2, 1).next_targets(), []);
    let mut application = settled(2, 2, 1, 2);
    application.tasks.clear();
    assert_eq!(application.next_targets(), [TaskRoles::default(), TaskRoles::default()]);
}

#[test]
fn a_member_that_joins_a_thousand_moves_only_its_share() {
    let mut application = settled(5_000, 5_000, 1, 999);
    application.options.warmup_replicas = 20;
    application.start("new", 1);
    assert_eq!(application.settle(), 10);
    assert!(spread(&application.counts(|target| target.standby.len())) <= 1);
}

#[test]
fn every_history_keeps_the_rules_and_ends_in_balance() {
    for seed in 0..200 {
        let random = Random::seeded(seed);
        let below = |bound: usize| random.below(bound as u64) as usize;
        let mut application = Application::new(below(12) as i32, below(20) as i32, below(3));
        application.options.warmup_replicas = below(4);
        application.start("0", 1);
        for _ in 0..12 {
            let chosen = below(application.threads.len());
            match below(7) {
                0 | 1 => application.start(&below(6).to_string(), 1 + below(3)),
                2 if application.threads.len() > 1 => drop(application.threads.remove(chosen)),
                3 => application.tasks.get_mut("1").unwrap().count = below(20) as i32,
                4 => application.threads[chosen].is_old = true,
                5 => application.threads[chosen].report(END / 2),
                _ => application.threads[chosen].report(END),
            }
            application.assign();
        }
        application.settle();
    }
}
