// Prints what programs can use of the SDK whose directory is the argument, one fact on each line. names.py is the same.
// test/compat demands that each line of a release is still printed, so a compatible change only adds lines.

import { readFileSync } from "node:fs";
import { basename, resolve } from "node:path";
import ts from "typescript";

const root = resolve(process.argv[2] ?? ".");
const { exports } = JSON.parse(readFileSync(resolve(root, "package.json"), "utf8")) as {
  exports: Record<string, { import: string }>;
};
const entries = Object.entries(exports).map(([name, files]) => ({
  name: `workpulling${name.slice(1)}`,
  file: resolve(root, "src", `${basename(files.import, ".js")}.ts`),
}));
const program = ts.createProgram(
  entries.map((entry) => entry.file),
  { strict: true, module: ts.ModuleKind.NodeNext, lib: ["lib.esnext.d.ts"], types: [] },
);
const checker = program.getTypeChecker();

function isPublic(member: ts.Symbol): boolean {
  const declaration = member.valueDeclaration;
  return (
    declaration !== undefined &&
    !declaration.getSourceFile().isDeclarationFile &&
    !member.name.startsWith("#") &&
    !(ts.getCombinedModifierFlags(declaration) & ts.ModifierFlags.NonPublicAccessibilityModifier)
  );
}

function printCall(path: string, signature: ts.Signature, outer: ts.Type[]): void {
  let required = 0;
  signature.parameters.forEach((parameter, position) => {
    if (!checker.isOptionalParameter(parameter.valueDeclaration as ts.ParameterDeclaration)) required = position + 1;
    printType(`${path}(${position})`, checker.getTypeOfSymbol(parameter), outer, true);
  });
  // A new required parameter removes the first of these lines.
  for (let count = required; count <= signature.parameters.length; count++) {
    console.log(`${path} takes ${count} arguments`);
  }
}

// printType follows members and parameters. outer holds the types that lead to this one, which ends cycles.
function printType(path: string, type: ts.Type, outer: ts.Type[] = [], isArgument = false): void {
  if (outer.includes(type)) return;
  const inner = [...outer, type];
  if (type.isStringLiteral()) console.log(`${path} = "${type.value}"`);
  for (const part of type.isUnion() ? type.types : []) printType(path, part, inner, isArgument);
  for (const signature of type.getCallSignatures()) printCall(path, signature, inner);
  for (const signature of type.getConstructSignatures()) printCall(`new ${path}`, signature, inner);
  for (const member of type.getProperties().filter(isPublic)) {
    const name = `${path}.${checker.symbolToString(member)}`;
    console.log(name);
    if (isArgument && member.flags & ts.SymbolFlags.Optional) console.log(`${name} is optional`);
    printType(name, checker.getTypeOfSymbol(member), inner, isArgument);
  }
}

function printBases(path: string, type: ts.Type): void {
  for (const base of type.getBaseTypes() ?? []) {
    console.log(`${path} is a ${base.symbol.name}`);
    printBases(path, base);
  }
}

for (const { name, file } of entries) {
  const source = program.getSourceFile(file);
  const module = source && checker.getSymbolAtLocation(source);
  if (!module) throw new Error(`${file} is not a module`);
  for (const exported of checker.getExportsOfModule(module)) {
    const path = `${name}.${exported.name}`;
    const symbol = exported.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported;
    console.log(path);
    if (symbol.flags & ts.SymbolFlags.Type) printType(path, checker.getDeclaredTypeOfSymbol(symbol));
    if (symbol.flags & ts.SymbolFlags.Value && !exported.declarations?.some(ts.isTypeOnlyImportOrExportDeclaration)) {
      console.log(`${path} is a value`);
      printType(path, checker.getTypeOfSymbol(symbol));
      if (symbol.flags & ts.SymbolFlags.Class) printBases(path, checker.getDeclaredTypeOfSymbol(symbol));
    }
  }
}
