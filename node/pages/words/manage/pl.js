export default {
  // Filters
  from: "Od",
  to: "Do",
  agent: "Agent",
  rating: "Ocena",
  outcome: "Wynik",
  tag: "Tag",
  contactHint: "E-mail lub ID",
  source: "Szukaj w",
  everywhere: "Wszędzie",
  TEXT_SOURCE_MESSAGES: "Wiadomości",
  TEXT_SOURCE_NOTES: "Notatki",
  TEXT_SOURCE_COMMENT: "Komentarz do oceny",
  TEXT_SOURCE_CONTACT: "Dane klienta",
  TEXT_SOURCE_TAGS: "Tagi",
  stillOpen: "Nadal otwarty",
  CLOSE_REASON_ANSWERED: "Odebrany",
  CLOSE_REASON_ABANDONED: "Porzucony",
  CLOSE_REASON_UNANSWERED: "Wygasły",
  CLOSE_REASON_DISMISSED: "Odrzucony",
  clear: "Wyczyść filtry",
  removeFilter: "Usuń filtr {name}",
  invalid_from: "Pierwszy dzień nie może być po ostatnim. Raport obejmuje najwyżej 400 dni.",
  invalid_to: "Ostatni dzień nie może być przed pierwszym. Raport obejmuje najwyżej 400 dni.",
  invalid_zone: "Serwer nie zna tej strefy czasowej. Wybierz inną.",
  invalid_q: "Wpisz do 16 słów z liter lub cyfr i zamknij każdy cudzysłów.",
  invalid_contact:
    "Wpisz adres e-mail lub identyfikator klienta. Nazwiska szukaj w polu wyszukiwania.",
  invalid_tag: "Wpisz jeden krótki tag.",

  // Notices
  loading: "Wczytywanie …",
  example: "Dane przykładowe: czaty sprzed {time} są fikcyjne.",
  rebuilding: "Serwer odbudowuje historię: gotowe {percent}.",
  hitsMissing: "Może brakować niektórych czatów.",

  // Results
  shown: "Czaty: {count}",
  shownOfMore: "Czaty: {count} oraz starsze",
  fromReport: "Z raportu: {name}",
  onlyOnce: "Każdy czat pojawia się raz.",
  noHits: "Nie znaleziono czatów",
  noHitsHint: "Spróbuj użyć mniej słów lub filtrów. Wyszukiwane są początki słów.",
  ratingOf: "Ocena {rating} z 5",

  // The transcript
};
