// All pipelines, and one pipeline with its graph.

import { get, live, request } from '../api.js'
import { action, dialog, notify } from '../dialog.js'
import { card, command, h, heading, link, message, table, tiles } from '../dom.js'
import { argument, count, counted, duration, utc } from '../format.js'
import { list } from '../list.js'
import { instanceList, oneInstance, predecessors, retryDialog, stageGraph, stateBadge } from './instances.js'
import { topicLink } from './topics.js'

/**
 * @typedef {import('./instances.js').PipelineDefinition} PipelineDefinition
 * @typedef {import('./instances.js').StageDefinition} StageDefinition
 * @typedef {{ time: number, message: string }} Notice
 *
 * @typedef {object} StageStatus
 * @property {string} name
 * @property {boolean} isRemoved
 * @property {number} waiting
 * @property {number} working
 * @property {number} retrying
 * @property {number} failed
 * @property {number} completed
 * @property {number} workers
 * @property {Notice?} lastRefusal
 * @property {number?} unservedSince
 *
 * @typedef {object} PipelineStatus
 * @property {PipelineDefinition} definition
 * @property {number} version
 * @property {string} state
 * @property {string?} error
 * @property {Notice?} lastLoss
 * @property {{ running: number, queued: number, failed: number, completed: number }} counts
 * @property {number?} sourceLag
 * @property {StageStatus[]} stages
 */

/** A stage with a new task is without a sign of a worker for a moment. */
const UNSERVED_MS = 5000

/** @param {PipelineStatus} status */
const lag = ({ sourceLag }) => sourceLag === null ? '–' : count(sourceLag)

/** @param {PipelineStatus} status */
const running = ({ counts }) => count(counts.running + counts.queued)

/** @type {[string, (status: PipelineStatus) => unknown][]} */
const PIPELINE_COLUMNS = [
  ['Pipeline', ({ definition }) => link('pipelines', { pipeline: definition.name }, definition.name)],
  ['State', stateBadge],
  ['Source', ({ definition }) => topicLink(definition.source)],
  ['>Version', ({ version }) => version],
  ['>Lag in records', lag],
  ['>Running', running],
  ['>Failed', ({ counts }) => count(counts.failed)],
  ['>Completed', ({ counts }) => count(counts.completed)]
]

/** @param {{ pipeline?: string, instance?: string, stage?: string }} query */
export function pipelines ({ pipeline, instance, stage }) {
  if (pipeline !== undefined) return instance === undefined ? onePipeline(pipeline, stage) : oneInstance(pipeline, instance)
  const empty = 'There is no pipeline that you may see. A file of ottla apply declares one.'
  return [heading('Pipelines', command('ottla pipeline list')), list('pipelines', PIPELINE_COLUMNS, { empty })]
}

/**
 * @param {PipelineStatus} status
 * @param {StageStatus} stage
 */
const isUnserved = ({ state }, { unservedSince }) => state === 'running' && unservedSince !== null && Date.now() - unservedSince > UNSERVED_MS

/**
 * @param {PipelineStatus} status
 * @param {() => unknown} refresh
 */
function pauseButton ({ definition: { name }, state }, refresh) {
  const [verb, button, effect] = state === 'paused'
    ? ['resume', 'Resume', 'The pipeline continues where it has stopped.']
    : ['pause', 'Pause', 'No instance starts or advances. Source records and results wait in their topics.']
  const submit = async () => {
    await request('POST', `pipeline-${verb}`, { pipeline: name })
    notify(`${verb}d ${name}`)
    refresh()
  }
  return action(`${button} pipeline`, () => dialog(`${button} ${name}`, [h('p', effect), command(`ottla pipeline ${verb} ${argument(name)}`)], { button, submit }))
}

/** @param {PipelineStatus} status */
function countedGraph (status) {
  /** @param {StageStatus} stage */
  const draw = stage => {
    const figures = Object.entries({ waiting: stage.waiting, working: stage.working, retrying: stage.retrying, failed: stage.failed, completed: stage.completed })
    const tone = stage.failed > 0 ? 'critical' : isUnserved(status, stage) ? 'warning' : 'neutral'
    return h(`div.stage.${tone}`,
      link('pipelines', { pipeline: status.definition.name, stage: stage.name }, stage.name),
      h('dl', figures.map(([state, number]) => h('div', h('dt', state), h('dd', count(number))))))
  }
  return stageGraph(status.definition, new Map(status.stages.map(stage => [stage.name, draw(stage)])))
}

/** @param {PipelineStatus} status */
function stageTable ({ definition, stages }) {
  /** @type {(cell: (declared: StageDefinition) => unknown) => (stage: StageStatus) => unknown} */
  const ofDefinition = cell => stage => definition.stages.filter(({ name }) => name === stage.name).map(cell).at(0) || '–'
  /** @type {[string, (stage: StageStatus) => unknown][]} */
  const columns = [
    ['Stage', stage => stage.isRemoved ? `${stage.name} (removed)` : stage.name],
    ['After', ofDefinition(declared => predecessors(declared).join(', '))],
    ['Outputs', ofDefinition(declared => declared.outputs.map(({ name }) => name).join(', '))],
    ['Tasks', stage => topicLink(`pipeline.${definition.name}.${stage.name}.tasks`)],
    ['>Attempts', ofDefinition(declared => count(declared.retries + 1))],
    ['>Time-out', ofDefinition(declared => duration(declared.timeoutMs / 1000))],
    ['>Members', stage => count(stage.workers)]
  ]
  return table(columns, stages)
}

/** @param {PipelineStatus} status */
function problems (status) {
  /** @type {(subject: string, notice: Notice) => Element} */
  const dated = (subject, notice) => message('warning', `${subject} at ${utc(notice.time)} UTC: ${notice.message}`)
  return [
    status.error && message('critical', status.error),
    status.lastLoss && dated('records were lost', status.lastLoss),
    status.stages.map(stage => [
      isUnserved(status, stage) && message('warning', `stage ${stage.name} has ${counted(stage.waiting + stage.working, 'task')} and no workers.`),
      stage.lastRefusal && dated(`stage ${stage.name} last refused a result`, stage.lastRefusal)
    ])
  ]
}

/**
 * @param {string} name
 * @param {string} [stage] Only the instances at this stage are listed.
 */
function onePipeline (name, stage) {
  const instances = instanceList(name, stage)
  const refresh = () => [body, instances].forEach(part => part.refresh())
  /** @type {Element & { refresh: () => unknown }} */
  const body = live(async () => {
    /** @type {PipelineStatus} */
    const status = await get('pipeline', { pipeline: name })
    const { definition, counts } = status
    const retry = counts.failed > 0 && action('Retry all failed', () => retryDialog(name, null, definition.stages).then(refresh))
    return [
      problems(status),
      tiles([
        ['State', stateBadge(status)],
        ['Version', status.version],
        ['Lag in records', lag(status)],
        ['Running', running(status)],
        ['Failed', count(counts.failed)],
        ['Completed', count(counts.completed)]
      ]),
      card(['Stages', retry, pauseButton(status, refresh)],
        h('p.muted', 'Each record of ', topicLink(definition.source), definition.eventTypes.length > 0 && ` with the type ${definition.eventTypes.join(' or ')}`,
          ' starts an instance. A solid arrow carries outputs, and a dashed one only sets the order.'),
        countedGraph(status), stageTable(status))
    ]
  })
  return [heading(name, command(`ottla pipeline describe ${argument(name)}`)), body, instances]
}
