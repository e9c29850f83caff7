// An operator follows a diamond of four stages, and retries its failed instance.

import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'

import { MARKUP, close, inspect, openAs, ottla } from './fixture.js'

const confirm = (page, name) => page.getByRole('dialog').getByRole('button', { name, exact: true }).press('Enter')
const described = () => JSON.parse(ottla('pipeline describe orders -o json')).items[0]
const node = (page, name) => page.getByRole('list', { name: 'Stages' }).getByRole('listitem').filter({ hasText: name })

/** Answers the first tasks of a stage. */
function work (stage, tasks, resultOf) {
  const lines = ottla(`topic consume pipeline.orders.${stage}.tasks --count ${tasks}`).trim().split('\n')
  const results = lines.map(line => JSON.parse(line)).map(task => JSON.stringify({ task: task.task, ...resultOf(task.source.value) }))
  ottla(`topic produce pipeline.orders.${stage}.results`, results.join('\n'))
}

before(() => {
  const stages = [
    { name: 'ship', after: ['bill', 'pack'], dependencies: ['price'] },
    { name: 'price', outputs: ['total'] },
    { name: 'bill', dependencies: ['price.total'] },
    { name: 'pack', after: ['price'] }
  ]
  ottla('apply -f -', JSON.stringify({ topics: [{ name: 'orders', partitions: 1 }], pipelines: [{ name: 'orders', source: 'orders', stages }] }))
  ottla('topic produce orders', '1\n2\n3\n')
  work('price', 3, order => order === 2 ? { error: MARKUP, retry: false } : { outputs: { total: order } })
  work('bill', 2, () => ({ outputs: {} }))
})
after(close)

test('the graph has counts, and a stage without workers is named', async t => {
  const page = await openAs(t, 'admin', 'pipelines')
  await page.getByRole('link', { name: 'orders' }).first().press('Enter')
  await page.sees('Stage pack has 2 tasks and no workers')
  await node(page, 'bill').filter({ hasText: 'completed2' }).waitFor()
  assert.equal(await node(page, 'price').textContent(), 'pricewaiting0working0retrying0failed1completed2')
  const [price, bill, pack, ship] = await Promise.all(['price', 'bill', 'pack', 'ship'].map(name => node(page, name).boundingBox()))
  assert.ok(price.x < bill.x && bill.x === pack.x && pack.x < ship.x && bill.y < pack.y)
  assert.equal(await page.locator('.graph path').count(), 5)
  await page.sees(MARKUP)
  await inspect(page, 'pipeline')
  await node(page, 'price').getByRole('link').press('Enter')
  await page.sees('Instances at price')
  await page.getByRole('link', { name: '0-1' }).waitFor()
  assert.equal(await page.getByRole('link', { name: '0-0' }).count(), 0)
})

test('an instance has its history, and is retried by keyboard', async t => {
  const page = await openAs(t, 'admin', 'pipelines?pipeline=orders')
  await page.getByLabel('State of the instances').selectOption('failed')
  await page.getByRole('link', { name: '0-0' }).waitFor({ state: 'detached' })
  await page.getByRole('link', { name: '0-1' }).press('Enter')
  await page.getByRole('row').filter({ hasText: 'error' }).filter({ hasText: MARKUP }).first().waitFor()
  await inspect(page, 'instance')
  await page.getByRole('button', { name: 'Retry instance' }).press('Enter')
  await page.getByLabel('Repeat from').selectOption('price')
  await page.sees('--from-stage price')
  await confirm(page, 'Retry')
  await page.sees('Retried 1 instance')
  await page.getByRole('cell', { name: 'retried' }).first().waitFor()
  assert.equal(described().counts.failed, 0)
})

test('a pipeline is paused and resumed', async t => {
  const page = await openAs(t, 'admin', 'pipelines?pipeline=orders')
  for (const [verb, isPaused] of [['Pause', true], ['Resume', false]]) {
    await page.push(`${verb} pipeline`)
    await confirm(page, verb)
    await page.sees(`${verb}d orders`)
    assert.equal(described().state === 'paused', isPaused)
  }
})
