// Figures against those of the commands, the ways through many records, and every change.

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { after, before, test } from 'node:test'

import { MARKUP, ODD_GROUP, close, consoles, inspect, openAs, ottla, prepare, producer, status } from './fixture.js'

const PARTITIONS = 64
const OLD_RECORDS = 60 * PARTITIONS

/** Old records in every partition, one of them a needle, and the 20 newest in a single one. */
async function prepareEvents () {
  ottla(`topic create events --partitions ${PARTITIONS}`)
  const start = Date.now() - 3_600_000
  const old = Array.from({ length: OLD_RECORDS }, (_, at) => ({ partition: at % PARTITIONS, value: at === 7 ? 'needle' : `old-${at}`, timestamp: String(start + at) }))
  const fresh = Array.from({ length: 20 }, (_, at) => ({ partition: 62, value: `new-${at}` }))
  await producer.send({ topic: 'events', messages: [...old, ...fresh] })
}

before(() => prepare().then(prepareEvents))
after(close)

const json = words => JSON.parse(ottla(`${words} -o json`))
const lines = text => text.split('\n').filter(Boolean)
const numbers = cells => cells.map(cell => Number(cell.replaceAll(',', '')))
const settled = page => page.locator('[aria-busy]').first().waitFor({ state: 'detached' })
const card = (page, title) => page.locator('section.card', { has: page.getByRole('heading', { name: title, exact: true }) })
const rowsOf = scope => scope.locator('tbody tr').evaluateAll(rows => rows.map(row => [...row.cells].map(cell => cell.textContent)))
const tile = (page, name) => page.locator('.tiles div', { has: page.getByText(name, { exact: true }) }).locator('dd').textContent()
const values = page => settled(page).then(() => page.locator('summary > :last-child').allTextContents())
const inDialog = page => page.getByRole('dialog').last()
const confirm = (page, name) => inDialog(page).getByRole('button', { name, exact: true }).click()

/** Runs the first command that a part of a page shows, with further flags. */
async function shown (scope, flags = '') {
  const line = await scope.locator('.command code').first().textContent()
  return execFileSync('bash', ['-c', line.replace(/ottla \w+ \w+/, words => `"$BINARY"${words.slice('ottla'.length)} ${flags}`)], { encoding: 'utf8', stdio: 'pipe' })
}

const shownJson = async scope => JSON.parse(await shown(scope, '-o json'))

async function addPair (page, noun, name, value) {
  await page.push(`Add ${noun}`)
  await page.keyboard.type(name)
  await page.keyboard.press('Tab')
  await page.keyboard.type(value)
}

async function visit (page, path, text) {
  await page.go(path)
  await page.sees(text)
  await settled(page)
}

test('figures equal those of the commands beside them', async t => {
  const page = await openAs(t, 'admin', 'topics')
  await visit(page, 'topics', 'events')
  const listed = (await rowsOf(page)).filter(([name]) => !name.startsWith('__'))
  const printed = (await shownJson(page)).items.filter(({ name }) => !name.startsWith('__'))
  assert.deepEqual(listed.map(row => row.slice(0, 2)), printed.map(({ name, partitions }) => [name, String(partitions)]))

  await visit(page, 'topics?topic=orders', 'billing')
  const partitions = (await rowsOf(card(page, 'Partitions'))).map(([partition, start, , end]) => numbers([partition, start, end]))
  assert.deepEqual(partitions, (await shownJson(page)).items.map(one => [one.partition, one.logStart, one.logEnd]))
  assert.deepEqual((await rowsOf(card(page, 'Configs')))[0].slice(0, 2), ['retention.ms', '30 days 2592000000 set'])
  const lags = await shownJson(card(page, 'Groups'))
  const inOrders = lags.items.filter(one => one.group === 'billing' && one.topic === 'orders').reduce((total, one) => total + one.lag, 0)
  assert.equal((await rowsOf(card(page, 'Groups'))).find(([id]) => id === 'billing')[4], String(inOrders))

  const total = String(lags.groups.find(one => one.group === 'billing').totalLag)
  await visit(page, 'groups', 'Stable')
  const groups = await rowsOf(page)
  assert.equal(groups.find(([id]) => id === 'billing')[5], total)
  assert.deepEqual(groups.map(([, state, protocol]) => [state.split(' ')[0], protocol]).sort(), (await shownJson(page)).items.map(one => [one.state, one.groupProtocol]).sort())
  for (const id of [ODD_GROUP, 'billing']) {
    await page.go('brokers')
    await visit(page, `groups?group=${encodeURIComponent(id)}`, 'Coordinator')
    const { group } = await shownJson(page)
    assert.deepEqual([await tile(page, 'State'), await tile(page, 'Coordinator')], [group.state, `Broker ${group.coordinator}`])
  }
  assert.equal(await tile(page, 'Lag in records'), total)
  const offsets = (await rowsOf(card(page, 'Offsets'))).map(row => numbers(row.slice(1, 5)))
  assert.deepEqual(offsets, (await shownJson(card(page, 'Offsets'))).items.map(one => [one.partition, one.committed, one.logEnd, one.lag]))

  await visit(page, 'brokers', 'which serves this page')
  const brokers = (await rowsOf(page.locator('section.card').first())).map(row => row.slice(0, 5))
  assert.deepEqual(brokers, (await shownJson(page)).items.map(one => [String(one.node), one.state, one.zone, one.endpoints.join(''), one.address]))
  await inspect(page, 'brokers')

  for (const path of ['storage', 'overview']) {
    await visit(page, path, 'A directory')
    assert.doesNotMatch(await page.locator('.tiles, table, .plot').allTextContents().then(String), /\$/)
  }
})

test('pages begin with the newest records, and meet in both directions', async t => {
  const page = await openAs(t, 'admin', 'records?topic=events')
  await page.sees('new-19')
  const newest = await values(page)
  assert.deepEqual(newest, lines(await shown(page)).reverse())
  assert.equal(newest.filter(value => value.startsWith('new-')).length, 20)
  await inspect(page, 'newest')
  await page.push('Older')
  assert.deepEqual([...newest, ...await values(page)], lines(ottla('topic consume events --last 100')).reverse())
  await page.push('Newer')
  assert.deepEqual(await values(page), newest)

  await visit(page, 'records?topic=events&partition=3&from=offset&at=55', '5 records · at the end')
  const seen = await values(page)
  for (let pages = 0; pages < 2; pages++) {
    await page.push('Older')
    seen.unshift(...await values(page))
  }
  assert.deepEqual(seen, lines(ottla('topic consume events --partition 3 --exit')))
  assert.ok(await page.getByRole('button', { name: 'Older' }).isDisabled())
})

test('a search covers its whole range, and a match has a link and a file', async t => {
  const page = await openAs(t, 'admin', 'records?topic=events')
  const { promise: held, resolve: release } = Promise.withResolvers()
  await page.route(/filter=needle.*before=|before=.*filter=needle/, route => held.then(() => route.continue()))
  await page.getByLabel('Filter').fill('needle')
  await page.push('Read')
  await page.sees(/0 records · 3,200 searched · 8\d% of the range/)
  await page.screenshot({ path: `${process.env.SCREENSHOTS}/search-light.png` })
  release()
  await page.sees(`1 record · ${(OLD_RECORDS + 20).toLocaleString('en-US')} searched · the whole range`)
  assert.equal(lines(await shown(page)).length, 1)
  await page.locator('summary').click()
  await page.getByText('Partition 7, offset 0').click()
  await page.sees('Record 0 of events')
  await page.reload()
  await page.locator('details[open]').waitFor()
  assert.deepEqual(await values(page), lines(await shown(page)))
  await inspect(page, 'one-record')
  await visit(page, 'records?topic=events&partition=7&offset=999', 'No committed record has this offset')

  await visit(page, 'records?topic=events&from=offset&at=1&until=offset&untilAt=3&filter=old', '128 records · 128 searched · the whole range')
  assert.equal(lines(await shown(page)).length, 128)
  await inspect(page, 'range')

  await producer.send({ topic: 'orders', messages: [{ partition: 1, value: 'long'.repeat(10_000) }] })
  await visit(page, 'records?topic=orders&partition=1&from=start', '3 records')
  const [download] = await Promise.all([page.waitForEvent('download'), page.push('Download')])
  const parsed = text => lines(text).map(line => JSON.parse(line))
  assert.deepEqual(parsed(readFileSync(await download.path(), 'utf8')), parsed(await shown(page, '-o json')))
})

test('a topic is created, changed, written to and deleted', async t => {
  const page = await openAs(t, 'admin', 'topics')
  await page.push('Create topic')
  await page.getByLabel('Name', { exact: true }).fill('a b')
  await page.getByLabel('Partitions').fill('3')
  await addPair(page, 'config', 'retention.ms', '2d')
  for (let refreshes = 0; refreshes < 2; refreshes++) await page.waitForResponse(/v1\/topics/)
  assert.deepEqual(await page.evaluate('[document.activeElement.value, document.activeElement.selectionStart]'), ['2d', 2])
  await confirm(page, 'Create')
  await inDialog(page).getByRole('alert').waitFor()
  await inspect(page, 'create-topic')
  await page.getByLabel('Name', { exact: true }).fill('refunds')
  await confirm(page, 'Create')
  await page.sees('2 days')

  const retention = () => json('topic describe refunds').topic.configs.find(config => config.name === 'retention.ms')
  await page.push('Edit retention.ms')
  assert.equal(await page.getByLabel('Value').inputValue(), '2d')
  await page.getByLabel('Value').fill('90m')
  await confirm(page, 'Review')
  await page.sees('Records older than 90 minutes will be deleted for good')
  await inspect(page, 'change-config')
  await shown(inDialog(page), '--dry-run')
  assert.equal(retention().value, '172800000')
  await confirm(page, 'Apply change')
  await page.sees('Changed retention.ms')
  assert.equal(retention().value, '5400000')
  await page.push('Edit retention.ms')
  await page.getByLabel('Return to the default').check()
  await confirm(page, 'Review')
  await confirm(page, 'Apply change')
  await page.push('Add partitions')
  await confirm(page, 'Add')
  await page.sees('Now 4 partitions')
  assert.equal(retention().source, 'default')

  await page.push('Produce')
  await page.getByLabel('Key', { exact: true }).fill('a:b')
  await page.getByLabel('Value', { exact: true }).fill(`it's ${MARKUP}`)
  for (const value of ['a=b', 'web']) await addPair(page, 'header', 'via', value)
  await inspect(page, 'produce')
  await shown(inDialog(page))
  await confirm(page, 'Produce record')
  await page.sees('Stored at offset 1')
  const expected = { key: 'a:b', value: `it's ${MARKUP}`, headerList: [{ key: 'via', value: 'a=b' }, { key: 'via', value: 'web' }] }
  const stored = lines(ottla('topic consume refunds --exit -o json')).map(line => JSON.parse(line))
  assert.deepEqual(stored.map(({ key, value, headerList }) => ({ key, value, headerList })), [expected, expected])

  ottla('group reset-offsets auditors --topic refunds --to start --create --yes')
  await page.sees('auditors')
  await page.getByText('auditors').click()
  await page.push('Delete group')
  await page.sees('4 offsets in 1 topic')
  await confirm(page, 'Delete')
  await page.sees('Deleted auditors')
  assert.doesNotMatch(ottla('group list'), /auditors/)
  const session = `Bearer ${await page.evaluate('sessionStorage.token')}`
  assert.equal(await status(session, 'DELETE', 'topic?topic=refunds&id=other'), 409)
  assert.equal(await status(session, 'POST', 'records', { topic: 'refund', value: 'typo' }), 404)
  assert.equal(await status(session, 'POST', 'records', { topic: 'refunds', value: 'x'.repeat(2 << 20) }), 400)
  await page.go('topics?topic=refunds')
  await page.push('Delete topic')
  await page.sees('This deletes 2 records')
  assert.ok(await inDialog(page).getByRole('button', { name: 'Delete' }).isDisabled())
  await page.keyboard.type('refunds')
  await inspect(page, 'delete-topic')
  await confirm(page, 'Delete')
  await page.sees('Deleted refunds')
  assert.doesNotMatch(ottla('topic list'), /refund/)
})

test('a schema is registered, encodes a record, and is deleted in two steps', async t => {
  const schema = type => JSON.stringify({ type: 'record', name: 'Note', doc: MARKUP, fields: [{ name: 'text', type }] })
  const subject = `notes-${MARKUP}`
  ottla('topic create notes --partitions 1')
  const page = await openAs(t, 'admin', 'schemas')
  await page.push('Register schema')
  await inDialog(page).getByLabel('Subject').fill(subject)
  await inDialog(page).getByLabel('Text').fill(schema('string'))
  await inspect(page, 'register-schema')
  await confirm(page, 'Register')
  await page.push('New version')
  await inDialog(page).getByLabel('Text').fill(schema('int'))
  await confirm(page, 'Register')
  await inDialog(page).getByText(/incompatible/i).waitFor()
  await inDialog(page).getByLabel('Text').fill(schema(['string', 'null']))
  await confirm(page, 'Register')
  await page.sees('from version 1 to 2')

  await visit(page, 'topics?topic=notes', 'Browse records')
  await page.push('Produce')
  await page.getByLabel('Schema of the value').fill(`${subject}@1`)
  await page.getByLabel('Value', { exact: true }).fill('{"txet":"a"}')
  await confirm(page, 'Produce record')
  await page.sees('The value does not fit schema')
  await page.getByLabel('Value', { exact: true }).fill('{"text":"a"}')
  await shown(inDialog(page))
  await confirm(page, 'Produce record')
  await page.sees('Stored at offset 1')
  await visit(page, 'records?topic=notes', '"text":"a"')
  assert.deepEqual(await values(page), ['{"text":"a"}', '{"text":"a"}'])

  await page.go(`schemas?${new URLSearchParams({ subject })}`)
  await page.push('Delete version')
  await confirm(page, 'Delete')
  await page.sees('1 deleted')
  for (const button of ['Delete subject', 'Delete subject permanently']) {
    await page.push(button)
    await page.getByLabel('to confirm').fill(subject)
    await inspect(page, 'delete-schema')
    await shown(inDialog(page), '--dry-run')
    await confirm(page, 'Delete')
  }
  await page.sees('Latest version')
  assert.doesNotMatch(ottla('schema list --deleted'), /notes-/)
})

test('users, ACLs and quotas are edited', async t => {
  const page = await openAs(t, 'admin', 'security')
  const as = password => `Basic ${btoa(`erin:${password}`)}`
  for (const [open, password, button, notice] of [['Create user', 'first-of-erin', 'Create', 'Created erin'], ['Password of erin', 'second-of-erin', 'Change password', 'Changed the password']]) {
    await page.push(open)
    if (open === 'Create user') await page.getByLabel('Name', { exact: true }).fill('erin')
    for (const label of ['New password', 'The same again']) await page.getByLabel(label).fill(password)
    await confirm(page, button)
    await page.sees(notice)
    assert.equal(await status(as(password), 'GET', 'session'), 200)
  }
  assert.equal(await status(as('first-of-erin'), 'GET', 'session'), 401)
  const write = () => status(as('second-of-erin'), 'POST', 'records', { topic: 'wages', value: 'content-of-a-record' })

  await page.push('Create ACL')
  await page.getByLabel('Principal').fill('erin')
  await page.getByLabel('Operation').selectOption('WRITE')
  await page.getByLabel('Name', { exact: true }).fill('wa*')
  await confirm(page, 'Create')
  await page.sees('would never match')
  await page.getByLabel('Name', { exact: true }).fill('wa')
  await page.getByLabel('Pattern').selectOption('PREFIXED')
  await page.sees('allows User:erin WRITE on every topic that begins with wa')
  await inspect(page, 'create-acl')
  await shown(inDialog(page), '--dry-run')
  assert.equal(await write(), 403)
  await confirm(page, 'Create')
  await page.sees('Created the ACL')
  assert.equal(await write(), 200)

  await page.push('Set quota')
  await page.getByLabel('User', { exact: true }).fill('erin')
  await page.getByLabel('Limit').fill('2MiB')
  await inspect(page, 'set-quota')
  await shown(inDialog(page), '--dry-run')
  await confirm(page, 'Set')
  await page.sees('2 MiB/s')
  assert.match(ottla('quota list --name user=erin'), /2097152/)
  await page.push('Edit producer_byte_rate of user="erin"')
  assert.equal(await page.getByLabel('Limit').inputValue(), '2MiB')
  await page.getByLabel('Limit').fill('3')
  await confirm(page, 'Set')
  await page.sees('3 B/s')
  const statuses = []
  while (statuses.length < 5 && !statuses.includes(429)) statuses.push(await write())
  assert.equal(statuses.at(-1), 429)

  for (const [button, list] of [['producer_byte_rate of user="erin"', 'quota list'], ['WRITE of User:erin on wa', 'acl list'], ['user erin', 'user list']]) {
    await page.push(`Delete ${button}`)
    await shown(inDialog(page), '--dry-run')
    if (list === 'acl list') await inspect(page, 'delete-acl')
    await page.keyboard.press('Escape')
    assert.match(ottla(list), /erin/)
    await page.push(`Delete ${button}`)
    await confirm(page, 'Delete')
    await page.getByRole('dialog').waitFor({ state: 'detached' })
    assert.doesNotMatch(ottla(list), /erin/)
  }
})

test('every change needs its right and the header of a command', async () => {
  const as = user => `Basic ${btoa(`${user}:${process.env.OTTLA_PASSWORD}`)}`
  const acl = { principal: 'User:viewer', host: '*', permission: 'ALLOW', operation: 'READ', resourceType: 'TOPIC', patternType: 'LITERAL', resourceName: 'orders' }
  for (const [method, path, body] of [
    ['POST', 'topic', { topic: 'own' }],
    ['PUT', 'topic', { topic: 'orders', configs: { 'retention.ms': '1s' } }],
    ['PUT', 'topic', { topic: 'orders', partitions: 9 }],
    ['DELETE', 'topic?topic=orders'],
    ['POST', 'records', { topic: 'orders', value: 'a' }],
    ['POST', 'schema', { subject: 'parcels-value', schema: '"int"' }],
    ['DELETE', 'schema?subject=parcels-value&version=1'],
    ['DELETE', 'subject?subject=parcels-value'],
    ['DELETE', 'group?group=billing'],
    ['POST', 'user', { user: 'own', password: 'a' }],
    ['PUT', 'user', { user: 'viewer', password: 'a' }],
    ['DELETE', 'user?user=viewer'],
    ['POST', 'acl', acl],
    ['DELETE', `acl?${new URLSearchParams(acl)}`],
    ['PUT', 'quota', { parts: { user: 'viewer' }, quota: 'consumer_byte_rate', value: null }]
  ]) {
    assert.equal(await status(as('viewer'), method, path, body), 403, `${method} ${path}`)
    const plain = await fetch(`${consoles[0]}v1/${path}`, { method, headers: { authorization: as('admin') }, body: JSON.stringify(body) })
    assert.match(await plain.text(), /needs the header ottla-command/)
  }
})
