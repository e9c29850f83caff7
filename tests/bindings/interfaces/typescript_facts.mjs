// Prints the public items of a .d.ts file, for compare.py: `typescript_facts.mjs FILE TOOLS`.
// TOOLS is a node_modules folder with typescript and @types/node.

import { createRequire } from 'node:module'
import { resolve } from 'node:path'

const [file, tools] = process.argv.slice(2).map(path => resolve(path))
const ts = createRequire(import.meta.url)(`${tools}/typescript`)
const options = { strict: true, target: ts.ScriptTarget.ES2022, typeRoots: [`${tools}/@types`], types: ['node'] }
const program = ts.createProgram([file], options)
const checker = program.getTypeChecker()
const source = program.getSourceFile(file)

const print = (item, fact) => console.log(`${item}\t${fact}`)
// Default type arguments depend on the version of TypeScript.
const nameOf = type =>
  checker.typeToString(type, undefined, ts.TypeFormatFlags.NoTruncation).replace(/<ArrayBufferLike>|, any(?=>)/g, '')
const alternatives = type => (type.isUnion() ? type.types : [type]).filter(one => !(one.flags & ts.TypeFlags.Undefined))
const isOptional = symbol => Boolean(symbol.flags & ts.SymbolFlags.Optional)
const isMethod = symbol => Boolean(symbol.flags & ts.SymbolFlags.Method)
const isOwn = symbol => symbol.declarations?.some(declaration => declaration.getSourceFile() === source)

// A key that is a symbol has a number in its name, which differs between runs.
const keyOf = symbol => checker.symbolToString(symbol)

/** An object of options is described by its keys, so that it may get more of them, or another name. */
function describeInput(item, path, type) {
  for (const one of alternatives(type)) {
    const keys = one.getProperties()
    if (checker.isArrayType(one)) {
      describeInput(item, `${path}[]`, checker.getTypeArguments(one)[0])
    } else if (keys.length > 0 && keys.every(key => isOwn(key) && !isMethod(key))) {
      for (const key of keys) {
        if (!isOptional(key)) print(item, `requires ${path}.${key.name}`)
        describeInput(item, `${path}.${key.name}`, checker.getTypeOfSymbol(key))
      }
    } else {
      print(item, `${path} accepts ${nameOf(one)}`)
    }
  }
}

function describeCalls(item, type) {
  for (const signature of type.getCallSignatures()) {
    print(item, `returns ${nameOf(signature.getReturnType())}`)
    signature.parameters.forEach((parameter, at) => {
      if (!checker.isOptionalParameter(parameter.valueDeclaration)) print(item, `requires argument ${at + 1}`)
      describeInput(item, `argument ${at + 1}`, checker.getTypeOfSymbol(parameter))
    })
  }
}

function describeType(item, type) {
  if (type.isUnion()) {
    type.types.forEach(one => print(item, `can be ${nameOf(one)}`))
    return
  }
  for (const index of checker.getIndexInfosOfType(type)) {
    alternatives(index.type).forEach(one => print(item, `[${nameOf(index.keyType)}] can be ${nameOf(one)}`))
  }
  for (const base of type.getBaseTypes() ?? []) {
    if (!isOwn(base.symbol)) print(item, `extends ${nameOf(base)}`)
  }
  for (const key of type.getProperties().filter(isOwn)) {
    const held = checker.getTypeOfSymbol(key)
    if (isMethod(key)) {
      describeCalls(`${item}.${keyOf(key)}`, held)
      continue
    }
    alternatives(held).forEach(one => print(item, `${keyOf(key)} can be ${nameOf(one)}`))
    if (checker.getNonNullableType(held) === held) print(item, `${keyOf(key)} always has a value`)
  }
}

for (const exported of checker.getExportsOfModule(checker.getSymbolAtLocation(source))) {
  if (exported.flags & ts.SymbolFlags.Value) {
    print(exported.name, 'is a value')
    describeCalls(exported.name, checker.getTypeOfSymbol(exported))
  }
  if (exported.flags & ts.SymbolFlags.Type) describeType(exported.name, checker.getDeclaredTypeOfSymbol(exported))
}
