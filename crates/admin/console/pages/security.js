// Users, ACLs, quotas and open transactions.

import { action } from '../dialog.js'
import { badge, h, heading } from '../dom.js'
import { duration, rate, utc } from '../format.js'
import { list } from '../list.js'
import { aclDialog, deleteAclDialog, deleteQuotaDialog, deleteUserDialog, editQuotaDialog, passwordDialog, quotaDialog } from './security-forms.js'

const limit = 15

const deletion = (open, label) => action('Delete', open, '.plain.risky', `Delete ${label}`)

function users () {
  const card = list('users', [
    ['User', user => user.name],
    ['Mechanisms', user => user.mechanisms.join(', ')],
    ['>Change', ({ name }) => [
      action('Password', () => passwordDialog(name), '.plain', `Password of ${name}`),
      deletion(() => deleteUserDialog(name).then(card.refresh), `user ${name}`)
    ]]
  ], { title: 'Users', cli: 'ottla user list', empty: 'No user has a stored password.', limit, button: action('Create user', () => passwordDialog().then(card.refresh)) })
  return card
}

function acls () {
  const card = list('acls', [
    ['Principal', acl => acl.principal],
    ['Permission', acl => badge(acl.permission === 'ALLOW' ? 'healthy' : 'critical', acl.permission.toLowerCase())],
    ['Operation', acl => acl.operation],
    ['Resource', acl => acl.resourceType],
    ['Name', acl => [h('code', acl.resourceName), acl.patternType === 'PREFIXED' && [' ', badge('neutral', 'prefix')]]],
    ['Host', acl => acl.host],
    ['>Change', acl => deletion(() => deleteAclDialog(acl).then(card.refresh), `${acl.operation} of ${acl.principal} on ${acl.resourceName}`)]
  ], { title: 'ACLs', cli: 'ottla acl list', empty: 'No ACLs.', limit, button: action('Create ACL', () => aclDialog().then(card.refresh)) })
  return card
}

function quotas () {
  const card = list('quotas', [
    ['Clients', one => h('code', one.entity)],
    ['Quota', one => one.quota],
    ['>Limit', one => one.quota.endsWith('byte_rate') ? rate(one.value) : one.value],
    ['>Change', one => [
      action('Edit', () => editQuotaDialog(one).then(card.refresh), '.plain', `Edit ${one.quota} of ${one.entity}`),
      deletion(() => deleteQuotaDialog(one).then(card.refresh), `${one.quota} of ${one.entity}`)
    ]]
  ], { title: 'Quotas', cli: 'ottla quota list', empty: 'No quotas.', limit, button: action('Set quota', () => quotaDialog().then(card.refresh)) })
  return card
}

export const security = () => [
  heading('Security'),
  users(),
  acls(),
  quotas(),
  list('transactions', [
    ['Transactional id', one => one.id],
    ['Open since (UTC)', one => utc(one.started)],
    ['>Producer', one => one.producerId],
    ['>Timeout', one => duration(one.timeoutMs / 1000)]
  ], { title: 'Open transactions', cli: 'ottla txn list --open', empty: 'No transaction is open.', limit })
]
