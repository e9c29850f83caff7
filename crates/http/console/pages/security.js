// Users, ACLs, quotas and open transactions.

import { badge, h, heading } from '../dom.js'
import { duration, rate, utc } from '../format.js'
import { list } from '../list.js'

const limit = 15

export const security = () => [
  heading('Security'),
  list('users', [
    ['User', user => user.name],
    ['Mechanisms', user => user.mechanisms.join(', ')]
  ], { title: 'Users', cli: 'ottla user list', empty: 'No user has a stored password.', limit }),
  list('acls', [
    ['Principal', acl => acl.principal],
    ['Permission', acl => badge(acl.permission === 'ALLOW' ? 'healthy' : 'critical', acl.permission.toLowerCase())],
    ['Operation', acl => acl.operation],
    ['Resource', acl => acl.resourceType],
    ['Name', acl => [h('code', acl.resourceName), acl.patternType === 'PREFIXED' && [' ', badge('neutral', 'prefix')]]],
    ['Host', acl => acl.host]
  ], { title: 'ACLs', cli: 'ottla acl list', empty: 'No ACLs.', limit }),
  list('quotas', [
    ['Clients', one => h('code', one.entity)],
    ['Quota', one => one.quota],
    ['>Limit', one => one.quota.endsWith('byte_rate') ? rate(one.value) : one.value]
  ], { title: 'Quotas', cli: 'ottla quota list', empty: 'No quotas.', limit }),
  list('transactions', [
    ['Transactional id', one => one.id],
    ['Open since (UTC)', one => utc(one.started)],
    ['>Producer', one => one.producerId],
    ['>Timeout', one => duration(one.timeoutMs / 1000)]
  ], { title: 'Open transactions', cli: 'ottla txn list --open', empty: 'No transaction is open.', limit })
]
