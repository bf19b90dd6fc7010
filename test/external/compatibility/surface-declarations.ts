import * as ast from 'typescript/ast';
import * as ts from 'typescript/sync';

/** A type without the names of its parts, which may change. A string is a primitive or a literal. */
export type Type =
  | string
  | { readonly union: readonly Type[] }
  | { readonly library: string; readonly of: readonly Type[] }
  | { readonly shape: string }
  | Signature;

export interface Signature {
  readonly parameters: readonly Type[];
  /** The number of parameters that a caller must pass. */
  readonly required: number;
  readonly returns: Type;
}

/** The public members of an object. The name of an optional member ends in `?`, and a constructor is named `new`. */
export type Shape = Readonly<Record<string, Type>>;

/** The shapes by name. Each entry point has one for its values, such as `synod/client`, and one such as `types of synod/client`. */
export type Declarations = ReadonlyMap<string, Shape>;

export const typesOfPrefix = 'types of ';

/** Describes all that is reachable from the entry points. @param entryPoints the declaration file of each */
export function describeDeclarations(entryPoints: ReadonlyMap<string, string>): Declarations {
  using compiler = new ts.API();
  const program = compiler.createProgram([...entryPoints.values()], {
    module: ts.ModuleKind.NodeNext,
    lib: ['lib.es2026.d.ts'],
    types: ['node'],
    strict: true,
  });
  const describer = new Describer(program);
  for (const [name, file] of entryPoints) describer.addEntryPoint(name, file);
  return describer.shapes;
}

const primitives = ts.TypeFlags.StringLike | ts.TypeFlags.NumberLike | ts.TypeFlags.BigIntLike;

class Describer {
  readonly shapes = new Map<string, Shape>();
  readonly #names = new Map<ts.Type, string>();
  readonly #checker: ts.Checker;

  constructor(private readonly program: ts.Program) {
    this.#checker = program.getProject().checker;
  }

  addEntryPoint(name: string, file: string): void {
    const checker = this.#checker;
    const source = this.program.getSourceFile(file);
    const module = source && checker.getSymbolAtLocation(source);
    if (module === undefined) throw new Error(`${file} is missing; build the package first`);
    const values: Record<string, Type> = {};
    const types: Record<string, Type> = {};
    for (const exported of checker.getExportsOfModule(module)) {
      const symbol = exported.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported;
      const isTypeOnly = declarationsOf(exported).some(ast.isTypeOnlyExportDeclaration);
      if (symbol.flags & ts.SymbolFlags.Type)
        types[exported.name] = this.#describe(checker.getDeclaredTypeOfSymbol(symbol), exported.name);
      if (symbol.flags & ts.SymbolFlags.Value && !isTypeOnly)
        values[exported.name] = this.#describe(checker.getTypeOfSymbol(symbol), exported.name);
    }
    this.shapes.set(name, values).set(`${typesOfPrefix}${name}`, types);
  }

  /** @param place names a shape that has no name of its own */
  #describe(type: ts.Type, place: string): Type {
    const checker = this.#checker;
    if (type.flags & ts.TypeFlags.BooleanLike) return 'boolean';
    if (type.flags & (ts.TypeFlags.TypeParameter | ts.TypeFlags.Any)) return 'unknown';
    if (type.isUnionType()) return this.#union(type, type.getAliasSymbol()?.name ?? place);
    // A brand does not exist at run time.
    const branded = type.isIntersectionType()
      ? type.getTypes().find(({ flags }) => flags & primitives)
      : undefined;
    if (branded !== undefined) return this.#describe(branded, place);
    if (!(type.flags & ts.TypeFlags.StructuredType)) return checker.typeToString(type);
    const library = this.#libraryName(type);
    if (library !== undefined) {
      const of = ts.isTypeReference(type) && !binary.has(library) ? checker.getTypeArguments(type) : [];
      return { library, of: of.map((argument) => this.#describe(argument, place)) };
    }
    const calls = type.getCallSignatures().map((signature) => this.#signature(signature, place));
    return calls.length > 0 ? unionOf(calls) : { shape: this.#shape(type, place) };
  }

  #union(union: ts.UnionType, place: string): Type {
    const described = union.getTypes().map((member) => this.#describe(member, place));
    return unionOf([...new Map(described.map((member) => [JSON.stringify(member), member])).values()]);
  }

  /** The name of a type of the language or of a dependency. Its members are not described. */
  #libraryName(type: ts.Type): string | undefined {
    if (this.#checker.isTupleType(type)) return 'Tuple';
    const symbol = type.getSymbol();
    const file = symbol?.declarations[0]?.path;
    if (symbol === undefined || symbol.name === '__type' || !file?.includes('/node_modules/'))
      return undefined;
    return symbol.name.replace(/^Readonly/, '');
  }

  #signature(signature: ts.Signature, place: string): Signature {
    const parameters = signature.getParameters();
    const isOptional = (parameter: ts.Symbol) =>
      declarationsOf(parameter).some(
        (node) =>
          ast.isParameterDeclaration(node) && (node.questionToken ?? node.dotDotDotToken) !== undefined,
      );
    return {
      parameters: parameters.map((parameter) =>
        this.#describe(this.#checker.getTypeOfSymbol(parameter), `${place}(${parameter.name})`),
      ),
      required: parameters.filter((parameter) => !isOptional(parameter)).length,
      returns: this.#describe(signature.getReturnType(), `${place}()`),
    };
  }

  #shape(type: ts.Type, place: string): string {
    const known = this.#names.get(type);
    if (known !== undefined) return known;
    const name = this.#newName(type, place);
    const members: Record<string, Type> = {};
    this.#names.set(type, name);
    this.shapes.set(name, members);
    const constructors = type.getConstructSignatures().map((call) => this.#signature(call, `new ${place}`));
    if (constructors.length > 0) members['new'] = unionOf(constructors);
    const indexed = type.getStringIndexType();
    if (indexed !== undefined) members['[key]'] = this.#describe(indexed, name);
    for (const member of type.getProperties().filter(isOwnAndPublic)) {
      // The compiler numbers the names of symbols: `__@iterator@12`.
      const key = member.name.replace(/^__@(\w+)@\d+$/, '[$1]');
      const optional = member.flags & ts.SymbolFlags.Optional ? '?' : '';
      members[`${key}${optional}`] = this.#describe(this.#checker.getTypeOfSymbol(member), `${name}.${key}`);
    }
    return name;
  }

  #newName(type: ts.Type, place: string): string {
    const own = (type.getAliasSymbol() ?? type.getSymbol())?.name ?? '__type';
    const plain = /^(__type|Pick|Omit|Partial|Readonly|Required|Record)$/.test(own) ? place : own;
    const wanted = type.getConstructSignatures().length > 0 ? `typeof ${plain}` : plain;
    let name = wanted;
    for (let count = 2; this.shapes.has(name); count += 1) name = `${wanted}#${count}`;
    return name;
  }
}

const binary = new Set(['Uint8Array', 'Buffer']);

const unionOf = (union: readonly Type[]): Type => (union.length === 1 ? union[0]! : { union });

const declarationsOf = (symbol: ts.Symbol) => symbol.declarations.map((handle) => handle.resolve()!);

function isOwnAndPublic({ name, declarations: [declaration] }: ts.Symbol): boolean {
  if (name.startsWith('#') || name === 'prototype') return false;
  if (declaration === undefined) return true;
  if (declaration.path.includes('/node_modules/')) return false;
  return (
    (ast.getCombinedModifierFlags(declaration.resolve()!) &
      ts.ModifierFlags.NonPublicAccessibilityModifier) ===
    0
  );
}
