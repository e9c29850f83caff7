// All background jobs, with their lag and their losses.

import { request } from '../api.js'
import { action, dialog, notify } from '../dialog.js'
import { badge, command, h, heading, message } from '../dom.js'
import { argument, bytes, count, counted, duration, utc } from '../format.js'
import { list } from '../list.js'
import { enteredNamespace, isInside } from '../scope.js'

/**
 * @typedef {object} Job
 * @property {string} kind
 * @property {string} name
 * @property {string} namespace
 * @property {string} state
 * @property {string?} error
 * @property {string?} owner
 * @property {number?} node
 * @property {{ unit: string, lag: number?, lagSeconds: number?, lastProgressMs: number? }} progress
 * @property {{ lost: number, unacknowledgedLost: number, hasUncountedLoss: boolean, rejected: number, unacknowledgedRejected: number, lastLoss: string? }} losses
 */

const STATE_TONES = new Map(Object.entries({ running: 'healthy', failing: 'critical', stalled: 'critical', rejecting: 'critical', unassigned: 'warning', behind: 'warning' }))

/** @param {Job} job */
function lagText ({ progress: { unit, lag } }) {
  if (lag === null) return 'unknown'
  return unit === 'bytes' ? bytes(lag) : count(lag)
}

/**
 * The records that are not acknowledged, as in `ottla job list`. The total follows if it is higher.
 * @param {number} total
 * @param {number} unacknowledged
 * @param {boolean} [isUncounted]
 */
const lossCount = (total, unacknowledged, isUncounted) => [
  unacknowledged > 0 || isUncounted ? badge('warning', count(unacknowledged) + (isUncounted ? '+' : '')) : '0',
  total > unacknowledged && h('div.muted', `${count(total)} in all`)
]

export function jobs () {
  /** @param {Job} job */
  const acknowledgeButton = job => (job.losses.unacknowledgedLost + job.losses.unacknowledgedRejected > 0 || job.losses.hasUncountedLoss) &&
    action('Acknowledge', () => acknowledgeDialog(job).then(card.refresh), '.plain', `Acknowledge ${job.kind} ${job.name}`)
  /** @type {[string, (job: Job) => unknown][]} */
  const columns = [
    ['Job', ({ name, namespace }) => [name, !isInside() && namespace !== 'default' && h('div.muted', `namespace ${namespace}`)]],
    ['Kind', ({ kind }) => kind],
    ['State', ({ state, error }) => [badge(STATE_TONES.get(state) ?? 'neutral', state), error && h('div.muted', error)]],
    ['Owner', ({ owner }) => owner?.replace(/^User:/, '') ?? '–'],
    ['>Node', ({ node }) => node ?? '–'],
    ['>Lag', lagText],
    ['>Lag in time', ({ progress }) => progress.lagSeconds === null ? '–' : duration(progress.lagSeconds)],
    ['Last progress (UTC)', ({ progress }) => progress.lastProgressMs === null ? '–' : utc(progress.lastProgressMs)],
    ['>Lost', ({ losses }) => lossCount(losses.lost, losses.unacknowledgedLost, losses.hasUncountedLoss)],
    ['>Rejected', ({ losses }) => lossCount(losses.rejected, losses.unacknowledgedRejected)],
    ['>Change', acknowledgeButton]
  ]
  const card = list('jobs', columns, { empty: 'There is no job. Links, tables, pipelines, outbox relays and step endpoints appear here.' })
  return [heading('Jobs', command('ottla job list')), card]
}

/** @param {Job} job */
function acknowledgeDialog ({ kind, name, namespace, losses }) {
  const submit = async () => {
    await request('POST', 'job-acknowledgement', { kind, name, namespace })
    notify(`acknowledged ${name}`)
  }
  const flag = namespace === 'default' || (isInside() && !enteredNamespace()) ? '' : `--namespace ${namespace} `
  const content = [
    message('warning', `this job has lost ${losses.hasUncountedLoss ? 'at least ' : ''}${counted(losses.unacknowledgedLost, 'record')}, and rejected ${count(losses.unacknowledgedRejected)}.`),
    losses.lastLoss && h('p', losses.lastLoss),
    h('p', 'An acknowledgement ends the findings about them. It brings no record back, and a later loss is reported again.'),
    command(`ottla job acknowledge ${flag}${kind} ${argument(name)}`)
  ]
  return dialog(`Acknowledge ${kind} ${name}?`, content, { button: 'Acknowledge', submit })
}
