// The registration and the deletion of schemas.

import { query, request } from '../api.js'
import { dialog, notify } from '../dialog.js'
import { command, field, h, message, select } from '../dom.js'
import { argument, counted } from '../format.js'

/**
 * @typedef {{ name: string, subject: string, version: number }} Reference
 * @typedef {{ subject: string, schemaType: string, schema: string, references: Reference[] }} TypedSchema
 */

const FORMATS = [['AVRO', 'Avro'], ['PROTOBUF', 'Protobuf'], ['JSON', 'JSON Schema']]

/** In a reference, this number stands for the latest version. */
const LATEST = -1

/**
 * Shows the page of a subject anew, or the list without one.
 * @param {string} [subject]
 */
function showSchemas (subject) {
  const before = location.hash
  location.hash = subject ? `#/schemas?${query({ subject })}` : '#/schemas'
  if (location.hash === before) dispatchEvent(new HashChangeEvent('hashchange'))
}

/**
 * Reads `NAME=SUBJECT[:VERSION]`, as the command does. A subject may have colons.
 * @param {string} line
 * @returns {Reference}
 */
function referenceOf (line) {
  const [, name, subject, version] = line.match(/^([^=]+)=(.+?)(?::(\d+|latest))?$/) ?? []
  if (!name) throw new Error(`the reference ${line} is not NAME=SUBJECT or NAME=SUBJECT:VERSION`)
  return { name, subject, version: Number(version) || LATEST }
}

/** @param {TypedSchema} [base] The version that the new one begins as. */
export function registerDialog (base) {
  const subject = h('input', { required: true, autocomplete: 'off', placeholder: 'TOPIC-value', readonly: Boolean(base) })
  const format = select(FORMATS)
  const text = h('textarea', { rows: 14, required: true, spellcheck: 'false' })
  const references = h('textarea', { rows: 2, spellcheck: 'false', placeholder: 'NAME=SUBJECT:VERSION' })
  if (base) {
    subject.value = base.subject
    format.value = base.schemaType
    text.value = base.schema
    references.value = base.references.map(reference => `${reference.name}=${reference.subject}:${reference.version}`).join('\n')
  }
  const submit = async () => {
    const lines = String(references.value).split('\n').map(line => line.trim()).filter(Boolean)
    const typed = { subject: base?.subject ?? subject.value.trim(), schemaType: format.value, schema: text.value, references: lines.map(referenceOf) }
    const { version, id } = await request('POST', 'schema', typed)
    notify(`the schema is version ${version} of ${typed.subject}, with the id ${id}`)
    showSchemas(typed.subject)
  }
  const fields = [h('div.row.pair', field('Subject', subject), field('Format', format)), field('Text', text), field('References, one on each line', references)]
  return dialog('Register a schema', fields, { button: 'Register', submit })
}

/**
 * Deletes one version, or all without a number. A deletion is permanent only after a soft one.
 * @param {{ subject: string, version?: number, permanent: boolean }} removal
 * @param {number} count The versions that it deletes.
 * @param {boolean} isLast Whether the subject has no other versions, soft-deleted ones included.
 */
export function deleteSchemaDialog (removal, count, isLast) {
  const { subject, version, permanent } = removal
  const title = version === undefined ? subject : `version ${version} of ${subject}`
  const flags = [version !== undefined && `--version ${version}`, permanent && '--permanent'].filter(Boolean)
  const content = [
    h('p', `This deletes ${counted(count, 'version')}.`),
    permanent
      ? message('warning', 'records with such a schema can no longer be decoded, unless another subject has it. This cannot be undone')
      : message('warning', 'stored records stay readable, but producers that look such a schema up will fail'),
    command(['ottla schema delete', ...flags, argument(subject)].join(' '))
  ]
  const submit = async () => {
    await request('DELETE', `${version === undefined ? 'subject' : 'schema'}?${query(removal)}`)
    notify(`deleted ${title}`)
    showSchemas(permanent && isLast ? undefined : subject)
  }
  const typed = permanent || version === undefined ? subject : undefined
  return dialog(`Delete ${title}${permanent ? ' permanently' : ''}?`, content, { button: 'Delete', submit, isDestructive: true, typed })
}
