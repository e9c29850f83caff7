// Changes of users, ACLs and quotas.

import { get, query, request } from '../api.js'
import { dialog, notify } from '../dialog.js'
import { command, field, fill, h, message, select } from '../dom.js'
import { argument, quoted, sentence } from '../format.js'
import { typedValue } from './configs.js'

/**
 * @typedef {{ principal: string, host: string, permission: string, operation: string, resourceType: string,
 *   patternType: string, resourceName: string }} Acl
 * @typedef {{ entity: string, parts: Record<string, string?>, quota: string, value: number }} Quota
 */

const CLUSTER_NAME = 'kafka-cluster'

/**
 * The flag of the commands, and the operations, of each type of resource.
 * @type {Record<string, [string, string[]]>}
 */
const RESOURCES = {
  TOPIC: ['--topic', ['READ', 'WRITE', 'CREATE', 'DELETE', 'ALTER', 'DESCRIBE', 'DESCRIBE_CONFIGS', 'ALTER_CONFIGS']],
  GROUP: ['--group', ['READ', 'DELETE', 'DESCRIBE', 'DESCRIBE_CONFIGS', 'ALTER_CONFIGS']],
  CLUSTER: ['--cluster', ['DESCRIBE', 'CREATE', 'ALTER', 'DESCRIBE_CONFIGS', 'ALTER_CONFIGS', 'IDEMPOTENT_WRITE', 'CLUSTER_ACTION']],
  TRANSACTIONAL_ID: ['--transactional-id', ['WRITE', 'DESCRIBE', 'TWO_PHASE_COMMIT']],
  DELEGATION_TOKEN: ['--delegation-token', ['DESCRIBE']],
  USER: ['--user-principal', ['CREATE_TOKENS', 'DESCRIBE_TOKENS']]
}

const QUOTAS = ['producer_byte_rate', 'consumer_byte_rate', 'request_percentage', 'controller_mutation_rate']
const ADDRESS_QUOTAS = ['connection_creation_rate']
const LIMIT_HINT = 'A limit is per second and broker. Bytes take units, such as 10MiB.'

/** @param {string} word */
const spoken = word => word.toLowerCase().replaceAll('_', ' ')

/** @param {string[]} words */
const choice = words => select(words.map(word => [word, sentence(spoken(word))]))

/** @param {string} [user] Without one, the dialog creates a user. */
export function passwordDialog (user) {
  const name = h('input', { required: true, autocomplete: 'off' })
  const [password, again] = [0, 1].map(() => h('input', { type: 'password', required: true, autocomplete: 'new-password' }))
  const submit = async () => {
    if (password.value !== again.value) throw new Error('the two passwords differ')
    await request(user ? 'PUT' : 'POST', 'user', { user: user ?? name.value, password: password.value })
    notify(user ? `changed the password of ${user}` : `created ${name.value}`)
  }
  const note = user
    ? message('warning', 'the old password stops working. The console logins and delegation tokens of this user end.')
    : h('p.muted', 'With authorization, a new user may do nothing until it has ACLs.')
  const fields = [!user && field('Name', name), field('New password', password), field('The same again', again), note]
  return dialog(user ? `Change the password of ${user}` : 'Create a user', fields, { button: user ? 'Change password' : 'Create', submit })
}

/** @param {string} user */
export async function deleteUserDialog (user) {
  const session = await get('session').catch(() => null)
  const submit = async () => {
    await request('DELETE', `user?${query({ user })}`)
    notify(`deleted ${user}`)
  }
  const content = [
    h('p', `This deletes the password of ${user}, and ends all its logins. Its ACLs and quotas stay, and apply to a later user of this name.`),
    session?.user === `User:${user}` && message('warning', 'you are this user'),
    command(`ottla user delete ${argument(user)}`)
  ]
  return dialog(`Delete ${user}?`, content, { button: 'Delete', submit, isDestructive: true })
}

/**
 * An ACL's effect, as the end of a sentence.
 * @param {Acl} acl
 */
function effectOf ({ principal, host, permission, operation, resourceType, patternType, resourceName }) {
  const kind = spoken(resourceType)
  const named = patternType === 'PREFIXED' ? `every ${kind} that begins with ${resourceName}` : resourceName === '*' ? `every ${kind}` : `the ${kind} ${resourceName}`
  const right = operation === 'ALL' ? 'every operation' : operation
  return `${permission === 'ALLOW' ? 'allows' : 'denies'} ${principal} ${right} on ${resourceType === 'CLUSTER' ? 'the cluster' : named}, from ${host === '*' ? 'any host' : host}`
}

/**
 * @param {string} verb
 * @param {Acl} acl
 */
function aclCommand (verb, { principal, host, permission, operation, resourceType, patternType, resourceName }) {
  const side = permission.toLowerCase()
  const resource = RESOURCES[resourceType][0] + (resourceType === 'CLUSTER' ? '' : `=${quoted(resourceName)}`)
  return command(`ottla acl ${verb} --${side}-principal=${quoted(principal)} --${side}-host ${quoted(host)} --operation ${operation.toLowerCase()} ${resource} --resource-pattern-type ${patternType.toLowerCase()}`)
}

export function aclDialog () {
  const principal = h('input', { required: true, placeholder: 'User:alice', autocomplete: 'off' })
  const host = h('input', { required: true, value: '*' })
  const name = h('input', { required: true, placeholder: '* for all', autocomplete: 'off' })
  const permission = choice(['ALLOW', 'DENY'])
  const type = choice(Object.keys(RESOURCES))
  const pattern = choice(['LITERAL', 'PREFIXED'])
  const operation = choice([])
  const effect = h('div.stack')
  /** @returns {Acl} */
  const read = () => ({
    principal: principal.value.includes(':') ? principal.value : `User:${principal.value}`,
    host: host.value,
    permission: permission.value,
    operation: operation.value,
    resourceType: type.value,
    patternType: name.disabled ? 'LITERAL' : pattern.value,
    resourceName: name.disabled ? CLUSTER_NAME : name.value
  })
  const showOperations = () => {
    name.disabled = pattern.disabled = type.value === 'CLUSTER'
    fill(operation, [...choice([...RESOURCES[type.value][1], 'ALL']).children])
  }
  const showEffect = () => {
    const acl = read()
    const isWhole = principal.value && acl.resourceName
    fill(effect, isWhole && [message(acl.permission === 'DENY' ? 'warning' : 'notice', `this ${effectOf(acl)}.`), aclCommand('create', acl)])
  }
  type.addEventListener('input', showOperations)
  showOperations()
  const fields = h('div.stack', { oninput: showEffect },
    h('div.row.pair', field('Principal', principal), field('Host', host), field('Permission', permission)),
    h('div.row.pair', field('Resource', type), field('Name', name), field('Pattern', pattern)),
    field('Operation', operation))
  const submit = async () => {
    const { warning } = await request('POST', 'acl', read())
    notify('created the ACL', warning)
  }
  return dialog('Create an ACL', [fields, effect], { button: 'Create', submit })
}

/** @param {Acl} acl */
export function deleteAclDialog (acl) {
  const submit = async () => {
    await request('DELETE', `acl?${query(acl)}`)
    notify('deleted the ACL')
  }
  const result = acl.permission === 'ALLOW' ? 'running clients lose this right at once, unless another ACL gives it.' : 'other ACLs may then allow this access.'
  const content = [h('p', `This deletes the ACL that ${effectOf(acl)}.`), message('warning', result), aclCommand('delete', acl)]
  return dialog('Delete this ACL?', content, { button: 'Delete', submit, isDestructive: true })
}

/** @param {Quota['parts']} parts */
const entityFlags = parts => Object.entries(parts).map(([type, name]) => name === null ? `--default ${type}` : `--name ${quoted(`${type}=${name}`)}`).join(' ')

/**
 * @param {Quota['parts']} parts
 * @param {string} quota
 * @param {string?} value
 */
async function setQuota (parts, quota, value) {
  const { warning } = await request('PUT', 'quota', { parts, quota, value })
  notify(`${value === null ? 'deleted' : 'set'} ${quota}`, warning)
}

export function quotaDialog () {
  const types = select([['user', 'A user'], ['client-id', 'A client id'], ['user client-id', 'A user with a client id'], ['ip', 'An IP address']])
  const names = Object.entries({ user: 'User', 'client-id': 'Client id', ip: 'IP address' }).map(([type, label]) => {
    const input = h('input', { placeholder: 'the default for each', autocomplete: 'off' })
    return { type, input, element: field(label, input) }
  })
  const quota = select([])
  const value = h('input', { required: true, autocomplete: 'off' })
  const effect = h('div.stack')
  const parts = () => Object.fromEntries(names.filter(name => !name.element.hidden).map(({ type, input }) => [type, input.value || null]))
  const showFields = () => {
    for (const { type, element } of names) element.hidden = !types.value.split(' ').includes(type)
    fill(quota, (types.value === 'ip' ? ADDRESS_QUOTAS : QUOTAS).map(name => h('option', name)))
  }
  const showEffect = () => {
    const defaults = Object.entries(parts()).filter(([, name]) => name === null).map(([type]) => type)
    fill(effect, value.value && [
      defaults.length > 0 && message('warning', `this limits every ${defaults.join(' and every ')} without a quota of its own.`),
      command(`ottla quota set ${entityFlags(parts())} ${quoted(`${quota.value}=${value.value}`)}`)
    ])
  }
  types.addEventListener('input', showFields)
  showFields()
  const fields = h('div.stack', { oninput: showEffect },
    h('div.row.pair', field('For', types), names.map(name => name.element)), h('div.row.pair', field('Quota', quota), field('Limit', value)))
  return dialog('Set a quota', [fields, h('p.muted', LIMIT_HINT), effect], { button: 'Set', submit: () => setQuota(parts(), quota.value, value.value) })
}

/** @param {Quota} present */
export function editQuotaDialog ({ entity, parts, quota, value }) {
  const input = h('input', { required: true, value: quota.endsWith('byte_rate') ? typedValue('bytes', String(value)) : value })
  return dialog(`${quota} of ${entity}`, [field('Limit', input), h('p.muted', LIMIT_HINT)], { button: 'Set', submit: () => setQuota(parts, quota, input.value) })
}

/** @param {Quota} present */
export function deleteQuotaDialog ({ entity, parts, quota }) {
  const content = [
    h('p', `This deletes ${quota} of ${entity}. A default quota then applies, or none.`),
    command(`ottla quota delete ${entityFlags(parts)} ${quota}`)
  ]
  return dialog('Delete this quota?', content, { button: 'Delete', submit: () => setQuota(parts, quota, null), isDestructive: true })
}
