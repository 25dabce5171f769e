export default {
  // Filters
  from: "From",
  to: "To",
  agent: "Agent",
  rating: "Rating",
  outcome: "Outcome",
  tag: "Tag",
  contactHint: "Email or id",
  source: "Search in",
  everywhere: "Everything",
  TEXT_SOURCE_MESSAGES: "Messages",
  TEXT_SOURCE_NOTES: "Notes",
  TEXT_SOURCE_COMMENT: "Rating comment",
  TEXT_SOURCE_CONTACT: "Customer details",
  TEXT_SOURCE_TAGS: "Tags",
  stillOpen: "Still open",
  CLOSE_REASON_ANSWERED: "Answered",
  CLOSE_REASON_ABANDONED: "Abandoned",
  CLOSE_REASON_UNANSWERED: "Expired",
  CLOSE_REASON_DISMISSED: "Dismissed",
  clear: "Clear filters",
  removeFilter: "Remove the filter {name}",
  invalid_from: "Choose a first day up to the last day. A report has at most 400 days.",
  invalid_to: "Choose a last day from the first day on. A report has at most 400 days.",
  invalid_zone: "The server does not know this time zone. Choose another.",
  invalid_q: "Enter up to 16 words with letters or digits, and close every quote.",
  invalid_contact: "Enter an email address or a customer id. Use the search field for a name.",
  invalid_tag: "Enter one short tag.",

  // Notices
  loading: "Loading …",
  example: "Example data: chats before {time} are made up.",
  rebuilding: "The server is rebuilding its history: {percent} done.",
  hitsMissing: "Some chats may be missing.",

  // Results
  shown: "Chats: {count}",
  shownOfMore: "Chats: {count}, and older ones",
  fromReport: "From the report: {name}",
  onlyOnce: "Each chat appears once.",
  noHits: "No chats found",
  noHitsHint: "Try fewer words or filters. The search matches the beginnings of words.",
  ratingOf: "Rated {rating} of 5",

  // The transcript
};
