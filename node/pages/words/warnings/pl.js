export default {
  heading: "Sprawdź to przed zapisaniem:",
  didYouMean: "Czy chodziło o {meant}?",
  shiftLength: "{name}: {hours} trwa {length}.",
  earlyShift: "{name}: {hours} wypada w nocy.",
  longBreak: "{name}: przerwa {hours} trwa {length}.",
  emptyWeek: "{name} nie ma godzin, więc nigdy się nie otwiera.",
  lacksHoliday:
    "{name}: święta były te same, ale brakuje dnia {date}. Dodaj go także tam, inaczej będzie dniem pracy.",
  pastDate: "{name}: {date} przypada w minionym roku.",
  distantDate: "{name}: {date} przypada za wiele lat.",
  swappedDate: "{name}: {date} to dzień wolny. Czy chodziło o {meant}, jak rok wcześniej?",
  longClosure: "{name}: zamknięcie od {date} trwa {length}.",
  otherZone: "{name} używa strefy {zone}, ale wszyscy pracujący według niego są w strefie {other}.",
  longTarget: "{name}: cel {length} to długo jak na czat na żywo. Sprawdź jednostkę.",
  longWrapUp: "{name}: {length} na zakończenie po każdym czacie to długo. Sprawdź jednostkę.",
  deadEnd: "{name} nigdy nie obsłuży gościa, którego języka nikt tam nie zna.",
  withoutSkill:
    "Temat {name} preferuje umiejętność „{skill}”, której nikt nie ma. Nadaj ją osobie lub zespołowi.",
  withoutEntrance:
    "Temat {name} nie może przenosić czatów do kolejki {queue}. Zezwól na nią w widżecie lub dla adresu pomocy.",
};
