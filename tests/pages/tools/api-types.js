// Reads the descriptors of `buf build` as JSON and prints the TypeScript types of the JSON API.
import { json } from "node:stream/consumers";

const PACKAGE = "livechat.v1";

/** Types that JSON writes as text. The patterns keep the two apart. */
const TIME_TYPES = { Timestamp: "`${string}Z`", Duration: "`${number}s`" };

/** Returns the TypeScript name of a message or an enum. */
function formatName(fullName) {
  const shortName = fullName.replace(".google.protobuf.", "");
  if (Object.hasOwn(TIME_TYPES, shortName)) return shortName;

  const prefix = `.${PACKAGE}.`;
  return fullName.startsWith(prefix) ? fullName.slice(prefix.length) : "unknown";
}

function formatValue(field) {
  if (field.typeName) return formatName(field.typeName);
  if (field.type === "TYPE_BOOL") return "boolean";
  return /STRING|BYTES|64/.test(field.type) ? "string" : "number";
}

function formatField(field, message) {
  const nested = message.nestedType?.find(({ name }) => field.typeName?.endsWith(`.${name}`));
  const type = nested?.options?.mapEntry
    ? `Record<string, ${formatValue(nested.field[1])}>`
    : formatValue(field) + (field.label === "LABEL_REPEATED" ? "[]" : "");
  // JSON omits every field that has its default value.
  return `  ${field.jsonName}?: ${type};`;
}

function* declareTypes(messages = [], enums = []) {
  for (const { name, value } of enums) {
    yield `type ${name} = ${value.map((variant) => `"${variant.name}"`).join(" | ")};`;
  }
  for (const message of messages) {
    yield `interface ${message.name} {`;
    yield* (message.field ?? []).map((field) => formatField(field, message));
    yield "}";
    if (message.nestedType || message.enumType) {
      yield `namespace ${message.name} {`;
      yield* declareTypes(message.nestedType, message.enumType);
      yield "}";
    }
  }
}

function* declareMethods(name, services, streaming) {
  yield `interface ${name} {`;
  for (const service of services) {
    for (const method of service.method) {
      if (method.clientStreaming || Boolean(method.serverStreaming) !== streaming) continue;
      const [request, response] = [method.inputType, method.outputType].map(formatName);
      yield `  "${service.name}/${method.name}": { request: ${request}; response: ${response} };`;
    }
  }
  yield "}";
}

const files = (await json(process.stdin)).file.filter((file) => file.package === PACKAGE);
const services = files.flatMap((file) => file.service ?? []);
const lines = [
  "// Generated from the protos by `npm run prepare`.",
  "declare namespace Api {",
  ...Object.entries(TIME_TYPES).map(([name, type]) => `type ${name} = ${type};`),
  ...files.flatMap((file) => [...declareTypes(file.messageType, file.enumType)]),
  ...declareMethods("Calls", services, false),
  ...declareMethods("Streams", services, true),
  "}",
];
console.log(lines.join("\n"));
