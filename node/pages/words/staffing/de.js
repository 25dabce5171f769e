export default {
  replaying: "Die Woche wird durchgespielt …",
  waiting: "Zuerst läuft der Plan einer anderen Person …",
  shortHistory: "Es sind zu wenige Chats erfasst: {number}. Eine Vorhersage braucht {minimum}.",
  invalidLine: "Zeile {line} der Datei ist nicht lesbar.",
  PLAN_PROBLEM_KIND_NO_WORK:
    "In diesen Tagen hat niemand einen Chat beendet. Es gibt nichts durchzuspielen.",
  PLAN_PROBLEM_KIND_INTERRUPTED: "Die Verbindung ist abgebrochen. Das hat den Plan beendet.",
  PLAN_PROBLEM_KIND_REPLACED: "Sie haben einen anderen Plan gestartet. Das hat diesen beendet.",
  PLAN_PROBLEM_KIND_TOO_LARGE:
    "Dieser Plan ist zu groß für den Server. Versuchen Sie weniger Wochen oder weniger Chats.",

  wouldBring: "Was die Änderungen bringen",
  expected: "Was zu erwarten ist",
  goal: "Ziel {share}",
  before: "Vorher",
  after: "Nachher",
  asScheduled: "Wie geplant",
  answeredIn: "Antwort in {time}",
  answeredInTime: "Rechtzeitige Antwort",
  inOwnLanguage: "{answered}, eigene Sprache",
  inAnyLanguage: "{answered}, jede Sprache",
  translated: "Rechtzeitig mit maschineller Übersetzung",
  giveUp: "Besucher, die aufgeben",
  doubt:
    "Die Spannen in Klammern gelten in 9 von 10 Wochen, wenn sich Besucher und Team wie erwartet verhalten. Eine echte Woche kann stärker abweichen.",
  noClearChange: "Keine deutliche Änderung für {languages}.",
  mismatch:
    "Die Simulation weicht zu stark von Ihren erfassten Chats ab und sagt deshalb nichts voraus.",
  PLAN_NOTE_KIND_ASSUMED_WORK:
    "Es sind wenige Chats erfasst. Angenommen wird, dass ein Chat {length} dauert und Besucher etwa {patience} warten.",
  PLAN_NOTE_KIND_THIN_HISTORY:
    "Die Datenlage ist dünn (Chats: {chats}, Zeitraum: {days}). Die Zahlen sind deshalb grob.",
  PLAN_NOTE_KIND_VOLUMES:
    "Chats in Ihrer Datei: {chats} pro Woche. Ihre Zeiten gelten für {timeZone}. Fehlende Stunden haben keine Chats.",
  PLAN_NOTE_KIND_OMITTED_DATES: "Daten außerhalb der durchgespielten Tage zählen nicht: {dates}.",
  PLAN_NOTE_KIND_UNLIKE_HISTORY:
    "Bisher wurden {recorded} rechtzeitig beantwortet, die kommende Woche zeigt ohne Änderung {predicted}. Ein Feiertag oder neue Schichten können die Ursache sein.",
  PLAN_NOTE_KIND_NO_SHIFTS:
    "Für Personen ohne Schichten gelten die Zeiten ihres Standorts: {names}.",
  PLAN_NOTE_KIND_LONGER_WRAP_UP:
    "Der Plan rechnet mit der bisherigen Nachbearbeitung. Die Kosten einer längeren fehlen für: {names}.",

  title: "Wen brauchen Sie?",
  subtitle: "Ihre Chats, mit Ihren Schichten durchgespielt",
  subtitleOfWeek: "Ihre Chats, durchgespielt mit den Schichten der Woche ab {date}",
  goalSentence: "{share} der Chats in {time} beantworten",
  goalField: "Anteil der Chats in Prozent",
  secondsField: "Längste Wartezeit in Sekunden",
  secondsSign: "s",
  outOfRange: "Geben Sie eine ganze Zahl von 1 bis {max} ein.",
  inTheirLanguage: "in der Sprache des Besuchers",
  expect: "Chats erwarten wie",
  lastWeeks: { one: "Letzte Woche", other: "Letzte {count} Wochen" },
  uploaded: "Eigene Prognose",
  volume: "Zahl der Chats",
  asBusy: "Gleich viele",
  busier: "{share} mehr",
  quieter: "{share} weniger",
  options: "Zeiten und Optionen",
  limitsHint:
    "Ein Vorschlag hält jede Schicht in den Ortszeiten ihres Standorts. Leere Felder erlauben einige Stunden rund um dessen Arbeitstag.",
  earliestStart: "Frühester Beginn",
  latestEnd: "Spätestes Ende",
  moveOnly: "Nur Schichten verschieben, niemanden hinzufügen",
  history: "Erfasste Chats als Grundlage",
  calculate: "Berechnen",
  calculateAgain: "Neu berechnen",

  welcome: "Sehen Sie, wann welche Sprachen fehlen",
  welcomeHint:
    "Legen Sie oben Ihr Ziel fest. Meridian schlägt passende Schichten vor und erprobt sie mit Ihren echten Routing-Regeln. Nichts ändert sich, bevor Sie speichern.",
  noHistory:
    "Noch keine Chats, oder steht eine besondere Woche bevor? Laden Sie die erwarteten Chats je Stunde hoch.",
  uploadForecast: "Prognose hochladen",
  example: "Beispielprognose herunterladen",
  fileFormat:
    "Beginnen Sie mit Überschriften wie day,hour,en,de. Jede weitere Zeile sieht aus wie Mon,09:00,12,5.",
  fileTooLarge:
    "Die Datei ist zu groß. Behalten Sie nur eine Woche, mit einer Zeile je Stunde und Sprache.",
  emptyFile: "Die Datei ist leer.",
  working: "Ihr Bedarf wird berechnet",
  workingHint:
    "Das kann ein bis zwei Minuten dauern. Sie können inzwischen andere Seiten des Desks öffnen.",

  gridTitle: "Eingeplant minus benötigt",
  weekday: "Wochentag",
  hasShortage: "An diesem Tag fehlen Leute",
  withChanges: "Nach den Änderungen",
  lacksMany: "2+ fehlen",
  lacksOne: "1 fehlt",
  enough: "Genug",
  spare: "Übrig",
  noChats: "Kaum Chats",
  officeDay: "Arbeitstag",
  officeTime: "Zeit in {office}",
  cellFacts: "Eingeplant {scheduled}, benötigt {needed}, Chats {chats}",
  changeNumber: "Änderung {number} hilft hier",
  wholeWeek: "Rechtzeitig, ganze Woche",
  belowGoal: "unter dem Ziel",

  soFar: "Der bisherige Vorschlag",
  changes: { one: "{count} Änderung", other: "{count} Änderungen" },
  reaches: {
    one: "Eine Änderung erreicht Ihr Ziel",
    other: "{count} Änderungen erreichen Ihr Ziel",
  },
  fallsShort: {
    one: "Eine Änderung reicht nicht für Ihr Ziel",
    other: "{count} Änderungen reichen nicht für Ihr Ziel",
  },
  alreadyMet: "Ihre Schichten erreichen das Ziel bereits",
  goalMissed: "Ihre Schichten verfehlen das Ziel",
  outOfReach:
    "Kein Vorschlag in Ihren Grenzen erreicht es. Erlauben Sie längere Zeiten oder mehr Leute, oder senken Sie das Ziel.",
  moveShifts: "{who} in {office} von {from} auf {to} verschieben",
  people: { one: "{count} Person", other: "{count} Personen" },
  addSpeakers: "{who} in {office} ergänzen, {days} {to}",
  speakers: { one: "Eine Person für {languages}", other: "{count} Personen für {languages}" },
  lacks: {
    one: "Für {language} fehlt eine Person: {hours}",
    other: "Für {language} fehlen bis zu {count} Personen: {hours}",
  },
  isTight: "Für {language} ist die Besetzung knapp: {hours}",
  staysShort: {
    one: "Für {language} fehlt weiter eine Person: {hours}, Zeit in {office}",
    other: "Für {language} fehlen weiter bis zu {count} Personen: {hours}, Zeit in {office}",
  },
  chatsThen: { one: "(etwa ein Chat pro Woche).", other: "(etwa {count} Chats pro Woche)." },
  showInGrid: "Änderung {number} in der Tabelle zeigen",
  noExtraHours: "Keine Mehrstunden",
  extraHours: "+{hours} pro Woche",
  stale: "Diese Zahlen enthalten noch die abgewählten Änderungen",
  partial: "Erste Zahlen aus einem unfertigen Plan",

  hoursStay: "Die geplanten Stunden bleiben bei {to} pro Woche.",
  hoursGrow: "Die geplanten Stunden steigen von {from} auf {to} pro Woche.",
  nothingMoves: "Keine Schicht ändert sich, bevor Sie speichern.",
  updateFigures: "Zahlen aktualisieren",
  outdated: "Ihre Frage hat sich geändert.",
  outdatedHint: "Die Seite zeigt noch die Antwort auf die vorige.",
  cancelled: "Sie haben diesen Plan abgebrochen.",
  saved: "Die Schichten sind gespeichert.",
  savedHint: "Informieren Sie die Personen, deren Zeiten sich geändert haben.",

  review: "Änderungen prüfen",
  toMove: "Verschobene Schichten",
  toMoveHint: "Die neuen Zeiten gelten ab dem Speichern, auch heute, und künftig in jeder Woche.",
  toAdd: "Gesuchte Personen",
  toAddHint:
    "Sie haben noch keine Namen und werden hier nicht gespeichert. Fügen Sie sie unter Personen hinzu. Die Vorhersage rechnet mit ihnen.",
  openPeople: "Personen öffnen",
  saveShifts: "Schichten speichern",
  conflict:
    "Jemand hat diese Personen oder ihre Schichten seit dem Vorschlag geändert. Es wurde nichts gespeichert.",
  saveAgain: "Jemand anderes hat im selben Moment gespeichert. Speichern Sie erneut.",
  export: "Exportieren",
  exportGrid: "Jede Stunde der Woche, als CSV",
  exportProposal: "Die verschobenen Schichten, für meridian apply",
  exported: "{file} exportiert",

  fault_heading:
    "Die Überschrift „{cell}“ ist unbekannt. Verwenden Sie day, hour, language, chats, queue, time_zone, minutes oder ein Sprachkürzel.",
  fault_cells:
    "Sie hat mehr Zellen als Überschriften. Setzen Sie Zahlen mit Komma in Anführungszeichen.",
  fault_time:
    "Geben Sie Tag und Stunde an, etwa Mon 09:00 oder 2027-11-26 09:00. Wochentage stehen auf Englisch.",
  fault_date:
    "{cell} liegt zu weit voraus. Geben Sie Daten der nächsten neun Monate oder Wochentage an.",
  fault_zone: "„{cell}“ ist keine Zeitzone. Schreiben Sie sie wie Europe/Berlin.",
  fault_language: "„{cell}“ ist kein Sprachkürzel. Schreiben Sie es wie de oder pt-BR.",
  fault_queue:
    "„{cell}“ ist keine Warteschlange dieses Plans. Nennen Sie eine Warteschlange oder lassen Sie die Zelle leer.",
  fault_number: "„{cell}“ ist keine Zahl, oder sie ist negativ oder zu groß.",
  fault_grouping:
    "„{cell}“ kann Tausender oder Nachkommastellen haben. Schreiben Sie 1200, oder zwei Nachkommastellen.",
  fault_no_queue:
    "Für diese Chats gibt es keine Warteschlange. Legen Sie zuerst eine in den Einstellungen an.",
};
