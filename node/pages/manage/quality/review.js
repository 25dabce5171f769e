// The review of a closed chat, beside its transcript.

/** @typedef {{ chatId: string, lines: Api.TranscriptLine[] }} ReviewProps */

/** Renders the panel beside the transcript. @param {ReviewProps} _props */
export function ReviewPanel(_props) {
  return null;
}

/** Renders the comments below a message. @param {{ chatId: string, line: Api.TranscriptLine }} _props */
export function MessageComments(_props) {
  return null;
}
