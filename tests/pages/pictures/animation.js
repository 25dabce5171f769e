// Makes an animated PNG, which browsers and forges play like a GIF.
import assert from "node:assert/strict";
import { deflateSync, gzipSync, inflateSync } from "node:zlib";

const SIGNATURE_BYTES = 8;

/** Returns each number as four bytes. */
function encodeNumbers(...numbers) {
  const bytes = Buffer.alloc(4 * numbers.length);
  numbers.forEach((number, index) => bytes.writeUInt32BE(number, 4 * index));
  return bytes;
}

function encodeChunk(type, ...parts) {
  const body = Buffer.concat([Buffer.from(type), ...parts]);
  // Node 18 has no function for this checksum, but gzip ends with the same one.
  const checksum = gzipSync(body).subarray(-8).readUInt32LE();
  return Buffer.concat([encodeNumbers(body.length - type.length), body, encodeNumbers(checksum)]);
}

/** Returns the data of a PNG's chunks of one type. */
function readChunks(png, type) {
  const parts = [];
  for (let at = SIGNATURE_BYTES; at < png.length; at += png.readUInt32BE(at) + 12) {
    if (png.toString("latin1", at + 4, at + 8) === type)
      parts.push(png.subarray(at + 8, at + 8 + png.readUInt32BE(at)));
  }
  return Buffer.concat(parts);
}

/**
 * Cuts a tall, opaque PNG into frames of equal height, and shows each for its `seconds`, in a loop.
 * The frames arrive as one picture because they must share a palette.
 */
export function animateStrip(png, seconds) {
  const header = readChunks(png, "IHDR");
  const [width, height] = [header.readUInt32BE(0), header.readUInt32BE(4) / seconds.length];
  assert.ok(Number.isInteger(height), "the frames have one height");
  const rows = inflateSync(readChunks(png, "IDAT"));
  const frameBytes = rows.length / seconds.length;

  let sequence = 0;
  const frames = seconds.flatMap((time, index) => {
    const own = rows.subarray(index * frameBytes, (index + 1) * frameBytes);
    assert.equal(own[0], 0, "a frame's first row does not refer to the row above it");
    const data = deflateSync(own, { level: 9 });

    // The delay is a fraction of two numbers of 16 bits. The two zeros replace the whole frame.
    const delay = (Math.round(time * 10) << 16) | 10;
    const place = encodeNumbers(sequence++, width, height, 0, 0, delay);
    return [
      encodeChunk("fcTL", place, Buffer.from([0, 0])),
      // A viewer that cannot animate shows the first frame.
      index ? encodeChunk("fdAT", encodeNumbers(sequence++), data) : encodeChunk("IDAT", data),
    ];
  });

  return Buffer.concat([
    png.subarray(0, SIGNATURE_BYTES),
    encodeChunk("IHDR", encodeNumbers(width, height), header.subarray(8)),
    encodeChunk("acTL", encodeNumbers(seconds.length, 0)),
    encodeChunk("PLTE", readChunks(png, "PLTE")),
    ...frames,
    encodeChunk("IEND"),
  ]);
}
