//! The arithmetic of the budget: who holds how much, and whose request is granted next.

use std::collections::{BTreeMap, VecDeque};

use tokio::sync::oneshot;

use super::JobTenant;
use crate::limits::{KEPT_SHARE, PORTIONS, TENANT_FACTOR, WORKER_FACTOR};
use crate::progress::ExcusedWait;

/// The name of an account.
#[derive(Clone, Debug)]
pub(super) struct AccountKey {
    pub tenant: JobTenant,
    id: u64,
}

pub(super) struct MemoryLedger {
    total: usize,
    /// The working memory of all accounts, without the overdraft.
    working: usize,
    kept: usize,
    /// Only those that hold, keep or wait. A deleted namespace therefore leaves no entry.
    tenants: BTreeMap<JobTenant, TenantUse>,
    overdraft: Option<Overdraft>,
    /// A tenant without any memory waits for an ordinary size. Nobody else gets memory before it.
    is_set_aside: bool,
    /// The last id of an account, ticket of a request or turn of a tenant.
    counter: u64,
}

#[derive(Default)]
struct TenantUse {
    working: usize,
    kept: usize,
    /// Only those that hold, keep or wait.
    accounts: BTreeMap<u64, AccountUse>,
    /// Bounded by the tasks of the tenant's jobs, each of which has one request at a time.
    queue: VecDeque<MemoryRequest>,
    /// Orders the waiting tenants. A tenant goes to the end with each grant.
    turn: u64,
}

#[derive(Default, PartialEq, Eq)]
struct AccountUse {
    working: usize,
    kept: usize,
    requests: usize,
}

struct MemoryRequest {
    ticket: u64,
    account: u64,
    bytes: usize,
    granted: oneshot::Sender<()>,
    /// Ends with the grant, so a worker that hangs and never collects its grant still counts as stalled.
    _excuse: ExcusedWait,
}

/// The bytes that one account holds outside the budget.
struct Overdraft {
    account: AccountKey,
    bytes: usize,
}

impl TenantUse {
    /// Whether none of its working memory will be released before one of its requests is granted.
    fn is_stuck(&self) -> bool {
        self.accounts.values().all(|account| account.working == 0 || account.requests > 0)
    }
}

/// The most that a party may hold of `available`, if it holds at most `factor` times what it leaves.
fn share(available: usize, factor: usize) -> usize {
    available / (factor + 1) * factor
}

impl MemoryLedger {
    pub fn new(total: usize) -> Self {
        Self {
            total,
            working: 0,
            kept: 0,
            tenants: BTreeMap::new(),
            overdraft: None,
            is_set_aside: false,
            counter: 0,
        }
    }

    pub fn open(&mut self, tenant: JobTenant) -> AccountKey {
        AccountKey { tenant, id: self.next_number() }
    }

    /// All bytes in use.
    pub fn used(&self) -> usize {
        self.working + self.kept + self.overdraft.as_ref().map_or(0, |overdraft| overdraft.bytes)
    }

    /// The bytes that a tenant can get without passing any request that waits before it.
    pub fn room(&self, tenant: &JobTenant) -> usize {
        let used = self.tenants.get(tenant);
        if self.is_set_aside || used.is_some_and(|used| !used.queue.is_empty()) {
            return 0;
        }
        self.room_beside(used.map_or(0, |used| used.working))
    }

    pub fn kept_allowance(&self, key: &AccountKey) -> usize {
        let tenant = self.tenants.get(&key.tenant);
        let of_tenant = tenant.map_or(0, |tenant| tenant.kept);
        let own = tenant.and_then(|tenant| tenant.accounts.get(&key.id)).map_or(0, |own| own.kept);
        let left_by_tenants = (self.total / KEPT_SHARE).saturating_sub(self.kept - of_tenant);
        let left_by_workers = share(left_by_tenants, TENANT_FACTOR).saturating_sub(of_tenant - own);
        share(left_by_workers, WORKER_FACTOR)
    }

    pub fn keep(&mut self, key: &AccountKey, bytes: usize) {
        self.update(key, |account| account.kept = bytes);
        self.grant_waiting();
    }

    /// Adds working memory, whether it fits or not.
    pub fn charge(&mut self, key: &AccountKey, bytes: usize) {
        match self.overdraft_of(key) {
            Some(overdraft) => overdraft.bytes += bytes,
            None => self.update(key, |account| account.working += bytes),
        }
    }

    /// Releases working memory, that of an overdraft first.
    pub fn release(&mut self, key: &AccountKey, mut bytes: usize) {
        if let Some(overdraft) = self.overdraft_of(key) {
            let repaid = bytes.min(overdraft.bytes);
            overdraft.bytes -= repaid;
            bytes -= repaid;
        }
        self.overdraft.take_if(|overdraft| overdraft.bytes == 0);
        self.update(key, |account| {
            let left = account.working.checked_sub(bytes);
            account.working = left.expect("an account releases only what it holds");
        });
        self.grant_waiting();
    }

    /// Queues a request, which may be granted at once. Returns its ticket, and the notice of its grant.
    pub fn ask(
        &mut self,
        key: &AccountKey,
        bytes: usize,
        _excuse: ExcusedWait,
    ) -> (u64, oneshot::Receiver<()>) {
        assert!(bytes > 0, "an empty overdraft would never be released");
        let ticket = self.next_number();
        let (granted, notice) = oneshot::channel();
        self.update(key, |account| account.requests += 1);
        let tenant = self.tenants.get_mut(&key.tenant).expect("it has a request");
        if tenant.queue.is_empty() {
            tenant.turn = ticket;
        }
        tenant.queue.push_back(MemoryRequest { ticket, account: key.id, bytes, granted, _excuse });
        self.grant_waiting();
        (ticket, notice)
    }

    /// Removes a request from the queue, or releases its bytes if it has been granted.
    pub fn withdraw(&mut self, key: &AccountKey, ticket: u64, bytes: usize) {
        let withdrawn = self.tenants.get_mut(&key.tenant).and_then(|tenant| {
            let position = tenant.queue.iter().position(|request| request.ticket == ticket)?;
            tenant.queue.remove(position)
        });
        if withdrawn.is_none() {
            return self.release(key, bytes);
        }
        self.update(key, |account| account.requests -= 1);
        self.grant_waiting();
    }

    fn grant_waiting(&mut self) {
        while let Some((tenant, position)) = self.next_grant() {
            let turn = self.next_number();
            let used = self.tenants.get_mut(&tenant).expect("it has a request");
            let request = used.queue.remove(position).expect("it was just found");
            used.turn = turn;
            let key = AccountKey { tenant, id: request.account };
            self.charge(&key, request.bytes);
            self.update(&key, |account| account.requests -= 1);
            // A wait that is being dropped finds its request gone, and releases the bytes.
            let _ = request.granted.send(());
        }
    }

    /// The tenant and the position of the next request to grant. It opens the overdraft if that request needs it.
    fn next_grant(&mut self) -> Option<(JobTenant, usize)> {
        if let Some(Overdraft { account, .. }) = &self.overdraft
            && let Some(used) = self.tenants.get(&account.tenant)
            && let Some(position) =
                used.queue.iter().position(|request| request.account == account.id)
        {
            return Some((account.tenant.clone(), position));
        }
        let mut waiting: Vec<_> =
            self.tenants.iter().filter(|(_, used)| !used.queue.is_empty()).collect();
        waiting.sort_by_key(|(_, used)| (used.working, used.turn));
        self.is_set_aside = false;
        for (tenant, used) in &waiting {
            let bytes = used.queue[0].bytes;
            if bytes <= self.room_beside(used.working) {
                return Some(((*tenant).clone(), 0));
            }
            if used.working == 0 && bytes <= self.total / PORTIONS {
                self.is_set_aside = true;
                break;
            }
        }
        if self.overdraft.is_some() {
            return None;
        }
        let stuck = waiting.into_iter().filter(|(_, used)| used.is_stuck());
        let (tenant, used) = stuck.min_by_key(|(_, used)| used.turn)?;
        let account = AccountKey { tenant: tenant.clone(), id: used.queue[0].account };
        self.overdraft = Some(Overdraft { account, bytes: 0 });
        Some((tenant.clone(), 0))
    }

    /// The further bytes of a tenant that holds these.
    fn room_beside(&self, held: usize) -> usize {
        let pool = self.total - self.kept.min(self.total / KEPT_SHARE);
        share(pool.saturating_sub(self.working - held), TENANT_FACTOR).saturating_sub(held)
    }

    fn overdraft_of(&mut self, key: &AccountKey) -> Option<&mut Overdraft> {
        self.overdraft.as_mut().filter(|overdraft| overdraft.account.id == key.id)
    }

    /// Changes an account, keeps the sums, and removes the entries that are unused afterwards.
    fn update(&mut self, key: &AccountKey, change: impl FnOnce(&mut AccountUse)) {
        let tenant = self.tenants.entry(key.tenant.clone()).or_default();
        let account = tenant.accounts.entry(key.id).or_default();
        let AccountUse { working, kept, .. } = *account;
        change(account);
        tenant.working = tenant.working - working + account.working;
        tenant.kept = tenant.kept - kept + account.kept;
        self.working = self.working - working + account.working;
        self.kept = self.kept - kept + account.kept;
        if *account == AccountUse::default() {
            tenant.accounts.remove(&key.id);
        }
        if tenant.accounts.is_empty() {
            assert!(tenant.queue.is_empty(), "a request keeps its account");
            self.tenants.remove(&key.tenant);
        }
    }

    fn next_number(&mut self) -> u64 {
        self.counter += 1;
        self.counter
    }

    #[cfg(test)]
    pub fn is_unused(&self) -> bool {
        self.tenants.is_empty() && self.overdraft.is_none() && self.used() == 0
    }
}
