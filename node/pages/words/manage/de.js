export default {
  // Filters
  from: "Von",
  to: "Bis",
  agent: "Agent",
  rating: "Bewertung",
  outcome: "Ergebnis",
  tag: "Tag",
  contactHint: "E-Mail oder ID",
  source: "Suchen in",
  everywhere: "Überall",
  TEXT_SOURCE_MESSAGES: "Nachrichten",
  TEXT_SOURCE_NOTES: "Notizen",
  TEXT_SOURCE_COMMENT: "Kommentar zur Bewertung",
  TEXT_SOURCE_CONTACT: "Kundendaten",
  TEXT_SOURCE_TAGS: "Tags",
  stillOpen: "Noch offen",
  CLOSE_REASON_ANSWERED: "Beantwortet",
  CLOSE_REASON_ABANDONED: "Abgebrochen",
  CLOSE_REASON_UNANSWERED: "Abgelaufen",
  CLOSE_REASON_DISMISSED: "Verworfen",
  clear: "Filter zurücksetzen",
  removeFilter: "Filter {name} entfernen",
  invalid_from:
    "Der erste Tag darf nicht nach dem letzten liegen. Ein Bericht hat höchstens 400 Tage.",
  invalid_to:
    "Der letzte Tag darf nicht vor dem ersten liegen. Ein Bericht hat höchstens 400 Tage.",
  invalid_zone: "Der Server kennt diese Zeitzone nicht. Bitte eine andere wählen.",
  invalid_q:
    "Bis zu 16 Wörter aus Buchstaben oder Ziffern eingeben und jedes Anführungszeichen schließen.",
  invalid_contact: "Geben Sie eine E-Mail-Adresse oder Kunden-ID ein. Namen findet das Suchfeld.",
  invalid_tag: "Einen kurzen Tag eingeben.",

  // Notices
  loading: "Lädt …",
  example: "Beispieldaten: Chats vor {time} sind erfunden.",
  rebuilding: "Der Server baut seinen Verlauf neu auf: {percent} fertig.",
  hitsMissing: "Einige Chats können fehlen.",

  // Results
  shown: "Chats: {count}",
  shownOfMore: "Chats: {count} und ältere",
  fromReport: "Aus dem Bericht: {name}",
  onlyOnce: "Jeder Chat erscheint einmal.",
  noHits: "Keine Chats gefunden",
  noHitsHint: "Weniger Wörter oder Filter versuchen. Die Suche findet Wortanfänge.",
  ratingOf: "Bewertung {rating} von 5",

  // The transcript
};
