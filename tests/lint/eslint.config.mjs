// ESLint's recommended rules, for Node.js and for the console. `install.sh` copies this file
// beside the packages that it imports.

import js from '@eslint/js'
import globals from 'globals'

export default [
  js.configs.recommended,
  { ignores: ['crates/**'], languageOptions: { globals: globals.nodeBuiltin } },
  { files: ['**/console/**/*.js'], languageOptions: { globals: globals.browser } }
]
