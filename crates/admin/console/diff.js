// The difference between two texts, by lines.

/** The pairs of lines that are compared. Beyond it, all between the common beginning and end counts as changed. */
const PAIRS_MAX = 4_000_000

/**
 * @typedef {'same' | 'removed' | 'added'} Change
 * @typedef {{ kind: Change, lines: string[] }} Run
 * @typedef {(kind: Change, line: string) => void} AddLine
 */

/**
 * Runs of lines. The kinds `removed` and `same` give the old text, `added` and `same` the new one.
 * @param {string} oldText
 * @param {string} newText
 */
export function difference (oldText, newText) {
  const before = oldText.trimEnd().split('\n')
  const after = newText.trimEnd().split('\n')
  const shorter = Math.min(before.length, after.length)
  let head = 0
  while (head < shorter && before[head] === after[head]) head++
  let tail = 0
  while (head + tail < shorter && before.at(-1 - tail) === after.at(-1 - tail)) tail++
  /** @type {Run[]} */
  const runs = []
  /** @type {AddLine} */
  const add = (kind, line) => {
    const last = runs.at(-1)
    if (last?.kind === kind) last.lines.push(line)
    else runs.push({ kind, lines: [line] })
  }
  for (const line of before.slice(0, head)) add('same', line)
  align(before.slice(head, before.length - tail), after.slice(head, after.length - tail), add)
  for (const line of before.slice(before.length - tail)) add('same', line)
  return runs
}

/**
 * Passes each line to `add`, and keeps a longest common subsequence.
 * @param {string[]} before
 * @param {string[]} after
 * @param {AddLine} add
 */
function align (before, after, add) {
  let old = 0
  let fresh = 0
  if (before.length * after.length <= PAIRS_MAX) {
    // The common lines from each pair of positions on.
    const width = after.length + 1
    const common = new Uint16Array((before.length + 1) * width)
    for (let row = before.length - 1; row >= 0; row--) {
      for (let column = after.length - 1; column >= 0; column--) {
        const at = row * width + column
        common[at] = before[row] === after[column] ? common[at + width + 1] + 1 : Math.max(common[at + width], common[at + 1])
      }
    }
    while (old < before.length && fresh < after.length) {
      const at = old * width + fresh
      if (before[old] === after[fresh]) {
        add('same', before[old++])
        fresh++
      } else if (common[at + width] >= common[at + 1]) {
        add('removed', before[old++])
      } else {
        add('added', after[fresh++])
      }
    }
  }
  for (const line of before.slice(old)) add('removed', line)
  for (const line of after.slice(fresh)) add('added', line)
}
