// Checks the names of options, which tsc does only for an object literal, and JavaScript not at all.

/** Refuses an option that is not in known, because ignoring it could run a job too early or twice. */
export function checkOptions<Options extends object>(
  call: string,
  options: Options,
  known: readonly (keyof Options & string)[],
): void {
  const names: readonly string[] = known;
  for (const name of Object.keys(options)) {
    if (names.includes(name) || options[name as keyof Options] === undefined) continue;
    throw new TypeError(`${call} has no option ${JSON.stringify(name)}; ${adviceFor(name, names)}`);
  }
}

function adviceFor(name: string, known: readonly string[]): string {
  const camelCase = name.replace(/_(.)/g, (_, letter: string) => letter.toUpperCase());
  const meant = camelCase === "jobId" ? "id" : camelCase;
  if (known.includes(meant)) return `write ${meant}`;
  if (camelCase === "jobId") return "only submit gives a job its id";
  return `its options are ${known.join(", ")}`;
}
