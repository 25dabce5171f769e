export default {
  heading: "Sjekk dette før du lagrer:",
  didYouMean: "Mente du {meant}?",
  shiftLength: "{name}: {hours} varer {length}.",
  earlyShift: "{name}: {hours} er om natten.",
  longBreak: "{name}: pausen {hours} varer {length}.",
  emptyWeek: "{name} har ingen tider og åpner derfor aldri.",
  lacksHoliday:
    "{name} hadde de samme fridagene, men mangler {date}. Legg den til der også, ellers blir det en arbeidsdag.",
  pastDate: "{name}: {date} er i et tidligere år.",
  distantDate: "{name}: {date} ligger mange år frem i tid.",
  swappedDate: "{name}: {date} er ført opp som fridag. Mente du {meant}, som året før?",
  longClosure: "{name}: stengingen fra {date} varer {length}.",
  otherZone: "{name} bruker tiden i {zone}, men alle som følger planen, er i {other}.",
  longTarget: "{name}: et mål på {length} er lenge for en direktechat. Sjekk enheten.",
  longWrapUp: "{name}: {length} etterarbeid etter hver chat er lenge. Sjekk enheten.",
  deadEnd: "{name} betjener aldri en besøkende med et språk som ingen der snakker.",
  withoutSkill:
    "Emnet {name} foretrekker ferdigheten «{skill}», som ingen har. Gi den til en person eller et team.",
  withoutEntrance:
    "Emnet {name} kan ikke flytte chatter til {queue}. Tillat den køen for en widget eller en supportadresse.",
};
