export default {
  heading: "Prüfen Sie dies vor dem Speichern:",
  didYouMean: "Meinten Sie {meant}?",
  shiftLength: "{name}: {hours} dauert {length}.",
  earlyShift: "{name}: {hours} liegt in der Nacht.",
  longBreak: "{name}: Die Pause {hours} dauert {length}.",
  emptyWeek: "{name} hat keine Zeiten und öffnet daher nie.",
  lacksHoliday:
    "{name} hatte dieselben Feiertage, aber {date} fehlt. Tragen Sie den Tag auch dort ein, sonst wird gearbeitet.",
  pastDate: "{name}: Der {date} liegt in einem vergangenen Jahr.",
  distantDate: "{name}: Der {date} liegt viele Jahre in der Zukunft.",
  swappedDate:
    "{name}: Der {date} ist als Feiertag eingetragen. Meinten Sie wie im Vorjahr den {meant}?",
  longClosure: "{name}: Die Schließung ab dem {date} dauert {length}.",
  otherZone: "{name} nutzt die Zeit von {zone}, doch alle, die danach arbeiten, sind in {other}.",
  longTarget: "{name}: Ein Ziel von {length} ist lang für einen Live-Chat. Prüfen Sie die Einheit.",
  longWrapUp:
    "{name}: Eine Nachbearbeitung von {length} nach jedem Chat ist lang. Prüfen Sie die Einheit.",
  deadEnd: "{name} bedient nie einen Besucher, dessen Sprache dort niemand spricht.",
  withoutSkill:
    "Das Thema {name} bevorzugt die Fähigkeit „{skill}“, die niemand hat. Geben Sie sie einer Person oder einem Team.",
  withoutEntrance:
    "Das Thema {name} kann keine Chats nach {queue} verschieben. Erlauben Sie diese Warteschlange für ein Widget oder eine Support-Adresse.",
};
