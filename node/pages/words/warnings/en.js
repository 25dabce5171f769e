export default {
  heading: "Check this before you save:",
  didYouMean: "Did you mean {meant}?",
  shiftLength: "{name}: {hours} lasts {length}.",
  earlyShift: "{name}: {hours} is at night.",
  longBreak: "{name}: the break {hours} lasts {length}.",
  emptyWeek: "{name} has no hours, so it never opens.",
  lacksHoliday:
    "{name} had the same holidays, but lacks {date}. Add it there too, or its people work that day.",
  pastDate: "{name}: {date} lies in a past year.",
  distantDate: "{name}: {date} lies many years ahead.",
  swappedDate: "{name}: {date} is a holiday. Did you mean {meant}, as in the year before?",
  longClosure: "{name}: the closure from {date} lasts {length}.",
  otherZone: "{name} uses the time of {zone}, but all who work by it are in {other}.",
  longTarget: "{name}: a target of {length} is long for a live chat. Check the unit.",
  longWrapUp: "{name}: a wrap-up of {length} after each chat is long. Check the unit.",
  deadEnd: "{name} never serves a visitor whose language nobody there speaks.",
  withoutSkill:
    "The topic {name} prefers the skill “{skill}”, which nobody has. Give it to a person or a team.",
  withoutEntrance:
    "The topic {name} cannot move chats to {queue}. Allow that queue for a widget or a support address.",
};
