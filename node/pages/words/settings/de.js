export default {
  // Sections
  start: "Erste Schritte",
  queues: "Warteschlangen",
  hours: "Öffnungszeiten",
  widget: "Widget",
  invitations: "Einladungen",
  email: "E-Mail",
  topics: "Themen",
  history: "Verlauf",

  // Objects
  kind_workspace: "Organisation",
  kind_queue: "Warteschlange",
  kind_schedule: "Zeitplan",
  kind_region: "Region",
  kind_widget: "Widget",
  kind_topic: "Thema",
  kind_support_address: "Support-Adresse",
  kind_team: "Team",
  kind_agent: "Person",
  kind_absence: "Abwesenheit",
  kind_saved_reply: "Textbaustein",

  // Rows and controls
  name: "Name",
  add: "Hinzufügen",
  remove: "Entfernen",
  removeNamed: "{name} entfernen",
  changed: "Geändert",
  before: "Vorher: {value}",
  added: "Hinzugefügt: {value}",
  removed: "Entfernt: {value}",
  undo: "Rückgängig",
  undoOf: "Rückgängig: {label}",
  unitOf: "{label}, Einheit",
  anyLanguage: "Standard",
  addLanguage: "Sprache hinzufügen",
  invalid: "Dieser Wert ist hier nicht möglich. Prüfen Sie Schreibweise und Länge.",
  needsName: "Geben Sie einen Namen ein.",
  readOnly: "Nur lesbar",
  READ_ONLY_REASON_OPERATORS_ONLY: "Das kann nur ein Operator ändern.",
  READ_ONLY_REASON_OTHER_QUEUES:
    "Das betrifft Warteschlangen, die Sie nicht leiten. Fragen Sie einen Operator.",
  READ_ONLY_REASON_RESTRICTED_QUEUE:
    "Das bestimmt, wer die Chats einer geschützten Warteschlange liest. Fragen Sie einen Operator.",
  READ_ONLY_REASON_GENERATED:
    "Diese Zeiten stammen aus einem anderen Programm oder aus den Pausen eines Teams. Ändern Sie sie dort.",

  // Changes in words
  changes: { one: "{count} Änderung", other: "{count} Änderungen" },
  quoted: "„{text}“",
  nothing: "Nichts",
  on: "An",
  off: "Aus",
  andMore: "{list} und {number} weitere",
  objectAdded: "{name} hinzugefügt",
  objectRemoved: "{name} entfernt",
  orderOf: "{label}: neue Reihenfolge",
  otherSettings: "Weitere Einstellungen",
  isNew: "Neu",
  isRemoved: "Entfernt",
  isKept: "Bleibt",
  becomes: "wird zu",

  // Saving
  unsaved: "Ungespeicherte Änderungen",
  notYetSeen: "{list}. Das sieht noch niemand sonst.",
  unsavedHint:
    "Ihre Änderungen wirken noch nicht. Dieser Tab behält sie, bis Sie ihn schließen oder neu laden.",
  keepForLater: "Für später behalten",
  discard: "Verwerfen",
  discardHint: "Ihre Änderungen in allen Bereichen verwerfen?",
  reviewAndSave: "Prüfen und speichern",
  review: "Änderungen prüfen",
  checking: "Wird geprüft …",
  noChanges: "Die Einstellungen sind bereits so.",
  notAllowed:
    "Diese Änderung kann nur ein Operator vornehmen. Sie betrifft Zugriffe oder Warteschlangen, die Sie nicht leiten.",
  conflict: "Jemand hat inzwischen gespeichert",
  conflictHint:
    "Sie haben beide dieselbe Einstellung geändert. Wählen Sie, was bleibt. Ihre übrigen Änderungen bleiben erhalten.",
  theirs: "Jetzt gespeichert:",
  mine: "Ihre Fassung:",
  continue: "Weiter",
  forecast: "Prognose",
  showForecast: "Prognose zeigen",
  forecastHint: "Spielt Ihre bisherigen Chats mit diesen Änderungen durch.",

  // History
  lastSaved: "Zuletzt gespeichert von {name} am {date}",
  somebody: "Operator",
  noHistory: "Noch keine Änderungen",
  older: "Ältere Änderungen zeigen",
  moreChanges: "Weitere Änderungen: {number}",
  reviewUndo: "Diese Änderung zurücknehmen",
  changedAgain:
    "Eine dieser Einstellungen wurde später erneut geändert. Nehmen Sie erst jene Änderung zurück, oder nutzen Sie das Formular.",
  cannotUndo:
    "Das lässt sich nicht zurücknehmen, weil andere Einstellungen oder offene Chats davon abhängen.",

  // Queues
  addQueue: "Warteschlange hinzufügen",
  noQueues: "Noch keine Warteschlangen",
  noQueuesHint: "Chats warten in einer Warteschlange, bis jemand sie annimmt.",
  queueNameHint: "Ihr Team sieht ihn bei der Arbeit und in Berichten.",
  newQueueHint: "Weisen Sie ihr nach dem Speichern unter „Personen“ Leute zu.",
  restricted: "Nur für die eigene Teamleitung",
  target: "Ziel",
  targetHint: "Für die erste Antwort im Live-Chat.",
  targetTime: "Antwortzeit",
  targetShare: "Anteil rechtzeitig",
  wrongShare: "Geben Sie eine ganze Zahl von 0 bis 100 ein.",
  atMost: "Geben Sie höchstens {time} ein.",
  replyTarget: "Ziel für Nachrichten",
  replyTargetHint:
    "Für E-Mail, Messenger und Besucher, die gegangen sind. Nur besetzte Zeiten zählen.",
  hoursHint: "Zu anderen Zeiten hinterlassen Besucher eine Nachricht.",
  alwaysOpen: "Immer geöffnet",
  showHours: "Zeiten zeigen",
  helpers: "Wer aushilft",
  helpersHint: "Die Leute dieser Warteschlangen erhalten auch die Chats, die hier warten.",
  helpingQueue: "Aushelfende Warteschlange",
  afterWait: "nach einer Wartezeit von",
  addHelper: "Aushilfe hinzufügen",
  nobody: "Niemand",
  noHelpers:
    "Hier kann keine andere Warteschlange aushelfen. Gegenseitige Hilfe ist nicht möglich.",
  helpsAfter: "{name} nach {time}",
  helpsAtOnce: "{name} sofort",
  onlyIf: "nur wenn {conditions}",
  ifWaiting: "mindestens {number} Chats warten",
  ifUnstaffed: "hier niemand arbeitet",
  ifBelow: "unter {share} rechtzeitig beantwortet werden",
  wrongHelper:
    "Warten Sie höchstens einen Tag, und wählen Sie eine Warteschlange, der diese nicht aushilft.",
  wrapUp: "Nachbearbeitung",
  wrapUpHint: "Zeit für Notizen nach jedem Chat. 0 heißt keine.",
  queueInUse: "Von hier kommen noch Chats in die Warteschlange: {list}. Ändern Sie das zuerst.",
  queueStillNeeded:
    "Die Warteschlange hat noch Personen, offene Chats oder einen verbundenen Dienst. Verschieben Sie diese zuerst.",

  // Email
  addresses: "Support-Adressen",
  addressesHint:
    "Eine E-Mail dorthin beginnt einen Chat, sobald Ihr Operator das Postfach verbunden hat.",
  addressesLocked: "Adressen kann nur ein Operator hinzufügen oder entfernen.",
  addAddress: "Adresse hinzufügen",
  mailLanguage: "Sprache, falls unklar",
  anyMailLanguage: "Beliebig",
  topicQueues: "Warteschlangen für Themen",
  signature: "Signatur",
  signatureHint: "Die letzten Zeilen jeder E-Mail Ihres Teams.",

  // Topics
  addTopic: "Thema hinzufügen",
  noTopics: "Noch keine Themen",
  noTopicsHint:
    "Geben Sie Beispiele für eine Frage, und solche Chats erreichen ohne Übergabe die richtigen Leute.",
  topicNameHint: "Er kennzeichnet den Chat und gliedert Berichte.",
  examples: "Beispiele",
  examplesHint:
    "Etwa zehn echte erste Nachrichten, ohne Namen. Sie können viele Zeilen auf einmal einfügen.",
  addExample: "Beispiel hinzufügen",
  needsExample: "Fügen Sie mindestens ein Beispiel hinzu.",
  longExample: "Ein Beispiel ist zu lang, oder es sind zu viele. Ein bis zwei Sätze genügen.",
  skillHint: "Der Chat wartet kurz auf jemanden, der sie hat.",
  noSkills: "Noch hat niemand eine Fähigkeit. Vergeben Sie sie unter „Personen“.",
  topicQueueHint: "Der Chat wechselt dorthin, wenn sie geöffnet und besetzt ist.",
  sameQueue: "Die eigene des Chats",
  entrances: "Wo es gilt",
  entrancesHint: "Chats von hier dürfen mit jedem Thema zu {name} wechseln.",
  noEntrance:
    "Noch wechselt kein Chat aus Widget oder E-Mail zu {name}. Kreuzen Sie an, wo das Thema gilt.",
  noEntranceLocked:
    "Noch wechselt kein Chat aus Widget oder E-Mail zu {name}. Bitten Sie einen Operator, das zu erlauben.",
  restrictedTopic: "Ein Thema verschiebt keinen Chat in eine geschützte Warteschlange.",
  tryQuestion: "Frage ausprobieren",
  tryHint: "Zeigt, welches Thema passt. Es beginnt kein Chat.",
  trySavedHint:
    "Nutzt die gespeicherten Themen. Speichern Sie zuerst, um Ihre Änderungen zu testen.",
  try: "Testen",
  matches: "Das passt zum Thema {name}.",
  noMatch: "Kein Thema passt eindeutig. Fügen Sie die Frage den Beispielen des richtigen hinzu.",
};
