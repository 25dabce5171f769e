export default {
  // Filters
  from: "Fra",
  to: "Til",
  agent: "Agent",
  rating: "Vurdering",
  outcome: "Utfall",
  tag: "Etikett",
  contactHint: "E-post eller ID",
  source: "Søk i",
  everywhere: "Alt",
  TEXT_SOURCE_MESSAGES: "Meldinger",
  TEXT_SOURCE_NOTES: "Notater",
  TEXT_SOURCE_COMMENT: "Kommentar til vurdering",
  TEXT_SOURCE_CONTACT: "Kundedetaljer",
  TEXT_SOURCE_TAGS: "Etiketter",
  stillOpen: "Fortsatt åpen",
  CLOSE_REASON_ANSWERED: "Besvart",
  CLOSE_REASON_ABANDONED: "Forlatt",
  CLOSE_REASON_UNANSWERED: "Utløpt",
  CLOSE_REASON_DISMISSED: "Avvist",
  clear: "Nullstill filtre",
  removeFilter: "Fjern filteret {name}",
  invalid_from: "Første dag kan ikke være etter siste. En rapport har høyst 400 dager.",
  invalid_to: "Siste dag kan ikke være før første. En rapport har høyst 400 dager.",
  invalid_zone: "Serveren kjenner ikke denne tidssonen. Velg en annen.",
  invalid_q: "Skriv opptil 16 ord med bokstaver eller sifre, og lukk alle anførselstegn.",
  invalid_contact: "Skriv en e-postadresse eller kunde-ID. Bruk søkefeltet for navn.",
  invalid_tag: "Skriv én kort etikett.",

  // Notices
  loading: "Laster …",
  example: "Eksempeldata: chatter før {time} er oppdiktet.",
  rebuilding: "Serveren bygger historikken på nytt: {percent} ferdig.",
  hitsMissing: "Noen chatter kan mangle.",

  // Results
  shown: "Chatter: {count}",
  shownOfMore: "Chatter: {count}, og eldre",
  fromReport: "Fra rapporten: {name}",
  onlyOnce: "Hver chat vises én gang.",
  noHits: "Fant ingen chatter",
  noHitsHint: "Prøv færre ord eller filtre. Søket finner begynnelsen av ord.",
  ratingOf: "Vurdert til {rating} av 5",

  // The transcript
};
