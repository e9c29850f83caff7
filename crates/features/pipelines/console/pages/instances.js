// The instances of a pipeline, one instance with its history, and the graph that both pages draw.

import { get, live, request } from '../api.js'
import { action, dialog, notify } from '../dialog.js'
import { badge, card, command, field, fill, h, heading, link, select, table, tiles } from '../dom.js'
import { argument, count, counted, quoted, utc } from '../format.js'
import { graph } from '../graph.js'

/**
 * @typedef {{ name: string, after: string[], dependencies: string[], outputs: { name: string }[], retries: number, timeoutMs: number }} StageDefinition
 * @typedef {{ name: string, source: string, eventTypes: string[], stages: StageDefinition[] }} PipelineDefinition
 * @typedef {{ name: string, state: string, attempts: number, error: string? }} InstanceStage
 * @typedef {{ time: number, kind: string, stage: string, attempt: number, detail: string? }} InstanceEvent
 *
 * @typedef {object} Instance
 * @property {string} id
 * @property {number} partition
 * @property {number} offset
 * @property {number} version
 * @property {number} run
 * @property {string} state
 * @property {number} started
 * @property {number} updated
 * @property {InstanceStage[]} stages
 * @property {InstanceEvent[]} history
 */

const INSTANCES_PER_PAGE = 25

const TONES = new Map(Object.entries({
  running: 'notice', completed: 'healthy', retrying: 'warning', error: 'warning', refused: 'warning', timedOut: 'warning', failed: 'critical', failing: 'critical'
}))

/** @param {string} state */
const toneOf = state => TONES.get(state) ?? 'neutral'

/** @param {{ state: string }} subject A pipeline, an instance, or one of its stages. */
export const stateBadge = ({ state }) => badge(toneOf(state), state === 'timedOut' ? 'timed out' : state)

/** @param {StageDefinition} stage */
const givers = stage => stage.dependencies.map(dependency => dependency.split('.')[0])

/** @param {StageDefinition} stage */
export const predecessors = stage => [...new Set([...givers(stage), ...stage.after])]

/**
 * @param {PipelineDefinition} definition
 * @param {Map<string, HTMLElement>} elements The node of each stage.
 */
export const stageGraph = ({ stages }, elements) => graph('Stages', stages.map(stage => ({
  name: stage.name,
  arrows: predecessors(stage).map(from => ({ from, isDashed: !givers(stage).includes(from) })),
  element: elements.get(stage.name) ?? h('div.stage.neutral', stage.name)
})))

/** @param {Instance} instance */
const shortId = ({ partition, offset }) => `${partition}-${offset}`

/** @param {Instance} instance */
const activeStages = ({ stages }) => stages.filter(({ state }) => !['pending', 'completed'].includes(state))

/**
 * @param {string} pipeline
 * @param {string?} instance Null stands for all failed ones.
 * @param {{ name: string }[]} stages
 */
export function retryDialog (pipeline, instance, stages) {
  const from = select([['', 'the failed stages'], ...stages.map(({ name }) => [name, name])])
  const line = h('div')
  const show = () => fill(line, command(`ottla pipeline retry ${quoted(pipeline)}${instance ? ` ${quoted(instance)}` : ''}${from.value && ` --from-stage ${quoted(from.value)}`}`))
  from.addEventListener('change', show)
  show()
  const submit = async () => {
    let retried = 0
    let skipped = 0
    let cursor = null
    do {
      const step = await request('POST', 'pipeline-retry', { pipeline, instance, fromStage: from.value || null, cursor })
      retried += step.instances
      skipped += step.skipped
      cursor = step.next
    } while (cursor !== null)
    if (skipped > 0) throw new Error(`retried ${count(retried)}, but not ${counted(skipped, 'instance')}: the version lacks that stage, or the source record is too large`)
    notify(`retried ${counted(retried, 'instance')}`)
  }
  const effect = h('p', 'The failed stages get all their attempts again. A stage that has completed and is repeated publishes its outputs again.')
  return dialog(instance ? `Retry an instance of ${pipeline}` : `Retry all failed instances of ${pipeline}`, [effect, field('Repeat from', from), line], { button: 'Retry', submit })
}

/**
 * A card with pages of instances. Its `refresh` renews it now.
 * @param {string} pipeline
 * @param {string} [stage]
 */
export function instanceList (pipeline, stage) {
  /** @type {[string, (instance: Instance) => unknown][]} */
  const columns = [
    ['Instance', instance => link('pipelines', { pipeline, instance: instance.id }, shortId(instance))],
    ['State', stateBadge],
    ['Stages', instance => activeStages(instance).map(({ name, state, error }) => h('div', `${name} ${state}`, error && h('span.muted', `: ${error}`)))],
    ['>Version', ({ version }) => version],
    ['>Run', ({ run }) => run],
    ['>Updated (UTC)', ({ updated }) => utc(updated)]
  ]
  const state = select([['', 'All states'], ['running', 'Running'], ['failed', 'Failed'], ['completed', 'Completed']])
  state.setAttribute('aria-label', 'State of the instances')
  /** @type {string[]} The cursors that lead to the present page. */
  let cursors = []
  /** @param {string[]} path */
  const turnTo = path => {
    cursors = path
    body.refresh()
  }
  /** @type {Element & { refresh: () => unknown }} */
  const body = live(async () => {
    const { instances, next } = await get('pipeline-instances', { pipeline, stage, state: state.value || null, cursor: cursors.at(-1), limit: INSTANCES_PER_PAGE })
    const pager = (next !== null || cursors.length > 0) && h('div.row.end',
      h('button', { disabled: cursors.length === 0, onclick: () => turnTo(cursors.slice(0, -1)) }, 'Previous'),
      h('button', { disabled: next === null, onclick: () => turnTo([...cursors, next]) }, 'Next'))
    return [table(columns, instances, { empty: 'No instances.' }), pager]
  })
  state.addEventListener('change', () => turnTo([]))
  const title = stage === undefined ? ['Instances'] : [`Instances at ${stage}`, link('pipelines', { pipeline }, 'All stages')]
  return Object.assign(card([...title, state], body), { refresh: body.refresh })
}

/** @param {InstanceStage} stage */
const stageNode = stage => h(`div.stage.${toneOf(stage.state)}`,
  h('b', stage.name), h('p', stateBadge(stage)), h('p.muted', counted(stage.attempts, 'attempt')))

/** @type {[string, (stage: InstanceStage) => unknown][]} */
const STAGE_COLUMNS = [
  ['Stage', ({ name }) => name],
  ['State', stateBadge],
  ['>Attempts', ({ attempts }) => count(attempts)],
  ['Last error', ({ error }) => error ?? '–']
]

/** @type {[string, (event: InstanceEvent) => unknown][]} */
const EVENT_COLUMNS = [
  ['Time (UTC)', ({ time }) => h('span.whole', utc(time))],
  ['Stage', ({ stage }) => stage],
  ['Event', ({ kind }) => stateBadge({ state: kind })],
  ['>Attempt', ({ attempt }) => attempt || '–'],
  ['Detail', ({ detail }) => detail]
]

/**
 * @param {string} pipeline
 * @param {string} id
 */
export function oneInstance (pipeline, id) {
  /** @type {Element & { refresh: () => unknown }} */
  const body = live(async () => {
    /** @type {[Instance, { definition: PipelineDefinition, version: number }]} */
    const [instance, { definition, version }] = await Promise.all([get('pipeline-instance', { pipeline, instance: id }), get('pipeline', { pipeline })])
    const elements = new Map(instance.stages.map(stage => [stage.name, stageNode(stage)]))
    const retry = instance.state === 'failed' && action('Retry instance', () => retryDialog(pipeline, instance.id, instance.stages).then(body.refresh))
    return [
      tiles([
        ['State', stateBadge(instance)],
        ['Pipeline', link('pipelines', { pipeline }, pipeline)],
        ['Source record', link('records', { topic: definition.source, partition: instance.partition, from: 'offset', at: instance.offset }, shortId(instance))],
        ['Version', instance.version],
        ['Run', instance.run]
      ]),
      // Only the present version has a known graph.
      card(['Stages', retry], instance.version === version && stageGraph(definition, elements), table(STAGE_COLUMNS, instance.stages)),
      card('History', table(EVENT_COLUMNS, instance.history))
    ]
  })
  return [heading(`Instance ${id}`, command(`ottla pipeline instances ${quoted(pipeline)} ${argument(id)}`)), body]
}
