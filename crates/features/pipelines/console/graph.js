// A graph without cycles, drawn from left to right. Its nodes are ordinary elements, and only the arrows are a picture.

import { h } from './dom.js'

/** In pixels, as in `.graph` of the style sheet. */
const NODE_WIDTH = 200
const NODE_HEIGHT = 128
const COLUMN_GAP = 64
const ROW_GAP = 24

/**
 * @typedef {{ from: string, isDashed: boolean }} Arrow
 * @typedef {{ name: string, arrows: Arrow[], element: HTMLElement }} GraphNode
 * @typedef {{ column: number, row: number }} Place
 * @typedef {Place & { element: HTMLElement, arrows: (Arrow & Place)[] }} PlacedNode Each arrow has the place of its start.
 */

/**
 * Each node stands in the column after its last predecessor.
 * @param {GraphNode[]} nodes
 * @returns {PlacedNode[]} In an order in which each node follows its predecessors.
 */
function placed (nodes) {
  const places = new Map()
  /** @type {number[]} */
  const heights = []
  /** @param {GraphNode} node */
  const isReady = node => !places.has(node.name) && node.arrows.every(arrow => places.has(arrow.from))
  for (let node = nodes.find(isReady); node; node = nodes.find(isReady)) {
    const arrows = node.arrows.map(arrow => ({ ...places.get(arrow.from), ...arrow }))
    const column = Math.max(0, ...arrows.map(start => start.column + 1))
    const row = heights[column] ?? 0
    heights[column] = row + 1
    places.set(node.name, { column, row, arrows, element: node.element })
  }
  return [...places.values()]
}

/**
 * The path of an arrow. One that skips columns runs between two rows, so that it passes behind no node.
 * @param {Place} from
 * @param {Place} to
 */
function arrowPath (from, to) {
  const startX = from.column * (NODE_WIDTH + COLUMN_GAP) + NODE_WIDTH
  const endX = to.column * (NODE_WIDTH + COLUMN_GAP) - 2
  const [startY, endY] = [from, to].map(place => place.row * (NODE_HEIGHT + ROW_GAP) + NODE_HEIGHT / 2)
  /** @type {(x: number, fromY: number, toY: number) => string} */
  const curveTo = (x, fromY, toY) => `C${x - COLUMN_GAP / 2} ${fromY} ${x - COLUMN_GAP / 2} ${toY} ${x} ${toY}`
  const laneY = startY + (NODE_HEIGHT + ROW_GAP) / 2
  const line = to.column === from.column + 1
    ? curveTo(endX, startY, endY)
    : `${curveTo(startX + COLUMN_GAP, startY, laneY)}H${endX - COLUMN_GAP}${curveTo(endX, laneY, endY)}`
  return `M${startX} ${startY}${line}m-7 -5l7 5m-7 5l7 -5`
}

/**
 * @param {string} label
 * @param {GraphNode[]} nodes
 */
export function graph (label, nodes) {
  const paths = []
  const items = []
  for (const node of placed(nodes)) {
    paths.push(node.arrows.map(arrow => h(arrow.isDashed ? 'path.dashed' : 'path', { d: arrowPath(arrow, node) })))
    const item = h('li', node.element)
    item.style.setProperty('grid-area', `${node.row + 1} / ${node.column + 1}`)
    items.push(item)
  }
  const picture = h('div.graph', h('svg', { 'aria-hidden': true }, paths), h('ul', { 'aria-label': label }, items))
  return h('div.scroll', { tabindex: 0 }, picture)
}
