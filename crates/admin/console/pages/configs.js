// Configs in the units that people read.

import { badge, h, table } from '../dom.js'

/** @typedef {{ name: string, value: string, isOwn: boolean, inherited: string?, documentation: string }} Config */

/** Kafka's largest long, which stands for no limit. */
const LONG_MAX = '9223372036854775807'

/**
 * By the end of a config's name: the size of each unit, its spelling in commands, and its word.
 * @type {Record<string, [number, string, string?][]>}
 */
const UNITS = {
  ms: [[86_400_000, 'd', 'day'], [3_600_000, 'h', 'hour'], [60_000, 'm', 'minute'], [1000, 's', 'second'], [1, 'ms']],
  bytes: [[2 ** 40, 'TiB'], [2 ** 30, 'GiB'], [2 ** 20, 'MiB'], [2 ** 10, 'KiB'], [1, 'B']]
}

/**
 * @param {string} name
 * @param {string} value
 */
const unitsOf = (name, value) => /^[1-9]\d{0,14}$/.test(value) ? UNITS[name.split('.').at(-1) ?? ''] : undefined

/**
 * A value as people type it, without a loss: `30d` for 2592000000.
 * @param {string} name
 * @param {string} value
 */
export function typedValue (name, value) {
  const unit = unitsOf(name, value)?.find(([size]) => Number(value) % size === 0)
  return unit && unit[0] > 1 ? `${Number(value) / unit[0]}${unit[1]}` : value
}

/**
 * A value as people say it: "30 days".
 * @param {string} name
 * @param {string} value
 * @returns {string}
 */
export function spokenValue (name, value) {
  if (value === LONG_MAX || (value === '-1' && /retention\.(ms|bytes)$/.test(name))) return 'no limit'
  if (name.endsWith('bytes.per.second') && unitsOf('bytes', value)) return `${spokenValue('bytes', value)}/s`
  const units = unitsOf(name, value)?.filter(([size]) => Number(value) >= size)
  if (!units) return value
  const [size, short, word] = units.slice(0, 2).find(([size]) => size > 1 && Number(value) % size === 0) ?? units[0]
  const number = Number(value) / size
  const digits = number.toLocaleString('en-US', { maximumFractionDigits: 1 })
  return `${Number.isInteger(number * 10) ? '' : 'about '}${digits} ${word ? word + (digits === '1' ? '' : 's') : short}`
}

/**
 * @param {string} name
 * @param {string} value
 */
export function configValue (name, value) {
  const spoken = spokenValue(name, value)
  return spoken === value ? h('code', value || '–') : [h('span.whole', spoken), ' ', h('code.muted', value)]
}

/**
 * @param {Config[]} configs
 * @param {string} empty
 * @param {(config: Config) => unknown} [buttons]
 */
export function configTable (configs, empty, buttons) {
  /** @type {[string, (config: Config) => unknown][]} */
  const columns = [
    ['Name', config => h('code', config.name)],
    ['Value', config => [configValue(config.name, config.value), config.isOwn && [' ', badge('notice', 'set')]]],
    ['Meaning', config => h('span.muted', config.documentation.replaceAll('`', ''))]
  ]
  if (buttons) columns.push(['>Change', buttons])
  return table(columns, configs, { empty })
}
